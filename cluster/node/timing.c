#include "cluster/node/node.h"

enum {
    ELECTION_RTTS = 6, /* Enough for TCP to retransmit a heartbeat twice. */
    COMMIT_SYNCS = 2,  /* The write in progress, then the entry. */
    VOTE_SYNCS = 3,    /* The write in progress, then the term file and its directory. */
};

static unsigned larger(unsigned a, unsigned b)
{
    return a > b ? a : b;
}

uint32_t rtt_meter_echo(const struct rtt_meter *meter, uint64_t now_ms)
{
    return meter->peer_stamp != 0 ? meter->peer_stamp + (uint32_t)(now_ms - meter->peer_stamp_ms) : 0;
}

void rtt_meter_hear(struct rtt_meter *meter, uint64_t now_ms, uint32_t stamp, uint32_t echo)
{
    int32_t sample = (int32_t)((uint32_t)now_ms - echo); /* Rounding can make it -1. */
    meter->peer_stamp = stamp;
    meter->peer_stamp_ms = now_ms;
    if (echo == 0)
        return;
    meter->rtt_ms = meter->samples[meter->count++ % RTT_SAMPLES] = sample > 0 ? (uint32_t)sample : 0;
    for (size_t i = 0; i < RTT_SAMPLES && i < meter->count; i++)
        if (meter->samples[i] < meter->rtt_ms)
            meter->rtt_ms = meter->samples[i];
}

static bool is_connected_voter(const struct cluster *c, const struct peer *peer)
{
    return peer->up && raft_node_is_other_voter(c->node, peer->raft_id);
}

unsigned cluster_rtt_ms(const struct cluster *c)
{
    const unsigned limit_ms =
        TRANSPORT_SILENT_MS / ELECTION_RTTS; /* A longer silence closes the connection. */
    unsigned rtt_ms = 0;
    for (size_t i = 0; i < c->peers.count; i++)
        if (is_connected_voter(c, &c->peers.list[i]))
            rtt_ms = larger(rtt_ms, c->peers.list[i].meter.rtt_ms);
    return rtt_ms < limit_ms ? rtt_ms : limit_ms;
}

/* The sync time of the slowest disk in the fastest quorum that includes this server. */
static unsigned quorum_sync_ms(const struct cluster *c)
{
    unsigned best_ms = UINT32_MAX;
    for (size_t i = 0; i < c->peers.count; i++) {
        unsigned sync_ms = c->peers.list[i].sync_ms, votes = 1;
        for (size_t j = 0; j < c->peers.count; j++)
            votes += is_connected_voter(c, &c->peers.list[j]) && c->peers.list[j].sync_ms <= sync_ms;
        if (votes > raft_node_voters(c->node) / 2 && sync_ms < best_ms)
            best_ms = sync_ms;
    }
    return larger(cluster_sync_ms(c), best_ms != UINT32_MAX ? best_ms : 0);
}

unsigned cluster_election_ms(const struct cluster *c)
{
    return larger(c->options.election_ms != 0 ? c->options.election_ms : CLUSTER_ELECTION_MS,
                  ELECTION_RTTS * cluster_rtt_ms(c));
}

unsigned cluster_dead_ms(const struct cluster *c)
{
    return larger(c->options.dead_ms != 0 ? c->options.dead_ms : COOP_DEAD_MS,
                  HEALTH_MS + ELECTION_RTTS * cluster_rtt_ms(c));
}

unsigned cluster_commit_ms(const struct cluster *c)
{
    return 2 * cluster_rtt_ms(c) + COMMIT_SYNCS * quorum_sync_ms(c);
}

void cluster_timing_update(struct cluster *c)
{
    const struct peer *successor = cluster_peer_by_raft(c, raft_node_transferee(c->node));
    /* Any peer may be needed, since a failed one can still look connected. A hung disk counts only if it must. */
    unsigned slowest_ms = quorum_sync_ms(c);
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].up && c->peers.list[i].sync_ms < DISK_SLOW_MS)
            slowest_ms = larger(slowest_ms, c->peers.list[i].sync_ms);
    struct raft_node_timing timing = {
        .election_ms = cluster_election_ms(c),
        /* After a split vote, random delays are too short to separate slow candidates, so they retry by rank. */
        .vote_ms = VOTE_SYNCS * slowest_ms * (1 + cluster_rank(c)),
        .window_ms = RAFT_WINDOW_MS + COMMIT_SYNCS * slowest_ms,
    };
    /* libraft abandons a transfer after one election timeout, and new entries would then defeat the successor. */
    if (successor != NULL) {
        unsigned transfer_ms = (COMMIT_SYNCS + VOTE_SYNCS) * successor->sync_ms;
        timing.election_ms += transfer_ms < HANDOVER_LIMIT_MS ? transfer_ms : HANDOVER_LIMIT_MS;
    }
    raft_node_set_timing(c->node, &timing);
}
