#include "cluster/keys/outage.h"

#include <sys/param.h>

#include "cluster/keys/key_download.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"

/* TEKs that await their deletion extend nothing. */
static uint64_t teks_end_ms(const struct timeline *t)
{
    uint64_t end_ms = 0;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (!tek->delete_early || tek == &t->teks[t->count - 1])
            end_ms = MAX(end_ms, tek->expire_ms - tek->pause_ms);
    return end_ms;
}

/* If members may still lack the newest TEK, returns the last switch from the older ones, and otherwise NEVER. */
static uint64_t undelivered_end_ms(const struct outage_facts *f, const struct timeline *t)
{
    if (f->keys == NULL || t->count < 2)
        return NEVER;
    const uint32_t generation = t->teks[t->count - 1].record->generation;
    const bool is_pushed = f->is_pushing && generation == f->record->generation;
    const bool is_fetched =
        f->keys->replacement.step == REPLACEMENT_DISTRIBUTING && generation == f->keys->reset_generation;
    const struct timeline_tek *previous = &t->teks[t->count - 2];
    const uint64_t end_ms = timing_switch_ms(
        &f->record->config, MAX(f->keys->previous_end_ms, previous->expire_ms) - previous->pause_ms);
    /* With a quorum, members that run out of keys register for the new one. */
    return (is_pushed || is_fetched) && !(f->has_quorum && end_ms <= t->now_ms) ? end_ms : NEVER;
}

/* True if members whose keys expire at end_ms can register for the next one without a quorum. They do so just
 * before they would switch to it. */
static bool can_fetch_next(const struct outage_facts *f, uint64_t now_ms, uint64_t end_ms)
{
    const uint64_t fetch_ms = timing_switch_ms(&f->record->config, end_ms);
    if (f->serve_until_ms == 0 || fetch_ms > f->serve_until_ms)
        return false;
    const struct timeline then = timeline_from_records(f->record, f->keys, MAX(now_ms, fetch_ms));
    return !key_download_needs_quorum(&f->record->config, &then);
}

uint64_t outage_traffic_stop_ms(const struct outage_facts *facts, uint64_t now_ms)
{
    const struct timeline t = timeline_from_records(facts->record, facts->keys, now_ms);
    if (t.count == 0)
        return 0;
    const uint64_t older_end_ms = undelivered_end_ms(facts, &t);
    uint64_t end_ms = teks_end_ms(&t);
    if (older_end_ms < end_ms && !can_fetch_next(facts, now_ms, older_end_ms))
        return older_end_ms;
    for (size_t i = 1; i <= tek_runway_usable(facts->record) && can_fetch_next(facts, now_ms, end_ms); i++)
        end_ms = MAX(end_ms, tek_runway_end_ms(facts->record, i));
    return end_ms;
}

uint64_t outage_isolated_stop_ms(const struct group_record *record, const struct timeline *t,
                                 uint64_t contact_ms, bool others_renew)
{
    uint64_t end_ms = 0;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + t->count; tek++)
        if (tek->record->created_ms <= contact_ms)
            end_ms = MAX(end_ms, tek->expire_ms - tek->pause_ms);
    if (end_ms == 0) /* The group has forgotten those TEKs, so only the reserve is certain. */
        return contact_ms + 1000 * (uint64_t)timing_reserve_s(record);
    if (!others_renew)
        return end_ms;
    const uint64_t lead_s = timing_tek_lead_s(record, record->config.tek_lifetime_s);
    end_ms = lead_s > KEYS_DELAY_S_MAX ? end_ms - 1000 * (lead_s - KEYS_DELAY_S_MAX)
                                       : timing_switch_ms(&record->config, end_ms);
    /* A renewal that a pause has brought forward can also be activated early. */
    for (const struct timeline_tek *tek = t->teks + 1; tek < t->teks + t->count; tek++)
        if (tek->record->created_ms > contact_ms && tek[-1].pause_ms != 0)
            end_ms = MIN(end_ms, tek->activate_ms - tek->pause_ms);
    return end_ms;
}
