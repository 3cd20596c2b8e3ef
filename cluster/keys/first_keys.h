/* first_keys.h - a new group is committed before its first keys. That short interval is not a failure. */
#ifndef CLUSTER_KEYS_FIRST_KEYS_H
#define CLUSTER_KEYS_FIRST_KEYS_H

#include "cluster/state/ks_group.h"

enum { FIRST_KEYS_GRACE_MS = 5000 };

static inline bool first_keys_pending(const struct group_record *group, uint64_t cluster_now_ms)
{
    return !group->has_kek && ks_group_pseudotime_ms(group, cluster_now_ms) < FIRST_KEYS_GRACE_MS;
}

#endif
