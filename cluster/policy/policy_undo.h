/* policy_undo.h - reversing policy changes: the access that a rollback or an undo (policy_history.h) restores. */
#ifndef CLUSTER_POLICY_POLICY_UNDO_H
#define CLUSTER_POLICY_POLICY_UNDO_H

#include "cluster/policy/policy.h"

/* Lists everything in 'to' that admits a peer which 'from' does not. Both have all sections. The caller frees *out. */
err_t policy_restores(const struct policy *from, const struct policy *to, struct policy_text **out) MUST_USE;

#endif
