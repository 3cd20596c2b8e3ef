/* ks_follow.h - groups whose traffic keys are made by key servers outside the cluster (docs/how-to/migrate-from-cisco.md). Pure. While one follows:
 *   U1  no key of ours is ever committed for it
 *   U2  one of theirs is told to members only when it is committed
 *   U3  a rekey is due when there is one that members were not told
 *   U4  no runway or renewal of our own; a new key takes over late
 *   U5  without a quorum no key is taken, and none is made */
#ifndef CLUSTER_KEYS_KS_FOLLOW_H
#define CLUSTER_KEYS_KS_FOLLOW_H

#include "cluster/state/ks_state.h"

bool ks_follows(const struct ks_group *group);
/* Theirs, as it was taken; NULL: it is none. */
const struct tek_record *ks_taken_find(const struct ks_group *group, uint32_t spi);
/* The next one that members here are to be told; NULL: they know all. */
const struct tek_record *ks_taken_next(const struct ks_group *group, uint64_t now_ms);
/* The latest of theirs that members here know, and that lives; NULL: there is none. */
const struct tek_record *ks_taken_told(const struct ks_group *group, uint64_t now_ms);
/* When members there begin to send on it; 0: it is not known. */
uint64_t ks_taken_use_ms(const struct ks_group *group, uint32_t spi);
/* Does one wait for a push that only deletes, or brings a key that members there have deleted since? Members there send on it soon, whoever is
 * silent here. Who missed that push sees the gap between two numbers, and registers. */
bool ks_taken_hurries(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms);
/* When the last one that was taken ends; 0: there is none. */
uint64_t ks_taken_end_ms(const struct ks_group *group);
/* Returns the newest live TEK that was distributed before the last group reset, or 0. */
uint32_t ks_exposed_spi(const struct ks_group *group, uint64_t now_ms);

/* ---- apply ---- */
/* U1. Is the TEK of that command one that may be told? */
bool ks_follow_allows(const struct ks_group *group, const struct cmd_rekey *made);
/* Members here were told that it is over: nobody is told it again. */
void ks_taken_drop(struct ks_group *group, uint32_t spi);
/* Keys of ours leave as soon as nobody sends on them: members of the others cannot read them. */
void ks_follow_settle(struct ks_group *group);

#endif
