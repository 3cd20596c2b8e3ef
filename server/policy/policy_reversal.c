#include "server/policy/policy_reversal.h"

#include "cluster/policy/policy_undo.h"
#include "cluster/state/ks_branch.h"

struct policy_reversal policy_reversal_begin(struct policy_draft *draft, const struct policy_input *input)
{
    policy_draft_open_history(draft);
    return (struct policy_reversal){input->verb == POLICY_UNDO, input->revision};
}

void policy_reversal_build(const struct policy_reversal *reversal, struct policy_draft *draft,
                           struct reply *reply)
{
    char why[POLICY_TEXT_MAX] = "";
    unsigned long long revision = reversal->revision;
    struct store_txn *txn = NULL;
    err_t err = store_begin_read(draft->store, &txn);
    if (err == E_OK) {
        err = reversal->is_undo ? policy_undo_revision(&draft->history, txn, revision, &draft->document, why)
                                : policy_history_at(&draft->history, txn, revision, &draft->document);
        store_abort(txn);
    }
    if (err == E_NOT_FOUND && reversal->is_undo)
        reply_problem(reply, PROBLEM_NO_SUCH_REVISION,
                      "Revision %llu or its predecessor is not in the history", revision);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, PROBLEM_NO_SUCH_REVISION, "%llu", revision);
    else if (err == E_CONFIG)
        reply_problem(reply, PROBLEM_CONFLICT, "Cannot undo revision %llu: %s; edit the policy instead",
                      revision, why);
    else if (err != E_OK)
        reply_error(reply, err, "Policy");
}

void policy_reversal_keep_branch_keys(struct policy_draft *draft)
{
    struct policy *document = draft->document;
    char text[ADDR_TEXT_MAX];
    size_t kept = 0;
    for (size_t i = 0; i < document->psk_count; i++) {
        if (!ks_branch_has_own_key(draft->maker.state, &document->psks[i].peer))
            document->psks[kept++] = document->psks[i];
        else
            json_array_append_new(draft->findings,
                                  json_sprintf("the pre-shared key for %s is not restored, because that "
                                               "address now has a branch key or an enrolment",
                                               addr_format(&document->psks[i].peer.addr, text)));
    }
    document->psk_count = kept;
}
