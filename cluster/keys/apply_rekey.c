/* apply_rekey.c - KEYS_MADE, the command that commits a rekey or a group reset from cluster level 2 on. */
#include <string.h>
#include <sys/param.h>

#include "cluster/keys/anti_replay.h"
#include "cluster/keys/apply.h"
#include "cluster/keys/cut_off.h"
#include "cluster/keys/holders.h"
#include "cluster/keys/old_credentials.h"
#include "cluster/keys/replacement.h"
#include "cluster/keys/sender_ids.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_ledger.h"
#include "cluster/state/ks_operation.h"

/* True if no message carries the new KEK, so members must register for it. */
static bool needs_registration(const struct cmd_rekey *c)
{
    return c->kind == REKEY_INITIAL || c->kind == REKEY_RESET;
}

/* ---- Validation ---- */

static bool is_well_formed(const struct ks_group *group, const struct cmd_keys_made *c)
{
    const struct cmd_rekey *r = &c->rekey;
    /* A group reset can leave its TEK to a later rekey, and a following group keeps its TEKs. */
    bool has_content = needs_registration(r)
                           ? r->has_kek && (r->has_tek || c->is_reset || tek_follow_is_on(group))
                           : r->has_kek || r->has_tek || c->delete_count > 0;
    return has_content && (r->push.len == 0) == (r->kind == REKEY_INITIAL) &&
           c->is_reset == (r->kind == REKEY_RESET) && (!c->is_reset || r->push.len <= KEK_NOTICE_LEN_MAX) &&
           (!r->has_tek || r->tek.generation == r->generation) &&
           (!r->has_kek || r->kek.generation == r->generation);
}

/* All live TEKs must use one sender ID length, and a rekey can carry a TEK only for IDs that members have. */
static bool sender_ids_match(const struct ks_group *group, const struct cmd_keys_made *c, uint64_t now_ms)
{
    const struct group_record *r = &group->record;
    uint16_t bits = c->rekey.tek.sid_bits;
    if (!c->rekey.has_tek || bits == 0)
        return true;
    for (const struct tek_record *tek = r->teks; tek < r->teks + r->tek_count; tek++)
        if (tek->sid_bits != 0 && tek->sid_bits != bits && tek_end_ms(tek) > now_ms &&
            !timeline_spi_is_listed(c->deletes, c->delete_count, tek->spi))
            return false;
    return needs_registration(&c->rekey) || (group->keys.sids.bits == bits && !sender_ids_are_lost(group));
}

static err_t validate(const struct ks_apply *a, const struct ks_group *group, const struct cmd_keys_made *c)
{
    const struct group_record *r = &group->record;
    const struct cmd_rekey *rekey = &c->rekey;
    if (rekey->epoch != a->state->cluster.coop_epoch || rekey->policy_version != r->policy_version ||
        rekey->generation != r->generation + 1 || c->answers > group->keys.asked ||
        (group->pushing && !needs_registration(rekey)))
        return E_STALE;
    if (r->seq == UINT32_MAX || r->generation == UINT32_MAX)
        return E_LIMIT;
    uint32_t next_seq = r->seq + (r->has_kek ? 1 : 0);
    if (rekey->seq != next_seq &&
        !(c->is_reset && rekey->seq == next_seq + replacement_seq_skip(a->state, group)))
        return E_STALE;
    if (!is_well_formed(group, c) || !sender_ids_match(group, c, a->now_ms))
        return E_RANGE;
    if (!apply_follow_allows(group, rekey))
        return E_FOLLOWS;
    if (rekey->kind != REKEY_INITIAL && (!r->has_kek || memcmp(rekey->kek_spi, r->kek.spi, KEK_SPI_LEN) != 0))
        return E_STALE;
    if (rekey->has_kek && rekey->kek.signing_version != a->state->signing.version)
        return E_STALE;
    if (rekey->has_tek &&
        (timeline_record(r, rekey->tek.spi) != NULL || !apply_runway_allows(r, &rekey->tek)))
        return E_EXISTS;
    return E_OK;
}

