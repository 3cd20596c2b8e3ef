/* schedule.h - which rekey a group needs next, and when. The answer depends only on committed state and the
 * time, so a new primary continues where the last one stopped. Read timeline.h first.
 *
 * The first rule that is due wins. One that is waiting does not hold up the later ones.
 *
 *   1. No live KEK     A new KEK and TEK are committed without a message, and members register for them.
 *   2. No live TEK     A new TEK is distributed, unless an immediate group reset is about to bring one.
 *   3. Excess TEKs     A longer ACL left fewer slots than there are live TEKs, so unused ones are deleted.
 *   4. Group reset     An operator, an eviction or the sender IDs call for one. See schedule_reset.h.
 *   5. Requested TEK   An operator, a new policy or signing key, or the sender IDs call for one. It waits for
 *                      a free slot, and for any TEK that will be activated before it. A pending TEK that
 *                      would be activated after it, such as a renewal, is overtaken and deleted instead.
 *   6. Renewal         A successor is distributed when the newest TEK has only its lead time plus the
 *                      delivery time left (timing.h has an example), and likewise for the KEK. The TEK is not
 *                      renewed if a requested TEK will be active in time, and its renewal is postponed while
 *                      members register again after a group reset.
 *   7. Deletion        A TEK that is marked delete_early has become unused. A replacement that is about to
 *                      start under rule 5 carries the deletion instead.
 *
 * A group sends one rekey at a time; the sending, including retransmissions, is called a push. A group that
 * follows external key servers uses the rules of schedule_follow.h instead. */
#ifndef CLUSTER_KEYS_SCHEDULE_H
#define CLUSTER_KEYS_SCHEDULE_H

#include "cluster/keys/rekey_due.h"
#include "cluster/keys/timeline.h"

/* Lists at most max rekeys that can start now, and sets *next_ms to when to call again, or NEVER. */
size_t schedule_rekeys(const struct ks_state *state, uint64_t now_ms, struct rekey_due *due, size_t max,
                       uint64_t *next_ms);
/* Applies the rules to one group, even while it is sending a rekey. If the result is at
 * most now_ms, *due describes the rekey. Otherwise it is when to call again, or NEVER. */
uint64_t schedule_group(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms,
                        struct rekey_due *due);
/* True if another rekey is due and the current push may end early to make way for it, because the awaited
 * retransmissions (timing_retransmit_s) have been sent. */
bool schedule_is_waiting(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms);
/* True if an eviction waits only for the current push, and no member needs the usual pauses between its copies. */
bool schedule_eviction_is_waiting(const struct ks_state *state, const struct ks_group *group,
                                  uint64_t now_ms);
/* True if that rekey does not wait for the current one. An immediate group reset waits only for a rekey that
 * carries a KEK, because members without that KEK could not read it. */
bool schedule_preempts_push(const struct ks_group *group, const struct rekey_due *due);

#endif
