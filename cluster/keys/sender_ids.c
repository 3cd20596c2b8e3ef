#include "cluster/keys/sender_ids.h"

#include <sys/param.h>

#include "cluster/conversion/level1_sender_ids.h"

/* Each _PART is a fraction of the ring: 8 means one eighth of all IDs. */
enum {
    MEMBER_PART = 8,                    /* the most that one registration receives */
    RESTART_PART = 8,                   /* excluded from the capacity, and left for members that restart */
    SPARE_PART = 16,                    /* still free, beyond what members need, when a reset becomes due */
    RETRY_PART = 64,                    /* allowed for repeated registrations during a reset */
    RESET_INTERVAL_MS = 15 * 60 * 1000, /* between resets that repeated registrations cause */
};

static uint64_t ring_size(const struct ks_group *group)
{
    return (uint64_t)1 << group->keys.sids.bits;
}

static uint64_t free_count(const struct ks_group *group)
{
    uint64_t used = group->keys.sids.next - group->keys.sids.first;
    return used < ring_size(group) ? ring_size(group) - used : 0;
}

/* The reserve lets every member register once more, and again in the next group reset. */
static uint64_t reserve_wanted(const struct ks_group *group)
{
    return 2 * (uint64_t)group->ids_held + ring_size(group) / SPARE_PART;
}

static uint64_t reserve(const struct ks_group *group)
{
    return MIN(reserve_wanted(group), ring_size(group) / 2);
}

static bool has_counter_mode_tek(const struct group_record *r, uint64_t now_ms)
{
    for (size_t i = 0; i < r->tek_count; i++)
        if (r->teks[i].sid_bits != 0 && tek_end_ms(&r->teks[i]) > now_ms)
            return true;
    return false;
}

bool sender_ids_are_lost(const struct ks_group *group)
{
    const struct keys_record *keys = &group->keys;
    return keys->sids.lost != 0 && keys->sids.lost >= keys->reset_generation;
}

/* A reset waits for the previous one, so only the IDs assigned since that one count. */
bool sender_ids_are_exhausted(const struct ks_group *group, uint64_t now_ms)
{
    const struct sid_window *sids = &group->keys.sids;
    return has_counter_mode_tek(&group->record, now_ms) &&
           sids->next - sids->at_reset + group->ids_held + ring_size(group) / RETRY_PART > ring_size(group);
}

bool sender_ids_are_crowded(const struct ks_group *group)
{
    return reserve_wanted(group) > ring_size(group);
}

uint32_t sender_ids_capacity(const struct ks_group *group)
{
    return group->keys.sids.bits != 0 ? (uint32_t)(ring_size(group) - ring_size(group) / RESTART_PART) : 0;
}

uint64_t sender_ids_retry_ms(const struct ks_group *group)
{
    return group->keys.reset_activate_ms + RESET_INTERVAL_MS;
}

/* ---- State ---- */

/* Returns the time from which the shortage of IDs calls for a group reset: 0, a later time or NEVER. */
static uint64_t low_ms(const struct ks_group *group)
{
    const struct sid_window *sids = &group->keys.sids;
    uint16_t wanted_bits = group->record.config.sid_bits;
    uint64_t size = ring_size(group), left = free_count(group), spare = size / SPARE_PART;
    if (sids->bits == 0 || sender_ids_are_lost(group))
        return NEVER;
    if (sids->first != sids->at_reset)
        return NEVER; /* The last reset has yet to free its IDs. */
    if (sids->bits != wanted_bits && (wanted_bits != 0 || sender_ids_are_crowded(group)))
        return NEVER;                  /* The TEKs that need these IDs are being replaced. */
    if (sender_ids_are_crowded(group)) /* Reset as late as possible, and only if that frees some IDs. */
        return left <= spare && left + group->ids_held + size / RETRY_PART <= size ? 0 : NEVER;
    if (2 * left <= size && left <= group->ids_held + spare)
        return 0; /* Just enough are left for the reset itself. */
    return left <= reserve(group) + spare ? sender_ids_retry_ms(group) : NEVER;
}

static enum sid_state state_of(const struct timeline *t, bool is_low)
{
    const struct ks_group *group = t->group;
    uint16_t bits = group->keys.sids.bits, wanted_bits = group->record.config.sid_bits;
    if (sender_ids_are_lost(group) && has_counter_mode_tek(&group->record, t->now_ms))
        return SID_LOST;
    if ((is_low || t->requested.reset) && sender_ids_are_exhausted(group, t->now_ms))
        return SID_EXHAUSTED;
    if (bits == 0 || sender_ids_are_lost(group))
        return wanted_bits != 0 ? SID_MISSING : SID_UNUSED;
    if (wanted_bits != 0 && bits != wanted_bits)
        return SID_RESIZING;
    return is_low ? SID_LOW : SID_OK;
}