/* ---- TEKs ---- */

/* Sets the activation of the new TEK, and marks the older TEKs that must not wait to expire. */
static void schedule_new_tek(const struct ks_apply *a, struct ks_group *group, const struct cmd_keys_made *c)
{
    const struct group_record *r = &group->record;
    struct tek_schedule *schedules = group->keys.schedules;
    size_t newest = r->tek_count - 1;
    bool overflows = !tek_limit_fits(group, timeline_at(group, a->now_ms).useful_count);
    schedules[newest] = (struct tek_schedule){.spi = c->rekey.tek.spi,
                                              .activate_ms = c->activate_ms,
                                              .adopted_ms = c->activate_ms + KEYS_LATE_MS,
                                              .overflowed = overflows};
    if (tek_follow_is_on(group))
        return; /* The upstream servers decide which TEKs are deleted. */
    /* If a registration carries only one TEK, no other may stay in use. */
    bool delete_all = c->replaces || !tek_limit_fits(group, 2);
    for (size_t i = 0; i < newest; i++) {
        /* Members infer the order of TEKs from their expiry. Those that received a TEK late, after an
         * overflow, also expire it late. */
        bool may_outlive = tek_end_ms(&r->teks[i]) >= tek_end_ms(&c->rekey.tek) || schedules[i].overflowed;
        /* A key with the previous anti-replay terms would admit old packets, or keep members in user space. */
        bool has_old_terms = anti_replay_differs(r, &r->teks[i], &c->rekey.tek);
        /* After a pause, members may be sending with an overtaken TEK, so the rekey has not deleted it. */
        bool is_overtaken = a->state->level >= PAUSE_LEVEL && schedules[i].activate_ms > c->activate_ms;
        schedules[i].delete_early |= delete_all || may_outlive || has_old_terms || is_overtaken;
    }
}

/* Must precede the rekey's changes to the TEKs and their holders. */
static void record_tek_ends(const struct ks_apply *a, struct ks_group *group, const struct cmd_keys_made *c)
{
    if (a->state->level < TEK_ENDS_LEVEL)
        return;
    if (c->rekey.has_tek)
        group->keys.previous_end_ms = ks_group_teks_end_ms(&group->record);
    if (c->replaces)
        group->keys.withdrawn_end_ms = cut_off_keys_end_ms(group, a->now_ms);
    uint64_t end_ms = cut_off_unverifiable_ms(a->state, group, a->now_ms);
    if (end_ms > a->now_ms) {
        group->keys.unverified_seq = c->rekey.seq;
        group->keys.unverified_end_ms = MAX(group->keys.unverified_end_ms, end_ms);
    }
}

static void update_teks(const struct ks_apply *a, struct ks_group *group, const struct cmd_keys_made *c)
{
    struct group_record *r = &group->record;
    const struct cmd_rekey *rekey = &c->rekey;
    for (size_t i = 0; i < c->delete_count; i++) {
        const struct tek_record *tek = timeline_record(r, c->deletes[i]);
        if (tek != NULL)
            KS_ARRAY_REMOVE(r->teks, r->tek_count, (size_t)(tek - r->teks));
        apply_follow_forget(group, c->deletes[i]);
    }
    if (rekey->has_tek) {
        apply_runway_consume(r, &rekey->tek);
        apply_add_tek(r, &rekey->tek, a->now_ms);
        /* A bridge key completes a policy change only if the reset that would follow it is postponed. */
        if (rekey->tek.sid_bits == r->config.sid_bits || group->keys.reset_obstacle != OBSTACLE_NONE)
            r->distributed_version = rekey->policy_version;
    }
    apply_align_schedules(group);
    if (rekey->has_tek)
        schedule_new_tek(a, group, c);
    apply_follow_retire_local(group);
    sender_ids_reclaim(group, a->now_ms);
}

/* ---- Group resets and their KEK deletion notices ---- */

