/* tek_follow.h - the upstream TEKs of a group that follows key servers outside the cluster.
 * The cluster registers with those upstream servers as a
 * member, and passes their TEKs on to its own members. These invariants hold while a group follows:
 *
 *   U1  No locally generated TEK is committed.
 *   U2  An upstream TEK is distributed only after it is committed.
 *   U3  A rekey is due whenever an upstream TEK has not been distributed.
 *   U4  There is no local runway or renewal, and a new TEK is activated late.
 *   U5  Without a quorum, no TEK is imported or generated. */
#ifndef CLUSTER_KEYS_TEK_FOLLOW_H
#define CLUSTER_KEYS_TEK_FOLLOW_H

#include "cluster/keys/timeline.h"

bool tek_follow_is_on(const struct ks_group *group);
/* Returns the upstream TEK with that SPI as it was imported, or NULL. */
const struct tek_record *tek_follow_find(const struct ks_group *group, uint32_t spi);
/* Returns the upstream TEK to distribute next, or NULL. */
const struct tek_record *tek_follow_next(const struct ks_group *group, uint64_t now_ms);
/* Returns the newest live upstream TEK that has been distributed, or NULL. */
const struct tek_record *tek_follow_distributed(const struct ks_group *group, uint64_t now_ms);
/* Returns when upstream members start to send with that TEK; 0 if that is unknown. */
uint64_t tek_follow_activate_ms(const struct ks_group *group, uint32_t spi);
/* Returns when the last upstream TEK expires; 0 if there is none. */
uint64_t tek_follow_expire_ms(const struct ks_group *group);
/* True if upstream members can read that TEK: it came from upstream and has not been deleted there. */
bool tek_follow_is_shared(const struct timeline *t, const struct timeline_tek *tek);

#endif
