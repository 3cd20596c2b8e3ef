/* pause.h - how the key schedule allows for a pause of all key servers, such as that of their virtual machine.
 *
 * Cluster time stands still in a pause, while the members' keys continue to age. The only trace is a forward
 * correction of the calendar (cluster/node/calendar.h), which a wrong wall clock causes too. Each TEK therefore
 * records the corrections since its creation, and the schedule is safe whichever the cause was:
 *
 *   - Its successor is distributed and activated earlier by that time, and forecasts subtract it.
 *   - It expires when it would have, so a wrong clock takes no key away from any member. */
#ifndef CLUSTER_KEYS_PAUSE_H
#define CLUSTER_KEYS_PAUSE_H

#include "cluster/keys/timeline.h"

/* For apply: records a correction of the calendar in every group. A backward one cancels a forward one. */
void pause_record(struct ks_apply *a, int64_t step_ms);
/* Returns when to renew the newest TEK, which is due at due_ms without a pause. The group must have a TEK. */
uint64_t pause_renewal_ms(const struct timeline *t, uint64_t due_ms);
/* Returns when members must switch to that renewal, which they would do at switch_ms without a pause. */
uint64_t pause_switch_ms(const struct timeline *t, uint64_t switch_ms);
/* Returns from when members may be sending with that TEK. A member that registers must switch by then too. */
uint64_t pause_activate_ms(const struct timeline *t, const struct timeline_tek *tek);
/* True if the member may have registered between a pause and its correction. It would switch keys too late, so it
 * must register again. */
bool pause_misled(const struct ks_group *group, const struct member_record *member);

#endif