static void add_notice(struct ks_group *group, const struct cmd_keys_made *c, uint64_t now_ms)
{
    struct keys_record *keys = &group->keys;
    /* An immediate reset also deletes the TEKs of members that have yet to answer an earlier one. */
    for (size_t i = 0; i < keys->notice_count && c->activate_ms <= now_ms; i++)
        if (keys->notices[i].deadline_ms > now_ms)
            keys->notices[i].deadline_ms = now_ms;
    if (keys->notice_count == KEK_NOTICE_MAX)
        KS_ARRAY_REMOVE(keys->notices, keys->notice_count, 0);
    struct kek_notice *notice = &keys->notices[keys->notice_count++];
    const struct kek_record *kek = &group->record.kek;
    *notice = (struct kek_notice){.seq = c->rekey.seq,
                                  .group = kek->group,
                                  .deadline_ms = c->activate_ms,
                                  .until_ms = kek_end_ms(kek),
                                  .message_len = (uint16_t)c->rekey.push.len,
                                  .final_message_len = (uint16_t)c->final_message.len};
    memcpy(notice->kek_spi, kek->spi, KEK_SPI_LEN);
    memcpy(notice->message, c->rekey.push.data, c->rekey.push.len);
    memcpy(notice->final_message, c->final_message.data, c->final_message.len);
}

/* Adds the causes that the schedule derives from the state, and that therefore have no request. */
static uint32_t causes_of(const struct ks_apply *a, const struct ks_group *group,
                          const struct cmd_keys_made *c)
{
    uint32_t causes = group->keys.reset_causes;
    if (timeline_must_reset(&group->keys) && (causes & ~(uint32_t)RESET_PRECAUTIONS) == 0)
        causes |= 1U << RESET_OLDER_LEVEL;
    if (ks_state_group(a->state, group->record.id) == NULL)
        causes |= 1U << RESET_DELETED;
    if (!c->is_reset)
        causes |= 1U << RESET_KEK_EXPIRED;
    return causes != 0 ? causes : 1U << RESET_SENDER_IDS;
}

/* Returns the number of the last request that the rekey serves. Nobody receives the keys of a reset before its
 * commit, so it also serves the requests since its draft, unless one of them is for an immediate reset. */
static uint32_t last_served(const struct ks_apply *a, const struct keys_record *keys,
                            const struct cmd_keys_made *c)
{
    bool serves_all = a->state->level >= RESET_CAUSES_LEVEL && c->is_reset &&
                      keys->requests[REQUEST_RESET_NOW] <= c->answers;
    return serves_all ? keys->asked : c->answers;
}

/* From here on, earlier registrations, TEKs and sender IDs belong to the previous KEK. */
static void start_reset(struct ks_apply *a, struct ks_group *group, const struct cmd_keys_made *c)
{
    struct keys_record *keys = &group->keys;
    if (group->pushing)
        apply_push_abandon(a, group);
    if (c->is_reset)
        add_notice(group, c, a->now_ms);
    holders_clear(a, group);
    a->result->reset_causes = group->record.has_kek ? causes_of(a, group, c) : 0;
    ks_ledger_note_reset(a, group->record.id, a->result->reset_causes);
    if (a->state->level >= OLD_CREDENTIALS_LEVEL && (keys->reset_causes & 1U << RESET_STALE_CREDENTIAL) != 0)
        keys->old_credentials_ms = a->now_ms;
    /* A request that stays open keeps its cause. */
    uint32_t newest = MAX(keys->requests[REQUEST_RESET], keys->requests[REQUEST_RESET_NOW]);
    keys->reset_causes &= newest > last_served(a, keys, c) ? ~(uint32_t)RESET_PRECAUTIONS : 0;
    keys->reset_obstacle = OBSTACLE_NONE;
    keys->reset_seq = c->rekey.seq;
    keys->reset_generation = c->rekey.generation;
    keys->reset_activate_ms = c->activate_ms;
    keys->sids.at_reset = keys->sids.next;
}

