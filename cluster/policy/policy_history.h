/* policy_history.h - rebuilds earlier revisions from a snapshot of the current policy and from the store. Apart from
 * policy_history_of, these functions read nothing of the replicated state but the cluster ID, so they can run on
 * another thread with a maker that has only that. */
#ifndef CLUSTER_POLICY_POLICY_HISTORY_H
#define CLUSTER_POLICY_POLICY_HISTORY_H

#include "cluster/policy/policy.h"
#include "storage/store.h"

struct policy_history {
    const struct policy_maker *maker;
    const struct policy *now; /* borrowed; all of policy_make_current */
    uint64_t oldest, newest;  /* the revisions that can be rebuilt */
};

struct policy_history policy_history_of(const struct policy_maker *maker, const struct policy *now);
/* As policy_history_read. */
err_t policy_history_at(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                        struct policy **out) MUST_USE;
/* The current policy without the changes of one revision. Settings, ACL entries, member entries, pre-shared keys
 * and trust anchors are reversed individually; CRLs never are. The caller frees *out, which is NULL after an error,
 * and proposes it with POLICY_BY_ROLLBACK.
 * E_NOT_FOUND: the revision or its predecessor is not in the history.
 * E_CONFIG: a later revision changed the same element, even if it was changed back, or the combination is
 * invalid. why names the cause. */
err_t policy_undo_revision(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                           struct policy **out, char why[POLICY_TEXT_MAX]) MUST_USE;

#endif
