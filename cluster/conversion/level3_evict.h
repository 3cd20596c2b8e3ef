/* level3_evict.h - finds and drops the members that lose access below HOLDERS_LEVEL.
 *
 * Without holder records, the level3_* files can only search the current members. Stored logs of these levels
 * depend on the exact results, including the counts, which must not change. */
#ifndef CLUSTER_CONVERSION_LEVEL3_EVICT_H
#define CLUSTER_CONVERSION_LEVEL3_EVICT_H

#include "cluster/state/ks_write.h"

/* These drop members and return whether there were any. The caller requests the new keys. The first drops a
 * member whose list entry, branch or key was withdrawn. */
bool level3_evict_if_denied(struct ks_apply *a, struct ks_group *group, const struct ks_member *member);
/* Drops the members of a branch: all of them if it is barred, and otherwise those that lost access. */
bool level3_evict_branch(struct ks_apply *a, struct ks_group *group, const struct identity *branch,
                         bool barred);
/* Drops the members with this certificate, which may have registered under each of its names. */
bool level3_evict_certificate(struct ks_apply *a, struct ks_group *group, uint64_t proof_mark);

/* Drops all members that have lost access, and returns their number. The caller requests the new keys. */
size_t level3_evict_all_denied(struct ks_apply *a, struct ks_group *group);
/* Drops the holder of an enrolled key that has been deleted, and requests new keys. */
void level3_evict_enrolled(struct ks_apply *a, const struct psk_record *revoked);

#endif
