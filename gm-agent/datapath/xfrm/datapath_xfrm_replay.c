/* datapath_xfrm_replay.c - time-based anti-replay in the kernel: passes the plan to the sequence clock, keeps the
 * rules that check inbound packets, and logs what they drop. */
#include <fcntl.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/file_read.h"
#include "base/file_save.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/guard/replay_log.h"
#include "gm-agent/datapath/kernel/nft_senders.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/datapath/xfrm/replay_rules.h"

enum {
    PLAN_PATH_MAX = GM_COUNTER_PATH_MAX + sizeof(".replay"),
    UPKEEP_S = 1,         /* between checks of the horizons, since passes can be 30 s apart */
    SAMPLE_ERROR_MS = 25, /* The kernel reports when an element expires in jiffies. */
};

static const char counter_fault[] = "cannot set the ESP sequence number, so other members drop its packets";

/* ---- Sending ---- */

void xfrm_replay_raise(struct xfrm_datapath *dp)
{
    if (dp->replay.clock != NULL)
        sequence_clock_set(dp->replay.clock, &dp->replay.plan);
}

uint32_t xfrm_replay_first_sequence(const struct xfrm_datapath *dp, uint32_t spi)
{
    const struct replay_key *key = replay_plan_find(&dp->replay.plan, spi);
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    return key != NULL ? tek_replay_floor(&key->terms, replay_key_time_us(key, now_ms)) : 0;
}

/* ---- What the rules have dropped ---- */

struct counts {
    const char *table;
    uint64_t early, late;
};

static bool on_counter(const struct nlmsghdr *message, void *context)
{
    struct counts *counts = context;
    struct nft_counter counter;
    if (nft_parse_counter(&counter, message) == E_OK && strcmp(counter.table, counts->table) == 0)
        *(strcmp(counter.name, REPLAY_COUNTER_LATE) == 0 ? &counts->late : &counts->early) += counter.packets;
    return true;
}

static void forget_counts(void *context)
{
    struct counts *counts = context;
    counts->early = counts->late = 0;
}

struct samples {
    struct xfrm_datapath *dp;
    uint64_t now_ms, after_ms;
};

static void note_addresses(struct datapath_counter *counter, const struct time_reject *packet)
{
    if (counter->first_ms == 0) {
        counter->first_ms = packet->wall_ms;
        counter->first_src = packet->src;
        counter->first_dst = packet->dst;
    }
    counter->last_ms = packet->wall_ms;
    counter->last_src = packet->src;
    counter->last_dst = packet->dst;
}

static void on_sample(struct bytes element, uint64_t expires_ms, void *context)
{
    const struct samples *samples = context;
    struct xfrm_replay *replay = &samples->dp->replay;
    struct reader r = reader_over(element);
    const size_t addr_len = (element.len - (2 * sizeof(uint32_t))) / 2;
    const uint64_t age_ms = NFT_SENDERS_TIMEOUT_MS - MIN(expires_ms, NFT_SENDERS_TIMEOUT_MS);
    const uint64_t at_ms = samples->now_ms - MIN(age_ms, samples->now_ms);
    struct time_reject packet = {.wall_ms = clock_wall_ms(&clock_system) - age_ms};
    if (at_ms <= samples->after_ms || addr_from_bytes(&packet.src, read_bytes(&r, addr_len)) != E_OK ||
        addr_from_bytes(&packet.dst, read_bytes(&r, addr_len)) != E_OK)
        return;
    packet.spi = read_u32(&r);
    const struct replay_key *key = replay_plan_find(&replay->plan, packet.spi);
    if (key == NULL)
        return;
    packet.peer_us = tek_replay_slot_start_us(&key->terms, tek_replay_slot_of(&key->terms, read_u32(&r)));
    packet.mine_us = replay_key_time_us(key, at_ms);
    packet.window_ms = key->terms.window_ms;
    if (packet.mine_us < packet.peer_us + (1000 * (uint64_t)packet.window_ms / 2))
        replay->plan.keys[key - replay->plan.keys].tag = 0; /* Another program has deleted its elements. */
    replay->sampled_ms = MAX(replay->sampled_ms, at_ms + SAMPLE_ERROR_MS);
    note_addresses(&samples->dp->counters[DP_TIME_REPLAY], &packet);
    if (time_check_note_rejected(&replay->check, &packet, samples->now_ms))
        replay_log_write(replay->group, &packet);
}

