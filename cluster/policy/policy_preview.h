/* policy_preview.h - the dry run of a policy change. It applies the access decision (cluster/access) to the
 * holders, the present and former members that have a group's keys, as if the change were committed. */
#ifndef CLUSTER_POLICY_POLICY_PREVIEW_H
#define CLUSTER_POLICY_POLICY_PREVIEW_H

#include "cluster/policy/policy.h"
#include "cluster/state/ks_state.h"

/* A holder that loses access. The pointers are valid only during the callback. */
struct policy_eviction {
    const struct ks_group *group;
    const struct identity *identity;
    const struct addr *addr;
    enum denial denial;
    bool is_former;                      /* It is no longer registered with this credential. */
    const struct psk_record *second_key; /* with which it can register again, or NULL */
};
typedef void (*policy_eviction_fn)(void *context, const struct policy_eviction *eviction);

/* Reports the holders that the policy 'to' would evict, counted as in a commit. evicted may be NULL. */
struct eviction_counts policy_preview(const struct ks_state *state, const struct policy *to, uint64_t now_ms,
                                      policy_eviction_fn evicted, void *context);

/* Reports each group that is deleted or renumbered after the change, and whose keys the change would end.
 * is_certain is false if no recorded holder loses access, but an unknown one may. */
typedef void (*policy_keys_end_fn)(void *context, const struct ks_group *group, bool is_certain);
void policy_preview_deleted(const struct ks_state *state, const struct policy *to, uint64_t now_ms,
                            policy_keys_end_fn report, void *context);

#endif
