/* apply.h - changes to a group's keys while a committed command is applied. A command is built from state
 * that may have changed before its commit, so each handler checks it again. The result must be the same on
 * every server and in every release (invariant I3 in docs/design/architecture.md). */
#ifndef CLUSTER_KEYS_APPLY_H
#define CLUSTER_KEYS_APPLY_H

#include "cluster/state/ks_write.h"

err_t ks_apply_rekey(struct ks_apply *a, const struct cmd_rekey *c); /* level 1, in cluster/conversion */
err_t ks_apply_keys_asked(struct ks_apply *a, const struct cmd_keys_asked *c);
err_t ks_apply_reset_postponed(struct ks_apply *a, const struct cmd_reset_postponed *c);
err_t ks_apply_silent_skipped(struct ks_apply *a, const struct cmd_silent_skipped *c);
err_t ks_apply_old_credentials(struct ks_apply *a, const struct cmd_old_credentials *c);
err_t ks_apply_keys_made(struct ks_apply *a, const struct cmd_keys_made *c);
err_t ks_apply_keys_confirmed(struct ks_apply *a, const struct cmd_keys_confirmed *c);
err_t ks_apply_push_tally(struct ks_apply *a, const struct cmd_push_tally *c);
err_t ks_apply_push_done(struct ks_apply *a, const struct cmd_push_done *c);
err_t ks_apply_runway_set(struct ks_apply *a, const struct cmd_runway_set *c);
err_t ks_apply_group_leader(struct ks_apply *a, const struct cmd_group_leader *c);
err_t ks_apply_coop_set(struct ks_apply *a, const struct cmd_coop_set *c);
err_t ks_apply_keys_taken(struct ks_apply *a, const struct cmd_keys_taken *c);

/* ---- apply.c ---- */

/* Finds the command's group and notes it in the result. NULL if there is none. */
struct ks_group *apply_find_group(struct ks_apply *a, uint32_t group_id);
/* Creates the group's keys_record from its level 1 keys, when the cluster or a new group reaches level 2. */
void apply_upgrade_group(struct ks_apply *a, struct ks_group *group);
/* Falls back to the default delivery rate, unless a lower one was measured. */
void apply_default_rate(struct ks_apply *a, struct ks_group *group);
/* Appends a TEK and drops those whose deactivation delay has ended, or the oldest if the array is full. */
void apply_add_tek(struct group_record *record, const struct tek_record *tek, uint64_t now_ms);
void apply_set_kek(struct ks_apply *a, struct group_record *record, const struct kek_record *kek);
/* Makes keys.schedules[i] describe record.teks[i] again. A new TEK counts as active from its creation. */
void apply_align_schedules(struct ks_group *group);
/* Records a correction of the calendar in every group (pause.h). A backward one cancels a forward one. */
void apply_record_pause(struct ks_apply *a, int64_t step_ms);
/* Records that a registration could not carry the newest TEK (tek_limit_defers_to_push), and marks the older
 * TEKs for early deletion. Returns true if that changed anything. */
bool apply_mark_overflow(struct ks_group *group);

/* ---- apply_request.c: KEYS_ASKED. The primary serves requests when schedule.h allows. ---- */

/* Requests a TEK that replaces the others, unless such a request is open. */
void apply_request_replace(struct ks_apply *a, struct ks_group *group);
/* Requests a group reset. Does nothing at level 1, or before the first keys. */
void apply_request_reset(struct ks_apply *a, struct ks_group *group, enum reset_cause cause);
/* Records a request for either kind of reset, without writing the group's row. No other function does. */
void apply_record_reset(const struct ks_state *state, struct ks_group *group, enum key_request kind,
                        enum reset_cause cause);
/* Requests whatever locks out a removed member: a replacement TEK if members share no KEK, else a reset. */
void apply_request_eviction(struct ks_apply *a, struct ks_group *group);

/* ---- apply_replacement.c: KEYS_CONFIRMED ---- */

/* Before KEYS_MADE changes anything: records the key replacement that it starts, if any. */
void apply_replacement_start(struct ks_apply *a, struct ks_group *group, const struct cmd_keys_made *c);
/* After it has changed the TEKs: notes whether it deleted the last withdrawn one. */
void apply_replacement_deleted(struct ks_apply *a, struct ks_group *group, const struct cmd_keys_made *c);

/* ---- apply_push.c: PUSH_TALLY and PUSH_DONE. A push is the sending of one rekey message. ---- */

/* Starts to send a copy of c->push. E_NO_MEMORY. */
err_t apply_push_start(struct ks_apply *a, struct ks_group *group, const struct cmd_rekey *c);
/* Ends the current push without counting acknowledgements. */
void apply_push_abandon(struct ks_apply *a, struct ks_group *group);
/* Adds a rekey that has no push to the history. */
void apply_push_skip(struct ks_apply *a, struct ks_group *group, const struct cmd_rekey *c);

/* ---- apply_runway.c: RUNWAY_SET ---- */

/* False if the runway has a different key with that SPI. */
bool apply_runway_allows(const struct group_record *record, const struct tek_record *tek);
/* Removes a distributed TEK and its predecessors from the runway, or all keys if it came from elsewhere. */
void apply_runway_consume(struct group_record *record, const struct tek_record *tek);

/* ---- apply_follow.c: GROUP_LEADER, COOP_SET and KEYS_TAKEN ---- */

/* False if the group follows and the rekey's TEK is not a committed upstream TEK (tek_follow.h). */
bool apply_follow_allows(const struct ks_group *group, const struct cmd_rekey *c);
/* Forgets an upstream TEK that has been deleted here, so that it is not distributed again. */
void apply_follow_forget(struct ks_group *group, uint32_t spi);
/* Once an upstream TEK is distributed, marks the local ones for deletion: upstream members lack them. */
void apply_follow_retire_local(struct ks_group *group);

#endif
