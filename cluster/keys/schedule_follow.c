#include "cluster/keys/schedule_follow.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/keys/rekey_terms.h"
#include "cluster/keys/schedule_reset.h"
#include "cluster/keys/tek_delete.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/timing.h"

static bool has_activated_upstream_tek(const struct timeline *t)
{
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if ((tek->state == TEK_ACTIVE || tek->state == TEK_RETIRING) &&
            tek_follow_find(t->group, tek->record->spi) != NULL)
            return true;
    return false;
}

static bool has_shared_tek(const struct timeline *t)
{
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (tek->state != TEK_EXPIRED && tek_follow_is_shared(t, tek))
            return true;
    return false;
}

/* Returns when the next upstream TEK is distributed, or NEVER. It waits during a group reset if another TEK is
 * pending. A member that registered then would receive both and send with the first, which the members that have
 * yet to register lack. Once the sides share a TEK, it waits only if upstream members do not need it so soon. */
static uint64_t distribute_ms(const struct timeline *t)
{
    const struct tek_record *next = tek_follow_next(t->group, t->now_ms);
    if (next == NULL)
        return NEVER;
    uint64_t at_ms = t->now_ms, reset_end_ms = timeline_reset_end_ms(t->group);
    if (has_activated_upstream_tek(t) &&
        tek_follow_activate_ms(t->group, next->spi) <= reset_end_ms + timing_activation_ms(t->group))
        return t->now_ms;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++) {
        /* Its successor must be active before it expires. */
        uint64_t deadline_ms = tek->expire_ms - timing_activation_ms(t->group) - KEYS_SETTLE_MS;
        uint64_t until_ms = MIN(MIN(tek->activate_ms, reset_end_ms), deadline_ms);
        if (!tek_delete_yields_to_upstream(t, tek))
            at_ms = MAX(at_ms, until_ms);
    }
    return at_ms;
}

uint64_t schedule_follow(const struct ks_state *state, const struct timeline *t, struct rekey_due *due)
{
    const struct group_record *r = &t->group->record;
    uint64_t now_ms = t->now_ms, tek_ms = distribute_ms(t);
    *due = (struct rekey_due){.group_id = r->id, .new_tek = tek_ms <= now_ms ? NEW_TEK_PROMPT : NEW_TEK_NONE};
    if (!r->has_kek || kek_end_ms(&r->kek) <= now_ms) {
        due->kind = REKEY_INITIAL;
        due->new_kek = true;
        return tek_ms <= now_ms || t->newest != NULL ? now_ms : NEVER;
    }
    uint64_t kek_ms = timing_before_delivery_ms(t->group, timing_kek_renewal_ms(r), r->kek.lifetime_s);
    due->new_kek = kek_ms <= now_ms || rekey_terms_need_kek(state, r);
    if (tek_ms <= now_ms) {
        due->kind = due->new_kek ? REKEY_KEK : t->policy_changed ? REKEY_POLICY : REKEY_TEK;
        if (has_shared_tek(t))
            due->new_tek = NEW_TEK_RENEWAL; /* Upstream members use the previous TEK until it expires. */
        return now_ms;
    }
    if (t->requested.reset && t->newest != NULL) {
        due->kind = REKEY_RESET;
        due->new_kek = true;
        return MIN(schedule_reset_after_previous_ms(t), tek_ms);
    }
    if (due->new_kek) {
        due->kind = REKEY_KEK;
        return now_ms;
    }
    due->kind = REKEY_DELETE;
    return MIN(tek_delete_due_ms(t), MIN(kek_ms, tek_ms));
}

/* True if the next rekey deletes the TEK that the current one carries. While that TEK stays, the next must
 * wait, because a member that registers while two TEKs are pending sends with the first at once. */
static bool deletes_pushed_tek(const struct timeline *t, const struct rekey_due *next)
{
    uint32_t spis[GROUP_TEK_MAX];
    size_t count = tek_delete_list(t, next, t->now_ms, spis);
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (tek->record->generation == t->group->record.generation &&
            timeline_spi_is_listed(spis, count, tek->record->spi))
            return true;
    return false;
}

bool schedule_follow_is_urgent(const struct ks_state *state, const struct ks_group *group, uint64_t now_ms)
{
    if (!tek_follow_is_on(group) || !group->pushing)
        return false;
    struct timeline t = timeline_at(group, now_ms);
    struct rekey_due next;
    if (schedule_follow(state, &t, &next) > now_ms || next.new_tek == NEW_TEK_NONE)
        return false;
    if (group->rekey.kind == REKEY_DELETE)
        return true;
    /* A member that missed a KEK could read no later rekey, and limited members may still need this one. */
    bool carries_kek = memcmp(group->rekey.kek_spi, group->record.kek.spi, KEK_SPI_LEN) != 0;
    return !carries_kek && tek_limit_push_open_ms(group, true, now_ms) <= now_ms &&
           deletes_pushed_tek(&t, &next);
}