/* If a registration carries only one TEK, members register for the KEK, and a rekey brings the TEK. */
static void request_reset_tek(struct ks_group *group)
{
    struct keys_record *keys = &group->keys;
    keys->notices[keys->notice_count - 1].deadline_ms += timing_activation_ms(group);
    keys->requests[REQUEST_REPLACE] = ++keys->asked;
    if (keys->sids.bits == 0)
        keys->sids.bits = group->record.config.sid_bits;
}

/* The holders of an expired KEK are forgotten, but their TEKs stay in use despite a pending eviction. None
 * of them has the new KEK, so its renewal needs no reset. */
static void after_kek_expiry(struct ks_apply *a, struct ks_group *group)
{
    if (a->state->level < HOLDERS_LEVEL || timeline_exposed_spi(group, a->now_ms) == 0)
        return;
    holders_suspect(a, group);
    if (timeline_has_request(group, REQUEST_RESET) || timeline_has_request(group, REQUEST_REPLACE))
        group->keys.requests[REQUEST_REPLACE] = ++group->keys.asked;
}

/* A deleted group accepts only an immediate reset (schedule_reset.h). */
static struct ks_group *find_group(struct ks_apply *a, const struct cmd_keys_made *c)
{
    struct ks_group *deleted = ks_state_removed_group(a->state, c->rekey.group_id);
    if (deleted == NULL || a->state->level < DELETED_RESET_LEVEL || !c->is_reset ||
        c->activate_ms > a->now_ms)
        return apply_find_group(a, c->rekey.group_id);
    a->result->group = deleted;
    a->result->group_id = deleted->record.id;
    return deleted;
}

err_t ks_apply_keys_made(struct ks_apply *a, const struct cmd_keys_made *c)
{
    const struct cmd_rekey *rekey = &c->rekey;
    struct ks_group *group = find_group(a, c);
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    err_t err = validate(a, group, c);
    if (err != E_OK)
        return err;
    bool pushes = !needs_registration(rekey);
    struct group_record *r = &group->record;
    struct keys_record *keys = &group->keys;
    bool first_keys = !r->has_kek;
    if (r->delivery_kbps == 0) /* The group was restored from a revision that predates level 3. */
        apply_default_rate(a, group);
    record_tek_ends(a, group, c);
    apply_replacement_start(a, group, c);
    if (!pushes)
        start_reset(a, group, c);
    r->generation = rekey->generation;
    r->seq = rekey->seq;
    update_teks(a, group, c);
    apply_replacement_deleted(a, group, c);
    if (rekey->has_kek)
        apply_set_kek(a, r, &rekey->kek);
    /* All holders of a KEK can read its renewal, so a reset must follow to exclude a stale credential. */
    if (pushes && rekey->has_kek && old_credentials_hold_kek(a->state, group, a->now_ms))
        apply_record_reset(a->state, group, REQUEST_RESET, RESET_STALE_CREDENTIAL);
    else if (pushes && rekey->has_kek && a->state->level >= HOLDERS_LEVEL && group->holders.unknown &&
             !group->holders.only_suspected)
        apply_record_reset(a->state, group, REQUEST_RESET, RESET_UNKNOWN_HOLDERS);
    if (rekey->kind == REKEY_INITIAL && !first_keys)
        after_kek_expiry(a, group);
    keys->made = last_served(a, keys, c);
    if (keys->urgent_request <= keys->made)
        keys->urgent_request = 0;
    if (c->is_reset && !rekey->has_tek && !tek_follow_is_on(group))
        request_reset_tek(group);
    while (keys->notice_count > 0 && keys->notices[0].until_ms <= a->now_ms)
        KS_ARRAY_REMOVE(keys->notices, keys->notice_count, 0); /* Its KEK has expired. */
    if (pushes)
        err = apply_push_start(a, group, rekey);
    else if (!first_keys)
        apply_push_skip(a, group, rekey);
    ks_write_group(a, group);
    ks_operation_keys_made(a, group, c->activate_ms);
    if (!pushes)
        ks_operation_delivered(a, group);
    return err;
}