struct sid_status sender_ids_status(const struct timeline *t)
{
    uint64_t at_ms = low_ms(t->group);
    return (struct sid_status){state_of(t, at_ms <= t->now_ms), at_ms};
}

bool sender_ids_block_reset(enum sid_state state)
{
    return state == SID_LOST || state == SID_EXHAUSTED;
}

bool sender_ids_need_bridge(const struct timeline *t, enum sid_state state)
{
    return t->group->record.config.sid_bits != 0 && (state == SID_RESIZING || sender_ids_block_reset(state));
}

bool sender_ids_bridge_is_in_transit(const struct timeline *t)
{
    const struct key_replacement *r = &t->group->keys.replacement;
    return t->group->pushing && state_of(t, false) == SID_LOST && t->newest->sid_bits == 0 &&
           r->step <= REPLACEMENT_DISTRIBUTING;
}

/* ---- Allocation ---- */

uint16_t sender_ids_grant_count(const struct ks_group *group, uint16_t requested)
{
    uint16_t count = requested != 0 ? requested : 1;
    if (!group->has_keys)
        return group->record.config.sid_bits != 0 ? count : 0;
    return group->keys.sids.bits != 0 ? (uint16_t)MIN(count, ring_size(group) / MEMBER_PART) : 0;
}

/* The IDs needed by the other members that have yet to register after the last reset. */
static uint64_t owed_count(const struct ks_group *group, const struct ks_member *except)
{
    const struct ks_member *member;
    uint64_t count = 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (member != except && !timeline_holds_kek(group, &member->record))
            count += member->record.sid_count;
    return count;
}

/* Between two resets each member may register twice, and more often while that leaves the reserve intact. */
err_t sender_ids_check_share(const struct ks_group *group, const struct ks_member *member,
                             uint16_t registrations, uint16_t count, uint64_t now_ms)
{
    uint64_t left = free_count(group);
    if (member == NULL && group->record.delivery_kbps != 0 && left < (uint64_t)group->ids_held + count)
        registrations = 1; /* From level 3, a newcomer cannot take IDs that a reset owes to members. */
    if (count == 0 || registrations == 0 || !group->has_keys || left >= ring_size(group) / 2 + count)
        return E_OK;
    if (left < count)
        return E_OK; /* The allocation reports E_FULL. */
    if (registrations == 1)
        return left - count >= owed_count(group, member) ? E_OK : E_AGAIN;
    if (sender_ids_are_crowded(group))
        return now_ms >= sender_ids_retry_ms(group) ? E_OK : E_AGAIN;
    return left - count >= reserve(group) ? E_OK : E_AGAIN;
}

err_t sender_ids_allocate(struct ks_group *group, uint16_t count, uint32_t *first)
{
    struct sid_window *sids = &group->keys.sids;
    *first = 0;
    if (count == 0)
        return E_OK;
    if (count > MEMBER_SID_MAX)
        return E_LIMIT;
    if (!group->has_keys)
        return level1_sid_draw(&group->record, count, first);
    if (sids->bits == 0 || sender_ids_are_lost(group))
        return E_STALE;
    uint64_t size = ring_size(group), at = sids->next;
    if (at % size + count > size)
        at += size - at % size; /* A member's IDs do not wrap around. */
    if (at + count - sids->first > size)
        return E_FULL;
    *first = (uint32_t)(at % size);
    sids->next = at + count;
    return E_OK;
}

void sender_ids_reclaim(struct ks_group *group, uint64_t now_ms)
{
    const struct group_record *r = &group->record;
    struct sid_window *sids = &group->keys.sids;
    struct timeline t = timeline_at(group, now_ms);
    uint16_t bits = 0;
    bool old_ids_usable = false;
    for (const struct timeline_tek *tek = t.teks; tek < t.teks + t.count; tek++) {
        if (tek->record->sid_bits == 0 || tek->state == TEK_EXPIRED)
            continue;
        bits = tek->record->sid_bits;
        old_ids_usable |= tek->exposed;
    }
    if (bits == 0 && r->delivery_kbps != 0) /* From level 3, a reset without a TEK frees the IDs too. */
        sids->first = sids->at_reset;
    if (bits == 0 && sids->bits == r->config.sid_bits && !sender_ids_are_lost(group))
        return; /* Members have IDs, and the TEK for them is still to come. */
    if (bits != sids->bits)
        *sids = (struct sid_window){.bits = bits, .lost = sids->lost};
    else if (!old_ids_usable)
        sids->first = sids->at_reset;
}