void xfrm_replay_read(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    struct counts counts = {.table = replay->table.name};
    const struct nft_query query = {.type = NFT_MSG_GETOBJ, .table = counts.table};
    /* A firewall reload can bring back the counters and samples of a saved table. */
    if (!replay->installed || nft_table_check(&replay->table, dp->nft) != NFT_TABLE_INTACT ||
        nft_dump(dp->nft, query, on_counter, forget_counts, &counts) != E_OK)
        return;
    const uint64_t dropped = counts.late - MIN(counts.late, replay->late_read);
    replay->check.early += counts.early - MIN(counts.early, replay->early_read);
    replay->check.rejected += dropped;
    replay->early_read = counts.early;
    replay->late_read = counts.late;
    dp->counters[DP_TIME_REPLAY].count = replay->check.rejected;
    if (dropped != 0)
        guard_table_read_keys(dp->nft, counts.table, NFT_SENDERS_SET, on_sample,
                              &(struct samples){dp, clock_mono_ms(&clock_system), replay->sampled_ms});
}

void xfrm_replay_status(const struct datapath *datapath, struct datapath_replay *out)
{
    const struct xfrm_replay *replay = &((const struct xfrm_datapath *)datapath)->replay;
    const struct sequence_status sending =
        replay->clock != NULL ? sequence_clock_status(replay->clock) : (struct sequence_status){0};
    *out = (struct datapath_replay){
        .time = &replay->check, .lead_us = sending.lead_us, .exhausted_spi = sending.exhausted_spi};
}

/* ---- The rules ---- */

static err_t commit_rules(struct xfrm_datapath *dp, bool recreate)
{
    struct xfrm_replay *replay = &dp->replay;
    struct nft_batch b;
    struct bytes batch;
    uint32_t last_seq;
    uint8_t *buffer = malloc(REPLAY_RULES_MAX);
    if (buffer == NULL)
        return E_NO_MEMORY;
    if (recreate)
        xfrm_replay_read(dp);
    nft_batch_begin(&b, buffer, REPLAY_RULES_MAX, netlink_socket_next_seq(dp->nft));
    replay_rules_write(&b, &dp->site, replay->table.name, &replay->plan, recreate, &replay->last_tag,
                       clock_mono_ms(&clock_system));
    err_t err = nft_batch_finish(&b, &batch, &last_seq);
    if (err == E_OK)
        err = nft_table_commit(&replay->table, dp->nft, batch, last_seq, recreate);
    free(buffer);
    if (err == E_OK && recreate)
        replay->early_read = replay->late_read = 0;
    return err;
}

err_t xfrm_replay_remove(struct xfrm_datapath *dp)
{
    _Alignas(struct nlmsghdr) uint8_t buffer[2 * NFT_BATCH_MIN];
    char table[NFT_NAME_MAX];
    struct nft_batch b;
    struct bytes batch;
    uint32_t families = 0, last_seq;
    replay_rules_table(&dp->site, table);
    err_t err = nft_table_families(dp->nft, table, &families);
    if (err != E_OK || families == 0)
        return err;
    nft_batch_begin(&b, buffer, sizeof(buffer), netlink_socket_next_seq(dp->nft));
    replay_rules_remove(&b, &dp->site, table);
    err = nft_batch_finish(&b, &batch, &last_seq);
    return err == E_OK ? netlink_socket_batch(dp->nft, batch, last_seq) : err;
}

/* Without force, an intact table is left alone until a key is due. */
static err_t update_rules(struct xfrm_datapath *dp, bool force)
{
    struct xfrm_replay *replay = &dp->replay;
    if (replay->plan.count == 0) {
        xfrm_replay_read(dp);
        const err_t err = replay->is_absent ? E_OK : xfrm_replay_remove(dp);
        replay->is_absent = err == E_OK;
        replay->installed = false;
        return err;
    }
    const enum nft_table_state state =
        replay->installed ? nft_table_check(&replay->table, dp->nft) : NFT_TABLE_UNKNOWN;
    const bool is_intact = state == NFT_TABLE_INTACT && replay->has_ipv6 == replay->plan.ipv6;
    if (is_intact && !force && !replay_rules_are_due(&replay->plan, clock_mono_ms(&clock_system)))
        return E_OK;
    err_t err = is_intact ? commit_rules(dp, false) : E_STALE;
    if (err != E_OK)
        err = commit_rules(dp, true);
    if (state == NFT_TABLE_CHANGED && err == E_OK)
        event(DATAPATH_STATE, "xfrm", "the anti-replay rules were changed externally; restored");
    replay->installed = err == E_OK;
    replay->is_absent = false;
    replay->has_ipv6 = replay->plan.ipv6;
    return err;
}

void xfrm_replay_on_clock_set(struct xfrm_datapath *dp)
{
    for (size_t i = 0; i < dp->replay.plan.count; i++)
        dp->replay.plan.keys[i].tag = 0;
    xfrm_replay_raise(dp);
}

