#include "cluster/keys/tek_follow.h"

#include <sys/param.h>

#include "cluster/keys/timing.h"

bool tek_follow_is_on(const struct ks_group *group)
{
    return group->upstream.leader != LEADER_OWN;
}

const struct tek_record *tek_follow_find(const struct ks_group *group, uint32_t spi)
{
    const struct upstream_record *up = &group->upstream;
    for (size_t i = 0; i < up->taken_count; i++)
        if (up->taken[i].spi == spi)
            return &up->taken[i];
    return NULL;
}

/* A TEK is skipped if it is about to expire, or would expire before its known successor is activated. */
static bool expires_too_soon(const struct ks_group *group, uint64_t expire_ms, uint64_t now_ms)
{
    return expire_ms <= now_ms + KEYS_EXPIRING_MS ||
           (expire_ms <= now_ms + 2 * timing_activation_ms(group) && tek_follow_expire_ms(group) > expire_ms);
}

/* Upstream members use their TEKs in order of expiry. */
const struct tek_record *tek_follow_next(const struct ks_group *group, uint64_t now_ms)
{
    const struct upstream_record *up = &group->upstream;
    const struct tek_record *next = NULL;
    for (const struct tek_record *tek = up->taken; tek < up->taken + up->taken_count; tek++) {
        if (timeline_record(&group->record, tek->spi) != NULL ||
            expires_too_soon(group, tek_end_ms(tek), now_ms))
            continue;
        if (next == NULL || tek_end_ms(tek) < tek_end_ms(next))
            next = tek;
    }
    return next;
}

const struct tek_record *tek_follow_distributed(const struct ks_group *group, uint64_t now_ms)
{
    const struct group_record *r = &group->record;
    for (size_t i = r->tek_count; i-- > 0;)
        if (tek_end_ms(&r->teks[i]) > now_ms && tek_follow_find(group, r->teks[i].spi) != NULL)
            return &r->teks[i];
    return NULL;
}

uint64_t tek_follow_activate_ms(const struct ks_group *group, uint32_t spi)
{
    const struct tek_record *tek = tek_follow_find(group, spi);
    return tek != NULL ? group->upstream.taken_use_ms[tek - group->upstream.taken] : 0;
}

uint64_t tek_follow_expire_ms(const struct ks_group *group)
{
    uint64_t last_ms = 0;
    for (size_t i = 0; i < group->upstream.taken_count; i++)
        last_ms = MAX(last_ms, tek_end_ms(&group->upstream.taken[i]));
    return last_ms;
}

bool tek_follow_is_shared(const struct timeline *t, const struct timeline_tek *tek)
{
    return !tek->delete_early && tek_follow_find(t->group, tek->record->spi) != NULL;
}
