#include "cluster/keys/tek_limit.h"

#include <sys/param.h>

#include "cluster/keys/timing.h"

void tek_limit_update(struct ks_group *group)
{
    const struct group_config *config = &group->record.config;
    group->rekey_len = policy_rekey_len(config->selectors, config->selector_count);
    group->limited_teks = policy_teks_room(config->selectors, config->selector_count, PEER_FIRST);
}

size_t tek_limit_slots(const struct ks_group *group)
{
    return tek_limit_fits(group, TEK_SLOTS_MAX) ? TEK_SLOTS_MAX : MAX(group->limited_teks, TEK_SLOTS_MIN);
}

bool tek_limit_fits(const struct ks_group *group, size_t count)
{
    return group->limited_members == 0 || count <= group->limited_teks;
}

static bool push_carries_newest(const struct ks_group *group)
{
    const struct group_record *r = &group->record;
    return group->has_keys && group->pushing && r->tek_count > 1 &&
           r->teks[r->tek_count - 1].generation == r->generation;
}

bool tek_limit_defers_to_push(const struct ks_group *group, uint8_t peer_level, uint64_t now_ms)
{
    return peer_level < PEER_ENTRIES && push_carries_newest(group) &&
           timeline_at(group, now_ms).useful_count > group->limited_teks &&
           kek_end_ms(ks_group_push_kek(group)) > now_ms;
}

bool tek_limit_omits_newest(const struct ks_group *group, uint8_t peer_level, uint64_t now_ms)
{
    if (!group->has_keys || peer_level >= PEER_ENTRIES || group->limited_teks >= 2)
        return false;
    struct timeline t = timeline_at(group, now_ms);
    return t.useful_count > group->limited_teks &&
           timeline_activate_ms(&t, t.newest->spi) > now_ms + timing_activation_ms(group) &&
           !tek_limit_defers_to_push(group, peer_level, now_ms);
}

/* The time from the start of a rekey until its last awaited copy has been sent. */
static uint64_t last_copy_ms(const struct ks_group *group, bool retransmitted)
{
    uint64_t retransmit_s = retransmitted ? timing_retransmit_s(&group->record.config) - 1 : 0;
    return 1000 * (timing_delivery_s(group) + retransmit_s);
}

uint64_t tek_limit_push_open_ms(const struct ks_group *group, bool retransmitted, uint64_t now_ms)
{
    if (!push_carries_newest(group))
        return 0;
    struct timeline t = timeline_at(group, now_ms);
    const struct timeline_tek *newest = &t.teks[t.count - 1];
    if (!newest->overflowed && tek_limit_fits(group, t.useful_count))
        return 0;
    if (newest->activate_ms > group->rekey.created_ms + timing_activation_ms(group) + 1000)
        return 0; /* That is too long to wait, so tek_limit_omits_newest applies. */
    return newest->adopted_ms + last_copy_ms(group, retransmitted);
}

uint64_t tek_limit_push_duration_ms(const struct ks_group *group, bool retransmitted, uint64_t now_ms)
{
    uint64_t elapsed_ms = now_ms - group->rekey.created_ms, sent_ms = last_copy_ms(group, retransmitted);
    return tek_limit_push_open_ms(group, retransmitted, now_ms) != 0 ? MIN(elapsed_ms, sent_ms) : elapsed_ms;
}
