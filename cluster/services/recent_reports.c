/* recent_reports.c - shares report times in memory, and commits them in batches.
 *
 * A commit for each report would cost a sync and at least five LMDB pages. Memory alone would forget when
 * a silent branch was last heard. If all servers crash together, up to a minute of times is lost. Each
 * entry names the time that it replaces, so a delayed one cannot refresh a newer status. */
#include "cluster/services/recent_reports.h"

#include <stdlib.h>

#include "base/ignore.h"
#include "cluster/services/services.h"

enum {
    WAIT_MS_MAX = STATE_MARK_MS + 5000, /* The next state mark normally comes first. */
    WAITS_PER_INTERVAL = 3,
    RETRY_MS = 2 * FORWARD_LIMIT_MS,
    COMMAND_ENTRIES_MAX = 2048,
};
_Static_assert(WAIT_MS_MAX <= UINT16_MAX, "the wait fits in its field");

static struct recent_report *find_entry(const struct cluster *c, uint32_t slot)
{
    if (slot > REPORT_SLOT_MAX)
        return NULL;
    struct recent_report *block = c->services->reports.blocks[slot / RECENT_BLOCK_SLOTS];
    return block != NULL ? &block[slot % RECENT_BLOCK_SLOTS] : NULL;
}

static struct slot_update time_of(const struct cluster *c, uint32_t slot)
{
    const struct recent_report *entry = find_entry(c, slot);
    uint64_t times = entry != NULL ? entry->times : 0;
    return (struct slot_update){slot, (uint32_t)(times >> 32), (uint32_t)times};
}

static bool is_uncommitted(const struct cluster *c, struct slot_update time)
{
    return slot_update_advances(&time, ks_report_time_s(&c->state, time.slot));
}

uint32_t cluster_report_time_s(const struct cluster *c, uint32_t slot, uint32_t stored_s)
{
    struct slot_update time = time_of(c, slot);
    return slot_update_advances(&time, stored_s) ? time.heard_s : stored_s;
}

/* A time that does not match the state is kept too, because its sender may have applied more of the log. */
static bool remember(struct cluster *c, struct slot_update time, uint16_t wait_ms)
{
    struct recent_reports *reports = &c->services->reports;
    if (time.slot <= REPORT_SLOT_MAX && find_entry(c, time.slot) == NULL)
        reports->blocks[time.slot / RECENT_BLOCK_SLOTS] =
            calloc(RECENT_BLOCK_SLOTS, sizeof(struct recent_report));
    struct recent_report *entry = find_entry(c, time.slot);
    if (entry == NULL)
        return false;
    struct slot_update known = time_of(c, time.slot);
    if (is_uncommitted(c, known) && (time.stored_s < known.stored_s || time.heard_s <= known.heard_s))
        return true;
    if (time.stored_s != known.stored_s)
        entry->due_ms = node_mono_ms(c) + (uint64_t)wait_ms * (node_is_leader(c) ? 1 : 2);
    entry->times = (uint64_t)time.stored_s << 32 | time.heard_s;
    reports->last_slot = MAX(reports->last_slot, time.slot);
    reports->due_ms = MIN(reports->due_ms, entry->due_ms);
    return true;
}

bool cluster_repeat_report(struct cluster *c, const struct member_status *status)
{
    struct recent_reports *reports = &c->services->reports;
    struct slot_update time = {status->time_slot, ks_report_time_s(&c->state, status->time_slot),
                               (uint32_t)(ks_state_report_clock_ms(&c->state, cluster_now_ms(c)) / 1000)};
    uint16_t wait_ms = (uint16_t)MIN(status->interval_s * 1000 / WAITS_PER_INTERVAL, WAIT_MS_MAX);
    if (time.stored_s == 0 || time.heard_s < time.stored_s || !cluster_ready(c) ||
        cluster_state_age_ms(c) >= VERDICT_FRESH_MS)
        return false;
    if (time.heard_s == cluster_report_time_s(c, time.slot, time.stored_s))
        return true; /* A member can cause only one entry per second. */
    if (!remember(c, time, wait_ms))
        return false;
    if (reports->unsent_len == sizeof(reports->unsent))
        recent_reports_send(c);
    struct writer w = writer_over(reports->unsent + reports->unsent_len, RECENT_ENTRY_LEN);
    slot_update_encode(&w, &time);
    write_u16(&w, wait_ms);
    reports->unsent_len += w.len;
    return true;
}

void recent_reports_send(struct cluster *c)
{
    struct recent_reports *reports = &c->services->reports;
    if (reports->unsent_len != 0)
        services_broadcast(c, MSG_REPORT_TIMES, (struct bytes){reports->unsent, reports->unsent_len});
    reports->unsent_len = 0;
}

void recent_reports_on_message(struct cluster *c, struct bytes body)
{
    struct reader r = reader_over(body);
    for (size_t i = 0; i < RECENT_UNSENT_MAX && reader_left(&r) >= RECENT_ENTRY_LEN; i++) {
        struct slot_update time = slot_update_decode(&r);
        remember(c, time, read_u16(&r));
    }
}

/* If the command is lost, its entries become due again. */
static void propose(struct cluster *c, struct writer *entries)
{
    struct command command = {.type = CMD_REPORT_TIMES,
                              .time_ms = cluster_now_ms(c),
                              .u.report_times.entries = writer_bytes(entries)};
    IGNORE(cluster_propose(c, &command, services_clear_flag, NULL));
    *entries = writer_over(entries->buf, entries->cap);
}

void recent_reports_commit(struct cluster *c)
{
    struct recent_reports *reports = &c->services->reports;
    uint8_t buf[COMMAND_ENTRIES_MAX * SLOT_UPDATE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    reports->due_ms = node_mono_ms(c) + RETRY_MS;
    for (uint32_t slot = 1; slot <= reports->last_slot; slot++) {
        struct slot_update time = time_of(c, slot);
        struct recent_report *entry = find_entry(c, slot);
        if (entry == NULL || !is_uncommitted(c, time))
            continue;
        entry->due_ms = reports->due_ms;
        slot_update_encode(&w, &time);
        if (w.len == w.cap)
            propose(c, &w);
    }
    if (w.len != 0)
        propose(c, &w);
}

void recent_reports_step(struct cluster *c)
{
    struct recent_reports *reports = &c->services->reports;
    uint64_t now_ms = node_mono_ms(c);
    if (now_ms < reports->due_ms || !cluster_ready(c))
        return;
    reports->due_ms = UINT64_MAX;
    for (uint32_t slot = 1; slot <= reports->last_slot; slot++) {
        const struct recent_report *entry = find_entry(c, slot);
        if (entry != NULL && is_uncommitted(c, time_of(c, slot)))
            reports->due_ms = MIN(reports->due_ms, entry->due_ms);
    }
    if (now_ms >= reports->due_ms)
        recent_reports_commit(c);
}

void recent_reports_close(struct cluster *c)
{
    for (size_t i = 0; i < ARRAY_LEN(c->services->reports.blocks); i++)
        free(c->services->reports.blocks[i]);
}
