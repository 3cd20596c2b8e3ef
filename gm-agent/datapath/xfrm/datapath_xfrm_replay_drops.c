/* datapath_xfrm_replay_drops.c - counts and logs the packets that the anti-replay rules have dropped. */
#include <linux/netfilter/nf_tables.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/guard/replay_log.h"
#include "gm-agent/datapath/kernel/nft_senders.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/datapath/xfrm/replay_rules.h"

enum { SAMPLE_ERROR_MS = 25 }; /* The kernel reports when an element expires in jiffies. */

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
