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
#include "proto/group/key_status.h"

enum { PAUSE_MS_MIN = 10000 }; /* Members tolerate a shorter difference between their switch times. */

/* Returns when to renew the newest TEK, which is due at due_ms without a pause. If pending TEKs fill the slots, it
 * sets *is_prompt, and the new TEK must overtake them. The group must have a TEK. */
uint64_t pause_renewal_ms(const struct timeline *t, uint64_t due_ms, bool *is_prompt);
/* Returns when members must switch to that renewal, which they would do at switch_ms without a pause. */
uint64_t pause_switch_ms(const struct timeline *t, uint64_t switch_ms);
/* Returns when a member that registers now must switch to that TEK, to do so no later than the others. */
uint64_t pause_activate_ms(const struct timeline *t, const struct timeline_tek *tek);
/* True if members may be sending with that TEK although it is pending. */
bool pause_may_be_in_use(const struct timeline *t, const struct timeline_tek *tek);
/* True if some member's clock is ahead, so that any pending TEK may be in use. Reads all members. */
bool pause_is_suspected(const struct ks_state *state, const struct ks_group *group);
/* A member that registered between a pause and its correction would switch too late. If this one may have, it is
 * directed to switch as soon as that is harmless. Before the correction, the sign of that is clock_ahead_s (as in
 * member_status), so a member whose clock is merely wrong switches early too. */
void pause_direct(const struct timeline *t, const struct member_record *member, int32_t clock_ahead_s,
                  struct key_directive *out);

#endif