void xfrm_replay_on_timer(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    uint64_t expirations;
    IGNORE(read(replay->timer, &expirations, sizeof(expirations))); /* Their number does not matter. */
    if (replay->clock != NULL && sequence_clock_status(replay->clock).failed)
        dp->base.fault = counter_fault;
    else if (dp->base.fault == counter_fault)
        dp->base.fault = NULL;
    if (replay->installed && replay_rules_are_due(&replay->plan, clock_mono_ms(&clock_system)) &&
        update_rules(dp, false) != E_OK)
        dp->base.stale = true; /* The pass reports the error. */
}

/* ---- The plan ---- */

/* The thread and the timer exist only while a key needs them. */
static err_t follow_plan(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    const bool is_needed = replay->plan.count != 0;
    const struct itimerspec period = {{.tv_sec = is_needed ? UPKEEP_S : 0},
                                      {.tv_sec = is_needed ? UPKEEP_S : 0}};
    if (is_needed == (replay->clock != NULL))
        return E_OK;
    if (timerfd_settime(replay->timer, 0, &period, NULL) != 0)
        return E_IO;
    if (is_needed)
        return sequence_clock_open(&dp->site, &replay->clock);
    sequence_clock_free(replay->clock, 0);
    replay->clock = NULL;
    if (dp->base.fault == counter_fault)
        dp->base.fault = NULL;
    return E_OK;
}

static bool find_plan_file(const struct xfrm_datapath *dp, char out[PLAN_PATH_MAX])
{
    snprintf(out, PLAN_PATH_MAX, "%s.replay", dp->config->rules_file);
    return dp->config->rules_file[0] != '\0';
}

static void save_plan(const struct xfrm_datapath *dp)
{
    char path[PLAN_PATH_MAX];
    uint8_t data[REPLAY_PLAN_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    if (!find_plan_file(dp, path))
        return;
    replay_plan_encode(&w, &dp->replay.plan);
    if (dp->replay.plan.count == 0)
        IGNORE(unlink(path)); /* A leftover names only keys that are gone. */
    else if (file_save(path, writer_bytes(&w), NULL) != E_OK)
        event(DATAPATH_ERROR, "xfrm", "cannot save the anti-replay times for the next agent process");
}

/* The file may be from another boot, but then the kernel has no SAs of the previous run. */
static void load_plan(struct xfrm_datapath *dp)
{
    char path[PLAN_PATH_MAX];
    uint8_t data[REPLAY_PLAN_LEN_MAX];
    size_t len = 0;
    const int fd = find_plan_file(dp, path) ? open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW) : -1;
    if (fd < 0)
        return;
    if (file_read(fd, data, sizeof(data), &len) != E_OK ||
        replay_plan_decode(&dp->replay.plan, (struct bytes){data, len}) != E_OK)
        event(DATAPATH_ERROR, "xfrm", "cannot read the anti-replay times of the previous run");
    close(fd);
}

err_t xfrm_replay_open(struct xfrm_datapath *dp)
{
    dp->replay.timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC);
    if (dp->replay.timer < 0)
        return E_IO;
    replay_rules_table(&dp->site, dp->replay.table.name);
    if (dp->kernel.sa_count != 0)
        load_plan(dp);
    const err_t err = follow_plan(dp);
    xfrm_replay_raise(dp);
    return err;
}

void xfrm_replay_close(struct xfrm_datapath *dp)
{
    struct xfrm_replay *replay = &dp->replay;
    if (dp->base.keep && replay->installed)
        IGNORE(update_rules(dp, true)); /* Without it, the elements only run out sooner. */
    sequence_clock_free(replay->clock, dp->base.keep ? DATAPATH_HANDOVER_LEAD_MS : 0);
    if (replay->timer >= 0)
        close(replay->timer);
}

err_t xfrm_replay_apply(struct xfrm_datapath *dp, const struct datapath_state *state)
{
    struct xfrm_replay *replay = &dp->replay;
    snprintf(replay->group, sizeof(replay->group), "%s", state->group != NULL ? state->group : "");
    if (dp->base.inherited) /* Without a plan, the rules of the previous run are better than none. */
        return replay->plan.count != 0 ? update_rules(dp, false) : E_OK;
    const bool changed = replay_plan_update(&replay->plan, state, &dp->kernel,
                                            (dp->parts & NFT_PART_IPV6) != 0, clock_mono_ms(&clock_system));
    if (changed)
        save_plan(dp);
    const err_t err = follow_plan(dp);
    return err == E_OK ? update_rules(dp, changed) : err;
}
