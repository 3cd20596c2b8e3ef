#include "cluster/keys/outage.h"

#include <sys/param.h>

#include "cluster/keys/key_download.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/keys/timing.h"

/* Returns when the first count TEKs have expired. Those that await their deletion extend nothing. */
static uint64_t teks_end_ms(const struct timeline *t, size_t count)
{
    uint64_t end_ms = t->teks[count - 1].expire_ms;
    for (const struct timeline_tek *tek = t->teks; tek < t->teks + count; tek++)
        if (!tek->delete_early)
            end_ms = MAX(end_ms, tek->expire_ms);
    return end_ms;
}

/* True if the latest rekey carries a TEK that waits for its predecessor to expire, or as long as it can. */
static bool latest_rekey_renews(const struct group_record *r, const struct timeline *t)
{
    const struct timeline_tek *newest = &t->teks[t->count - 1];
    if (t->count < 2 || newest->record->generation != r->generation ||
        newest->activate_ms > newest[-1].expire_ms)
        return false;
    return newest->activate_ms + 1000 >= timing_switch_ms(&r->config, newest[-1].expire_ms) ||
           timing_until_s(newest->activate_ms, newest->record->created_ms) > KEYS_DELAY_S_MAX / 2;
}

/* True if members whose keys expire at end_ms can register for the next one. They do so just before they would
 * switch to it. */
static bool can_fetch_next(const struct group_record *r, uint64_t end_ms, uint64_t serve_until_ms)
{
    return serve_until_ms != 0 && timing_switch_ms(&r->config, end_ms) <= serve_until_ms;
}

uint64_t outage_traffic_stop_ms(const struct group_record *record, const struct timeline *t, bool is_pushing,
                                uint64_t serve_until_ms)
{
    if (t->count == 0)
        return 0;
    if (key_download_needs_quorum(&record->config, t))
        serve_until_ms = 0;
    /* Members may lack a renewal that is still being sent. */
    if (is_pushing && latest_rekey_renews(record, t) &&
        !can_fetch_next(record, teks_end_ms(t, t->count - 1), serve_until_ms))
        return teks_end_ms(t, t->count - 1);
    uint64_t end_ms = teks_end_ms(t, t->count);
    for (size_t i = 1; i <= tek_runway_usable(record) && can_fetch_next(record, end_ms, serve_until_ms); i++)
        end_ms = MAX(end_ms, tek_runway_end_ms(record, i));
    return end_ms;
}
