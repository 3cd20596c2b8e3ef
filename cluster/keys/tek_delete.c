#include "cluster/keys/tek_delete.h"

#include <sys/param.h>

#include "cluster/keys/pause.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"

/* Returns when all members send with a TEK that upstream members can read and that is not about to expire. */
static uint64_t shared_tek_adopted_ms(const struct timeline *t)
{
    uint64_t first_ms = NEVER, soon_ms = t->now_ms + timing_activation_ms(t->group);
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (tek->expire_ms > soon_ms && tek_follow_is_shared(t, tek))
            first_ms = MIN(first_ms, tek->adopted_ms);
    return first_ms;
}

/* Returns from when a TEK may be deleted after a group reset. Members that have yet to register miss the
 * rekey, but a current gm-agent learns from its registration, and an in-band member from inband_init. Only
 * G-IKEv2 needs that, because there a reset can start while an eviction is still in progress. */
static uint64_t deletable_ms(const struct ks_group *group)
{
    const struct key_replacement *r = &group->keys.replacement;
    bool all_learn = r->expedited || (r->step != REPLACEMENT_NONE && timeline_rekeys_in_band(group));
    return all_learn && group->record.config.protocol != GROUP_PROTOCOL_GDOI ? 0
                                                                             : timeline_reset_end_ms(group);
}

uint64_t tek_delete_unused_ms(const struct timeline *t, const struct timeline_tek *tek)
{
    /* In a following group, the TEK that takes over from a marked one can be an older one. */
    bool withdrawn = tek_follow_is_on(t->group) && tek->delete_early;
    uint64_t replaced_ms = withdrawn ? shared_tek_adopted_ms(t) : tek->superseded_ms;
    return MAX(replaced_ms, deletable_ms(t->group));
}

/* True if members send with the TEK or are going to. A marked TEK that is still pending is never used. */
static bool is_needed(const struct timeline *t, const struct timeline_tek *tek)
{
    return tek_delete_unused_ms(t, tek) > t->now_ms || (tek->state == TEK_PENDING && !tek->delete_early);
}

/* True if a deletion reaches all members before the TEK is activated. */
static bool is_far_off(const struct timeline *t, const struct timeline_tek *tek)
{
    return tek->activate_ms > t->now_ms + timing_activation_ms(t->group);
}

bool tek_delete_yields_to_upstream(const struct timeline *t, const struct timeline_tek *tek)
{
    return is_far_off(t, tek) && tek_follow_find(t->group, tek->record->spi) == NULL;
}

/* If a TEK were activated after the new one, members would switch back to it. */
static bool is_overtaken(const struct timeline *t, const struct timeline_tek *tek,
                         const struct rekey_due *due, uint64_t activate_ms)
{
    if (due->new_tek == NEW_TEK_NONE)
        return false;
    if (tek_follow_is_on(t->group))
        return tek_delete_yields_to_upstream(t, tek);
    /* A TEK that may be in use is deleted only once it is superseded, unless limited members need its slot. */
    return tek->activate_ms > activate_ms && (t->group->limited_members != 0 || !pause_may_be_in_use(t, tek));
}

size_t tek_delete_list(const struct timeline *t, const struct rekey_due *due, uint64_t activate_ms,
                       uint32_t out[GROUP_TEK_MAX])
{
    const struct timeline_tek *tek, *end = t->teks + t->count;
    bool delete_all = due->old_teks == OLD_TEKS_DELETE_NOW;
    size_t count = 0;
    if (due->kind == REKEY_RESET && !delete_all) {
        /* Members that are registering again would miss deletions, so a slot was freed before. A rejected TEK
         * needs no message, and must go now because the reset's own replacement would deliver it again. */
        for (tek = t->teks; tek < end; tek++)
            if (tek->rejected && tek->state != TEK_EXPIRED)
                out[count++] = tek->record->spi;
        return count;
    }
    for (tek = t->teks; tek < end; tek++) {
        if (tek->state == TEK_EXPIRED)
            continue;
        if (delete_all || (tek->delete_early && !is_needed(t, tek)) || is_overtaken(t, tek, due, activate_ms))
            out[count++] = tek->record->spi;
    }
    size_t added = due->new_tek != NEW_TEK_NONE || due->old_teks == OLD_TEKS_FREE_SLOT ? 1 : 0;
    for (tek = t->teks; tek < end && t->live_count - count + added > tek_limit_slots(t->group); tek++) {
        uint32_t spi = tek->record->spi;
        bool is_upstream = tek_follow_is_on(t->group) && tek_follow_find(t->group, spi) != NULL;
        if (tek->state != TEK_EXPIRED && !is_needed(t, tek) && !is_upstream &&
            !timeline_spi_is_listed(out, count, spi))
            out[count++] = spi;
    }
    /* A group reset must not wait for the activation of a renewal, which can be many hours away. */
    if (due->old_teks == OLD_TEKS_FREE_SLOT && count == 0 && t->count != 0 && is_far_off(t, end - 1))
        out[count++] = end[-1].record->spi;
    return count;
}

bool tek_delete_any(const struct timeline *t, const struct rekey_due *due)
{
    uint32_t spis[GROUP_TEK_MAX];
    return tek_delete_list(t, due, NEVER, spis) > 0;
}

uint64_t tek_delete_due_ms(const struct timeline *t)
{
    uint64_t first_ms = NEVER;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (tek->delete_early && tek->state != TEK_EXPIRED)
            first_ms = MIN(first_ms, tek_delete_unused_ms(t, tek));
    return first_ms;
}
