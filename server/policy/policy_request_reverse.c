/* policy_request_reverse.c - determines the policy that a rollback or an undo proposes. */
#include "cluster/apply/ks_act.h"
#include "cluster/policy/policy_undo.h"
#include "server/policy/policy_request_parts.h"

static err_t find_inverse(struct policy_request *r, char why[POLICY_TEXT_MAX])
{
    struct store_txn *txn = NULL;
    /* A repeated request would conflict with its own revision. policy_propose returns the earlier result. */
    if (!r->input->dry_run && ks_revision_of_act(r->maker.state, r->input->act) != NULL)
        return policy_now(&r->maker, &r->want);
    err_t err = store_begin_read(r->store, &txn);
    if (err != E_OK)
        return err;
    err = policy_undo(&r->maker, txn, r->input->revision, &r->want, why);
    store_abort(txn);
    return err;
}

/* An address may have received a key of its own since the policy last had one for it. */
static void keep_own_keys(struct policy_request *r)
{
    struct policy *want = r->want;
    char text[ADDR_TEXT_MAX];
    size_t kept = 0;
    for (size_t i = 0; i < want->psk_count; i++) {
        if (!ks_has_own_key(r->maker.state, &want->psks[i].peer))
            want->psks[kept++] = want->psks[i];
        else
            json_array_append_new(r->findings,
                                  json_sprintf("the pre-shared key for %s is not restored, because that "
                                               "address now has a branch key or an enrolment",
                                               addr_format(&want->psks[i].peer.addr, text)));
    }
    want->psk_count = kept;
}

void policy_request_reverse(struct policy_request *r)
{
    char why[POLICY_TEXT_MAX] = "";
    unsigned long long revision = r->input->revision;
    bool is_undo = r->input->verb == POLICY_UNDO;
    r->findings = json_array();
    err_t err = is_undo ? find_inverse(r, why) : policy_request_at(r, revision, &r->want);
    if (err == E_OK)
        keep_own_keys(r);
    if (err == E_NOT_FOUND && is_undo)
        reply_problem(r->reply, PROBLEM_NO_SUCH_REVISION,
                      "Revision %llu or its predecessor is not in the history", revision);
    else if (err == E_NOT_FOUND)
        reply_problem(r->reply, PROBLEM_NO_SUCH_REVISION, "%llu", revision);
    else if (err == E_CONFIG)
        reply_problem(r->reply, PROBLEM_CONFLICT, "Cannot undo revision %llu: %s; edit the policy instead",
                      revision, why);
    else if (err != E_OK)
        reply_error(r->reply, err, "Policy");
}
