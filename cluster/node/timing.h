/* timing.h - derives the cluster's timeouts from measured network and disk latency. The configured values are
 * minimums. Only availability depends on these timers, never safety. */
#ifndef CLUSTER_NODE_TIMING_H
#define CLUSTER_NODE_TIMING_H

#include "cluster/cluster.h"

enum {
    PEER_HEARTBEAT_MS = 150,
    COOP_DEAD_MS = 1000, /* the default silence after which a peer counts as dead */
    RTT_SAMPLES = 8,
};

/* Each heartbeat carries a timestamp, and echoes the peer's last one plus the time that it was held. */
struct rtt_meter {
    uint32_t peer_stamp;    /* 0: none yet */
    uint64_t peer_stamp_ms; /* when it arrived */
    uint32_t samples[RTT_SAMPLES];
    uint64_t count;
    unsigned rtt_ms; /* the smallest recent sample, so that a stall does not slow the next failover */
};

uint32_t timing_echo(const struct rtt_meter *meter, uint64_t now_ms);
void timing_on_heartbeat(struct rtt_meter *meter, uint64_t now_ms, uint32_t stamp, uint32_t echo);

unsigned timing_rtt_ms(const struct cluster *c); /* to the farthest connected voter */
unsigned timing_election_ms(const struct cluster *c);
unsigned timing_dead_ms(const struct cluster *c);
unsigned timing_commit_ms(const struct cluster *c); /* the latency to allow for one forwarded command */
/* Call this before checking Raft's deadline. rank is the number of voters that should stand for election
 * before this one. successor_sync_ms is the disk latency of a peer that is taking over leadership, or 0. */
void timing_update_raft(struct cluster *c, unsigned rank, unsigned successor_sync_ms);

#endif
