/* policy_verify.h - checks whether the cluster can adopt a policy. The parser has already checked each group
 * on its own. After an error, why names the cause. */
#ifndef CLUSTER_POLICY_POLICY_VERIFY_H
#define CLUSTER_POLICY_POLICY_VERIFY_H

#include "cluster/policy/policy.h"
#include "cluster/state/ks_state.h"

/* E_EXISTS: two groups share a name or an identity. E_FULL: a section has too many items. */
err_t policy_verify_document(const struct policy *policy, char why[POLICY_TEXT_MAX]);
/* The same, followed by all checks against the cluster's state. 'current' supplies absent sections. */
err_t policy_verify(const struct ks_state *state, const struct policy *policy, const struct policy *current,
                    char why[POLICY_TEXT_MAX]);

#endif
