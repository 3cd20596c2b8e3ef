/* holders.h - the record of who holds a group's keys, from HOLDERS_LEVEL on.
 *
 * A party that has the KEK can follow every later rekey, whether or not the group still lists it. Only a
 * group reset excludes it. The holders are therefore all registrations since the last reset:
 *
 *   - the members for which timeline_holds_kek() is true, and
 *   - the former members: entries that were dropped, or overwritten with another credential or address.
 *
 * Where this record may be incomplete, the holders are unknown. The next withdrawal (any change that may end
 * a party's access) then resets the group, which makes them known again. So does the next KEK renewal, unless
 * the only reasons are a joint reboot of the servers, an expired KEK or an unrecorded TEK.
 *
 * In a group that has never replaced its keys, a member that reports an unrecorded TEK also makes the holders
 * unknown. A member may still accept a TEK that the group itself deleted, so with default timers its report
 * has this effect only from 85 s after the last rekey and 70 s after its registration. */
#ifndef CLUSTER_KEYS_HOLDERS_H
#define CLUSTER_KEYS_HOLDERS_H

#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_write.h"

/* Deletes a member's entry and reports it to a->removed. It becomes a former member unless its denial is set.
 * Returns false if there is no such member. identity may point into the entry. */
bool holders_drop_member(struct ks_apply *a, struct ks_group *group, const struct identity *identity);
/* Must precede a registration, which overwrites 'member' unless that is NULL. has_kek is false if the
 * registration predates the last reset. */
void holders_member_registering(struct ks_apply *a, struct ks_group *group, const struct ks_member *member,
                                const struct ks_claim *claim, bool has_kek);
/* Records a registration at at_ms that gets no member entry. */
void holders_add(struct ks_apply *a, struct ks_group *group, const struct ks_claim *claim, uint64_t at_ms);
/* Moves a former member to the history (ks_departure.h), when its keys are replaced or it registers again. */
void holders_remove(struct ks_apply *a, struct ks_group *group, struct ks_holder *holder);
void holders_set_key(struct ks_apply *a, struct ks_group *group, struct ks_holder *holder,
                     struct key_ref key);
/* Forgets the former members and makes the holders known, after a reset or before the group is deleted. */
void holders_clear(struct ks_apply *a, struct ks_group *group);

void holders_set_unknown(struct ks_apply *a, struct ks_group *group);
/* The same, except that from SUSPECTED_HOLDERS_LEVEL on it does not make a KEK renewal reset the group. */
void holders_suspect(struct ks_apply *a, struct ks_group *group);
void holders_note_withdrawal(struct ks_apply *a, struct ks_group *group);
/* If the holders are unknown, an unrecorded one may have used the old secret, so a reset must follow
 * (old_credentials.h). */
void holders_note_replaced_secret(struct ks_apply *a, struct ks_group *group);
/* Starts the record when the cluster reaches HOLDERS_LEVEL. */
void holders_upgrade(struct ks_apply *a, struct ks_group *group);
/* Adds a former member in memory, without writing its row. */
err_t holders_load(struct ks_group *group, const struct holder_record *record);

#endif
