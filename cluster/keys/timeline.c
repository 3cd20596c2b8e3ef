#include "cluster/keys/timeline.h"

#include <sys/param.h>

static bool is_requested(const struct keys_record *keys, enum key_request request)
{
    return keys->requests[request] > keys->made;
}

bool timeline_must_reset(const struct keys_record *keys)
{
    return is_requested(keys, REQUEST_RESET) || is_requested(keys, REQUEST_RESET_NOW);
}

/* Once the deletion is committed, a TEK with that SPI can only be one that an upstream server still uses. */
static bool is_rejected(const struct key_replacement *r, uint32_t spi)
{
    return r->expedited && r->step >= REPLACEMENT_DELETING && r->delete_seq == 0 &&
           timeline_spi_is_listed(r->withdrawn, r->withdrawn_count, spi);
}

/* Apply keeps keys->schedules in the order of record->teks (apply_align_schedules). */
static void read_records(struct timeline *t, const struct group_record *record,
                         const struct keys_record *keys)
{
    for (size_t i = 0; i < t->count; i++) {
        const struct tek_record *tek = &record->teks[i];
        t->teks[i] = (struct timeline_tek){
            .record = tek, .activate_ms = tek->created_ms, .adopted_ms = NEVER, .expire_ms = tek_end_ms(tek)};
        if (keys == NULL)
            continue;
        t->teks[i].activate_ms = keys->schedules[i].activate_ms;
        t->teks[i].adopted_ms = i < keys->schedule_count ? keys->schedules[i].adopted_ms : NEVER;
        const uint64_t pause_ms_max = MIN(1000 * (uint64_t)tek->lifetime_s, tek->created_ms);
        t->teks[i].pause_ms = MIN(keys->schedules[i].pause_ms, pause_ms_max);
        t->teks[i].delete_early = keys->schedules[i].delete_early;
        t->teks[i].overflowed = keys->schedules[i].overflowed;
        t->teks[i].exposed = tek->generation < keys->reset_generation;
        t->teks[i].rejected = is_rejected(&keys->replacement, tek->spi);
    }
    if (keys == NULL)
        return;
    t->reset_activate_ms = keys->reset_activate_ms;
    t->requested.rekey = is_requested(keys, REQUEST_REKEY);
    t->requested.replace = is_requested(keys, REQUEST_REPLACE);
    t->reset_postponed = keys->reset_obstacle != OBSTACLE_NONE && !timeline_must_reset(keys);
    t->requested.reset = is_requested(keys, REQUEST_RESET) ||
                         ((keys->reset_causes & RESET_PRECAUTIONS) != 0 && !t->reset_postponed);
    t->requested.reset_now = is_requested(keys, REQUEST_RESET_NOW);
}

static enum tek_state state_of(const struct timeline_tek *tek, bool newer_activated, uint64_t now_ms)
{
    if (tek->expire_ms <= now_ms)
        return TEK_EXPIRED;
    if (tek->activate_ms > now_ms)
        return TEK_PENDING;
    return newer_activated ? TEK_RETIRING : TEK_ACTIVE;
}

/* The state of a TEK depends on the newer ones, so this runs from the newest to the oldest. */
static void derive_states(struct timeline *t)
{
    uint64_t newer_adopted_ms = NEVER;
    bool newer_activated = false, sending_is_final = false;
    for (size_t i = t->count; i-- > 0;) {
        struct timeline_tek *tek = &t->teks[i];
        tek->state = state_of(tek, newer_activated, t->now_ms);
        tek->superseded_ms = newer_adopted_ms;
        tek->obsolete = tek->superseded_ms <= t->now_ms && tek->expire_ms <= t->now_ms + KEYS_EXPIRING_MS;
        newer_activated |= tek->activate_ms <= t->now_ms;
        newer_adopted_ms = MIN(newer_adopted_ms, tek->adopted_ms);
        if (tek->state == TEK_EXPIRED)
            continue;
        t->live_count++;
        t->useful_count += !tek->obsolete && !tek->rejected;
        if (t->newest == NULL)
            t->newest = tek->record;
        if (!sending_is_final)
            t->sending = tek->record;
        sending_is_final |= tek->state != TEK_PENDING;
    }
}

struct timeline timeline_from_records(const struct group_record *record, const struct keys_record *keys,
                                      uint64_t now_ms)
{
    struct timeline t = {.now_ms = now_ms,
                         .count = record->tek_count,
                         .policy_changed = record->distributed_version != record->policy_version};
    read_records(&t, record, keys);
    derive_states(&t);
    return t;
}

struct timeline timeline_at(const struct ks_group *group, uint64_t now_ms)
{
    struct timeline t = timeline_from_records(&group->record, &group->keys, now_ms);
    t.group = group;
    return t;
}

const struct timeline_tek *timeline_find(const struct timeline *t, uint32_t spi)
{
    for (size_t i = 0; i < t->count; i++)
        if (t->teks[i].record->spi == spi)
            return &t->teks[i];
    return NULL;
}

uint64_t timeline_activate_ms(const struct timeline *t, uint32_t spi)
{
    const struct timeline_tek *tek = timeline_find(t, spi);
    return tek != NULL ? tek->activate_ms : 0;
}

uint32_t timeline_exposed_spi(const struct ks_group *group, uint64_t now_ms)
{
    struct timeline t = timeline_at(group, now_ms);
    for (size_t i = t.count; i-- > 0;)
        if (t.teks[i].exposed && t.teks[i].state != TEK_EXPIRED)
            return t.teks[i].record->spi;
    return 0;
}

const struct tek_record *timeline_record(const struct group_record *record, uint32_t spi)
{
    for (size_t i = 0; i < record->tek_count; i++)
        if (record->teks[i].spi == spi)
            return &record->teks[i];
    return NULL;
}

bool timeline_spi_is_listed(const uint32_t *spis, size_t count, uint32_t spi)
{
    for (size_t i = 0; i < count; i++)
        if (spis[i] == spi)
            return true;
    return false;
}

bool timeline_has_request(const struct ks_group *group, enum key_request request)
{
    return is_requested(&group->keys, request);
}

uint64_t timeline_reset_end_ms(const struct ks_group *group)
{
    uint64_t end_ms = 0;
    for (size_t i = 0; i < group->keys.notice_count; i++)
        end_ms = MAX(end_ms, group->keys.notices[i].deadline_ms + KEYS_SETTLE_MS);
    return end_ms;
}

bool timeline_rekeys_in_band(const struct ks_group *group)
{
    const struct group_record *r = &group->record;
    return r->config.protocol == GROUP_PROTOCOL_GIKEV2 && r->config.rekey_group.addr.family == 0 &&
           r->has_kek && r->kek.group.addr.family == 0 && group->upstream.term == 0;
}

bool timeline_holds_kek(const struct ks_group *group, const struct member_record *member)
{
    return !group->has_keys || member->seq_base >= group->keys.reset_seq;
}
