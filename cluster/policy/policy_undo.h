/* policy_undo.h - reversing policy changes: the inverse of one revision, and the access that a reversal restores.
 * Nothing here changes the state. Propose the resulting policy with POLICY_BY_ROLLBACK. */
#ifndef CLUSTER_POLICY_POLICY_UNDO_H
#define CLUSTER_POLICY_POLICY_UNDO_H

#include "cluster/policy/policy_doc.h"
#include "storage/store.h"

/* The current policy without the changes of one revision. Settings, ACL entries, member entries, pre-shared keys
 * and trust anchors are reversed individually; CRLs never are. The caller frees *out, which is NULL after an error.
 * E_NOT_FOUND: the revision or its predecessor is not in the history.
 * E_CONFIG: a later revision changed the same element, even if it was changed back, or the combination is
 * invalid. why names the cause. */
err_t policy_undo(const struct policy_maker *maker, struct store_txn *txn, uint64_t revision,
                  struct policy **out, char why[POLICY_TEXT_MAX]) MUST_USE;

/* Lists everything in 'to' that admits a peer which 'from' does not. Both have all sections. The caller frees *out. */
err_t policy_restores(const struct policy *from, const struct policy *to,
                      struct policy_changes **out) MUST_USE;

#endif
