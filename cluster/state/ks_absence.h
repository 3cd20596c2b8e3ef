/* ks_absence.h - the routers that a group has dropped although they still belong in it, from ABSENCES_LEVEL on.
 * Health reports them however long ago they left. An entry ends when its router registers again, or when an
 * operator withdraws its access (cluster/access/revoke.c).
 * Keeping silent routers in the group instead would delay every reset by its deadline. */
#ifndef CLUSTER_STATE_KS_ABSENCE_H
#define CLUSTER_STATE_KS_ABSENCE_H

#include "cluster/state/ks_write.h"

/* An anonymous router may have moved to another address, where it counts as a different router. Its entry
 * would then never end, so it expires unless that address has been provisioned since. */
enum { ABSENCE_ANONYMOUS_MS = 7 * 24 * 3600 * 1000 };

/* Whether other, the same identity's entry in another group, shows that the member has moved there. An agent has one
 * group and its own port, unlike a third-party router. */
bool ks_absence_is_move(const struct member_record *member, const struct member_record *other);
/* Records a member that is being dropped, unless it has moved and is not provisioned. Must precede the release of its
 * report time. */
void ks_absence_add(struct ks_apply *a, struct ks_group *group, const struct ks_member *member);
/* For a member whose address a new identity has taken. In an address pool it may be dead rather than renamed, so it
 * gets an absence that expires like an anonymous one. */
void ks_absence_add_displaced(struct ks_apply *a, struct ks_group *group, const struct ks_member *member);
/* Deletes the entry of that identity, and returns false if there is none. identity may point into it. */
bool ks_absence_end(const struct ks_apply *a, struct ks_group *group, const struct identity *identity);
void ks_absence_set_key(const struct ks_apply *a, struct ks_group *group, struct absence_record *record,
                        struct key_ref key);
void ks_absence_clear(const struct ks_apply *a, struct ks_group *group);
/* Deletes the expired entries, and keeps the table within GROUP_MEMBER_MAX. Reads all entries. */
void ks_absence_prune(const struct ks_apply *a, struct ks_group *group);

/* Adds an entry in memory, without writing its row. */
err_t ks_absence_load(struct ks_group *group, const struct absence_record *record);

#endif
