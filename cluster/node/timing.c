#include "cluster/node/timing.h"

#include "cluster/cluster_admin.h"
#include "cluster/node/node.h"

enum {
    ELECTION_RTTS = 6, /* This lets TCP retransmit a heartbeat twice. */
    COMMIT_SYNCS = 2,  /* A commit waits for the write in progress, and then syncs its entry. */
    VOTE_SYNCS = 3,    /* A vote waits for that write too, and then syncs a file and its directory. */
};

uint32_t timing_echo(const struct rtt_meter *meter, uint64_t now_ms)
{
    return meter->peer_stamp != 0 ? meter->peer_stamp + (uint32_t)(now_ms - meter->peer_stamp_ms) : 0;
}

void timing_on_heartbeat(struct rtt_meter *meter, uint64_t now_ms, uint32_t stamp, uint32_t echo)
{
    int32_t sample = (int32_t)((uint32_t)now_ms - echo); /* Rounding can make it -1. */
    meter->peer_stamp = stamp;
    meter->peer_stamp_ms = now_ms;
    if (echo == 0)
        return;
    meter->rtt_ms = meter->samples[meter->count++ % RTT_SAMPLES] = sample > 0 ? (uint32_t)sample : 0;
    for (size_t i = 0; i < RTT_SAMPLES && i < meter->count; i++)
        meter->rtt_ms = MIN(meter->rtt_ms, meter->samples[i]);
}

static bool is_connected_voter(const struct cluster *c, const struct peer *peer)
{
    return peer->connected && raft_node_is_other_voter(c->raft, peer->raft_id);
}

unsigned timing_rtt_ms(const struct cluster *c)
{
    unsigned rtt_ms = 0;
    for (size_t i = 0; i < c->peers.count; i++)
        if (is_connected_voter(c, &c->peers.list[i]))
            rtt_ms = MAX(rtt_ms, c->peers.list[i].meter.rtt_ms);
    return MIN(rtt_ms, TRANSPORT_SILENT_MS / ELECTION_RTTS); /* A longer silence closes the connection. */
}

/* Returns the sync time of the slowest disk in the fastest quorum that includes this server. */
static unsigned quorum_sync_ms(const struct cluster *c)
{
    unsigned best_ms = UINT32_MAX;
    for (size_t i = 0; i < c->peers.count; i++) {
        unsigned sync_ms = c->peers.list[i].sync_ms, votes = 1;
        for (size_t j = 0; j < c->peers.count; j++)
            votes += is_connected_voter(c, &c->peers.list[j]) && c->peers.list[j].sync_ms <= sync_ms;
        if (votes > raft_node_voters(c->raft) / 2 && sync_ms < best_ms)
            best_ms = sync_ms;
    }
    unsigned own_ms = disk_latency_sync_ms(c);
    return best_ms != UINT32_MAX ? MAX(own_ms, best_ms) : own_ms;
}

unsigned timing_election_ms(const struct cluster *c)
{
    return MAX(c->options.election_ms != 0 ? c->options.election_ms : CLUSTER_ELECTION_MS,
               ELECTION_RTTS * timing_rtt_ms(c));
}

unsigned timing_dead_ms(const struct cluster *c)
{
    return MAX(c->options.dead_ms != 0 ? c->options.dead_ms : COOP_DEAD_MS,
               PEER_HEARTBEAT_MS + ELECTION_RTTS * timing_rtt_ms(c));
}

unsigned timing_commit_ms(const struct cluster *c)
{
    return 2 * timing_rtt_ms(c) + COMMIT_SYNCS * quorum_sync_ms(c);
}

void timing_update_raft(struct cluster *c, unsigned rank, unsigned successor_sync_ms)
{
    /* Allow for the slowest peer, because a faster one may have failed and still look connected. A stalled
     * disk is included only if there is no quorum without it. */
    unsigned slowest_ms = quorum_sync_ms(c);
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].connected && c->peers.list[i].sync_ms < DISK_SLOW_MS)
            slowest_ms = MAX(slowest_ms, c->peers.list[i].sync_ms);
    struct raft_node_timing timing = {
        .election_ms = timing_election_ms(c),
        /* Raft's random delays are too short to separate slow candidates, so each rank waits longer. */
        .vote_ms = VOTE_SYNCS * slowest_ms * (1 + rank),
        .window_ms = RAFT_WINDOW_MS + COMMIT_SYNCS * slowest_ms,
    };
    /* libraft abandons a leadership transfer after one election timeout and appends entries again. A slow
     * successor would lack them and lose its election, so the timeout is extended. */
    timing.election_ms += MIN((COMMIT_SYNCS + VOTE_SYNCS) * successor_sync_ms, HANDOVER_LIMIT_MS);
    raft_node_set_timing(c->raft, &timing);
}
