/* level3_policy.h - counts and evicts the members that a policy change excludes below HOLDERS_LEVEL. */
#ifndef CLUSTER_CONVERSION_LEVEL3_POLICY_H
#define CLUSTER_CONVERSION_LEVEL3_POLICY_H

#include "cluster/state/ks_write.h"

enum { LEVEL3_RANGE_MAX = 8 };

struct level3_policy {
    struct ks_apply *a;
    uint64_t psk_changes; /* ks_state.psk_changes before the change, to recognize the keys that it adds */
    bool withdraws;       /* The change withdraws a key, a name or an anchor, which concerns all groups. */
    /* The ranges of the keys that change. Beyond LEVEL3_RANGE_MAX, any member may be affected. */
    struct prefix ranges[LEVEL3_RANGE_MAX];
    size_t range_count;
    uint32_t narrowed[GROUP_MAX]; /* IDs of the groups whose settings may exclude a member */
    size_t narrowed_count;
    struct eviction_counts evictions;
};

/* Call these during a policy change; they do nothing from HOLDERS_LEVEL on. credentials holds the change's
 * encoded commands for pre-shared keys and trust anchors, which must have been checked. */
err_t level3_policy_begin(struct level3_policy *p, struct ks_apply *a, struct bytes credentials);
/* Precedes the change of a group, which is NULL if the change creates it or brings it back. */
void level3_policy_set_group(struct level3_policy *p, const struct ks_group *group,
                             const struct group_config *config, uint32_t group_id);
void level3_policy_set_key(struct level3_policy *p, const struct psk_record *next); /* precedes PSK_SET */
void level3_policy_end(struct level3_policy *p);                                    /* evicts the members */

#endif
