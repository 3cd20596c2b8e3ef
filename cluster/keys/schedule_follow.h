/* schedule_follow.h - the schedule of a group whose TEKs come from external key servers (tek_follow.h).
 *
 * Each upstream TEK is distributed as soon as it is committed, and a policy change travels with the next one.
 * The KEK is local and is renewed as usual. A group reset replaces only the KEK. It waits for a live TEK, for
 * upstream TEKs that are due, and for the previous reset.
 *
 * There is no local runway, which a minority would activate while upstream is still running. A deleted key
 * stays until local members have switched. During a reset, keys are distributed one at a time, because a
 * member with two pending keys would send with the first before the others had it. */
#ifndef CLUSTER_KEYS_SCHEDULE_FOLLOW_H
#define CLUSTER_KEYS_SCHEDULE_FOLLOW_H

#include "cluster/keys/rekey_due.h"
#include "cluster/keys/timeline.h"

/* As schedule_group. */
uint64_t schedule_follow(const struct ks_state *state, const struct timeline *t, struct rekey_due *due);
/* True if the current rekey should skip its retransmissions: an upstream TEK is waiting, and the rekey only
 * deletes TEKs or carries one that upstream has withdrawn. Members that missed it see the gap in the sequence
 * numbers and register again. */
bool schedule_follow_is_urgent(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms);

#endif
