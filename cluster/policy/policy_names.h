/* policy_names.h - finds names in member lists that no member can authenticate as, because no pre-shared key
 * authorizes them and there is no trust anchor. */
#ifndef CLUSTER_POLICY_POLICY_NAMES_H
#define CLUSTER_POLICY_POLICY_NAMES_H

#include "cluster/policy/policy.h"

/* Returns false to stop the search. */
typedef bool (*policy_name_fn)(void *context, const struct group_config *group, const struct identity *name);

/* Reports the names in the order of the policy. 'current' supplies absent sections. other_names is a
 * space-separated list of further authorized names, or NULL. E_NO_MEMORY. */
err_t policy_names_find_unauthorized(const struct policy *policy, const struct policy *current,
                                     const char *other_names, policy_name_fn report, void *context);

#endif
