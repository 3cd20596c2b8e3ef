/* policy_request_reverse.c - determines the policy that a rollback or an undo proposes. */
#include <stdlib.h>

#include "cluster/node/key_page.h"
#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_undo.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_revision.h"
#include "server/policy/policy_request_parts.h"

/* What the worker thread needs, copied from the state that the event loop keeps changing. */
struct policy_reversal {
    struct ks_state state; /* Only its cluster record is set. */
    struct wrap_key *wrap;
    struct policy_maker maker;
    struct policy_history history;
    bool is_undo;
    uint64_t revision;
};

void policy_reversal_free(struct policy_reversal *reversal)
{
    if (reversal != NULL)
        key_page_free(reversal->wrap);
    free(reversal);
}

void policy_request_prepare_reversal(struct policy_request *r)
{
    struct policy_reversal *v = calloc(1, sizeof(*v));
    if (v != NULL)
        v->wrap = key_page_alloc();
    if (v == NULL || v->wrap == NULL) {
        free(v);
        reply_error(r->reply, E_NO_MEMORY, "Policy");
        return;
    }
    r->reversal = v;
    v->state.cluster = r->maker.state->cluster;
    *v->wrap = *r->maker.wrap;
    v->maker = (struct policy_maker){.state = &v->state, .wrap = v->wrap};
    v->history = policy_history_of(&r->maker, r->now);
    v->history.maker = &v->maker;
    /* A repeated undo would conflict with its own revision. policy_propose returns the earlier result. */
    bool is_repeated = r->input->verb == POLICY_UNDO && !r->input->dry_run &&
                       ks_revision_of_change(r->maker.state, r->input->act) != NULL;
    v->is_undo = r->input->verb == POLICY_UNDO && !is_repeated;
    v->revision = is_repeated ? r->present : r->input->revision;
}

static err_t rebuild(struct policy_request *r, char why[POLICY_TEXT_MAX])
{
    const struct policy_reversal *v = r->reversal;
    struct store_txn *txn = NULL;
    err_t err = store_begin_read(r->store, &txn);
    if (err != E_OK)
        return err;
    err = v->is_undo ? policy_undo_revision(&v->history, txn, v->revision, &r->want, why)
                     : policy_history_at(&v->history, txn, v->revision, &r->want);
    store_abort(txn);
    return err;
}

/* An address may have received a key of its own since the policy last had one for it. */
void policy_request_keep_own_keys(struct policy_request *r)
{
    struct policy *want = r->want;
    char text[ADDR_TEXT_MAX];
    size_t kept = 0;
    for (size_t i = 0; i < want->psk_count; i++) {
        if (!ks_branch_has_own_key(r->maker.state, &want->psks[i].peer))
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
    err_t err = rebuild(r, why);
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
