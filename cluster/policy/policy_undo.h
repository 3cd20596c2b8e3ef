/* policy_undo.h - reverses one revision and keeps the later ones. Those are checked for conflicts one by one,
 * because comparing values would miss a key that was added again and then revoked. */
#ifndef CLUSTER_POLICY_POLICY_UNDO_H
#define CLUSTER_POLICY_POLICY_UNDO_H

#include "cluster/policy/policy_history.h"

/* Builds the current policy without the edits of the revision, except those of CRLs. The caller proposes
 * *out with POLICY_BY_ROLLBACK and frees it. It is NULL after an error.
 * E_NOT_FOUND: the revision or its predecessor is not in the history.
 * E_CONFIG: a later revision changed the same item, or the result is invalid. why names the cause. */
err_t policy_undo_revision(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                           struct policy **out, char why[POLICY_TEXT_MAX]);

#endif
