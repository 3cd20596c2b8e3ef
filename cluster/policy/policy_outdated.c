#include "cluster/policy/policy_outdated.h"

#include <stdlib.h>

#include "cluster/policy/policy_crl.h"
#include "cluster/policy/policy_text.h"
#include "cluster/state/ks_revision.h"

err_t policy_outdated_check(const struct policy_history *history, const struct policy *proposed,
                            uint64_t seen, char why[POLICY_TEXT_MAX])
{
    char text[POLICY_TEXT_MAX];
    struct policy_diff diff;
    struct policy_grants grants = {0};
    why[0] = '\0';
    if (history->expired_withdrawal <= seen)
        return E_OK;
    err_t err = policy_diff_init(&diff, history->current, proposed);
    if (err == E_OK)
        err = policy_grants_list(&diff, &grants);
    if (err == E_OK && grants.count > 0) {
        policy_text_grant(&grants.items[0], text);
        err = POLICY_ERROR(E_CONFIG, why,
                           "it may restore access that was withdrawn up to revision %llu, which is no longer "
                           "in the history: %.130s",
                           (unsigned long long)history->expired_withdrawal, text);
    }
    free(grants.items);
    policy_diff_close(&diff);
    return err;
}

static err_t merge_last_crls(const struct ks_state *state, struct store *store, struct policy *proposed,
                             const struct anchor_record *anchor, struct crl_notes *notes)
{
    static const struct policy empty; /* Only the values that the revisions replaced matter here. */
    struct policy_cursor past;
    struct store_txn *txn = NULL;
    err_t err = store_begin_read(store, &txn);
    if (err != E_OK)
        return err;
    err = policy_history_begin(&past, &empty, ks_revision_now(state));
    for (size_t i = 0; i < state->policy.revision_count && err == E_OK; i++)
        err = policy_history_step_back(&past, txn);
    const struct anchor_record *last = err == E_OK ? policy_history_last_crls(&past, anchor) : NULL;
    if (last != NULL)
        err = policy_crl_merge_committed(proposed, last, notes);
    policy_history_close(&past);
    store_abort(txn);
    return err == E_NOT_FOUND ? E_CORRUPT : err;
}

err_t policy_outdated_merge_crls(const struct ks_state *state, struct store *store, struct policy *proposed,
                                 struct crl_notes *notes)
{
    err_t err = E_OK;
    for (size_t i = 0; i < proposed->anchor_count && err == E_OK; i++) {
        bool is_trusted = false;
        for (size_t j = 0; j < state->anchor_count && !is_trusted; j++)
            is_trusted = policy_crl_same_ca(&state->anchors[j]->record, &proposed->anchors[i]);
        if (!is_trusted)
            err = merge_last_crls(state, store, proposed, &proposed->anchors[i], notes);
    }
    return err;
}
