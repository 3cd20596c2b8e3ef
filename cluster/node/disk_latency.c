#include "cluster/node/disk_latency.h"

#include "base/event.h"
#include "cluster/node/node.h"

enum { LATENCY_HIGH_MS = 200, LATENCY_HIGH_SYNCS = 3 };

static uint64_t ms_per_sync(const struct disk_latency *latency, uint64_t until_ms)
{
    return latency->syncs > 0 ? (until_ms - latency->started_ms) / latency->syncs : 0;
}

void disk_latency_begin(struct cluster *c, unsigned syncs)
{
    c->latency.syncs = syncs;
    c->latency.started_ms = node_mono_ms(c);
}

void disk_latency_end(struct cluster *c, uint64_t finished_ms)
{
    struct disk_latency *latency = &c->latency;
    unsigned ms = (unsigned)ms_per_sync(latency, finished_ms);
    unsigned syncs = latency->syncs;
    latency->syncs = 0;
    if (finished_ms == 0)
        return;
    latency->sync_ms = MAX(ms, (latency->sync_ms + ms) / 2);
    latency->high_count = ms >= LATENCY_HIGH_MS ? latency->high_count + syncs : 0;
    if (!latency->high_logged && latency->high_count >= LATENCY_HIGH_SYNCS) {
        latency->high_logged = true;
        event(DISK_LATENCY_HIGH, c->data_dir, ms);
    } else if (latency->high_logged && latency->sync_ms < LATENCY_HIGH_MS / 4) {
        latency->high_logged = false;
        event(DISK_LATENCY_NORMAL, c->data_dir, ms);
    }
}

unsigned disk_latency_sync_ms(const struct cluster *c)
{
    uint64_t current_ms = ms_per_sync(&c->latency, node_mono_ms(c));
    return (unsigned)MIN(MAX(current_ms, c->latency.sync_ms), SYNC_MS_MAX);
}

void disk_latency_check_stall(struct cluster *c, uint64_t now_ms)
{
    struct disk_latency *latency = &c->latency;
    unsigned limit_ms = c->options.disk_slow_ms != 0 ? c->options.disk_slow_ms : DISK_SLOW_MS;
    bool was_stalled = latency->stalled;
    latency->stalled = ms_per_sync(latency, now_ms) >= limit_ms;
    if (latency->stalled && !was_stalled) {
        latency->stalled_since_ms = latency->started_ms;
        event(DISK_SLOW, (unsigned long long)limit_ms);
    } else if (was_stalled && !latency->stalled) {
        event(DISK_RECOVERED, (unsigned long long)(now_ms - latency->stalled_since_ms));
    }
}
