/* level1.h - the key engine of cluster level 1.
 *
 * It runs while a cluster still contains a level-1 server and when a level-1 log is replayed, so its results
 * must never change. Each job has one caller in cluster/keys, which selects it for a group that has no key
 * schedule (has_keys). Later levels extend the current engine; they do not add another one. */
#ifndef CLUSTER_KEYS_COMPAT_LEVEL1_H
#define CLUSTER_KEYS_COMPAT_LEVEL1_H

#include "cluster/keys/rekey_draft.h"
#include "cluster/keys/rekey_due.h"

/* During a partition, a TEK is activated at most this long before its predecessor expires. */
enum { LATE_MARGIN_MAX_S = 10 };

/* Returns when the next rekey is due, or NEVER while one is being sent, and describes it in *due. */
uint64_t level1_plan(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms,
                     struct rekey_due *due);
/* Generates the keys of a REKEY command. E_STALE while a rekey is being sent. */
err_t level1_draft_fill(const struct draft_input *in, const struct rekey_due *due, struct rekey_draft *draft);
/* Works like sender_ids_allocate. The IDs are unique within the sender ID epoch (RFC 6054 4). */
err_t level1_sid_draw(struct group_record *record, uint16_t wanted, uint32_t *first);
/* True if the next rekey must reset the sender IDs, because the newest TEK has an old ID length or epoch. */
bool level1_resets_sids(const struct group_record *record);
/* A new TEK's activation delay. In a partition it lasts almost until the old TEK expires at old_end_ms. */
uint16_t level1_activation_s(const struct group_config *config, uint64_t old_end_ms, uint64_t now_ms,
                             bool split);

#endif
