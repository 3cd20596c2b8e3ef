/* disk_latency.h - measures how long the log's syncs take. Timeouts grow with the latency (timing.h), and a
 * server whose disk has stalled stops being the leader and the primary. */
#ifndef CLUSTER_NODE_DISK_LATENCY_H
#define CLUSTER_NODE_DISK_LATENCY_H

#include "cluster/cluster.h"

enum { SYNC_MS_MAX = 5000 }; /* Timeouts stop growing at this latency. */

struct disk_latency {
    unsigned syncs;      /* how many the write in progress needs; 0 if no write is being timed */
    uint64_t started_ms; /* of that write */
    unsigned sync_ms;    /* the time per sync; rises at once and falls gradually */
    unsigned high_count; /* consecutive slow syncs */
    bool high_logged;
    bool stalled; /* The write in progress has exceeded options.disk_slow_ms. */
    uint64_t stalled_since_ms;
};

void disk_latency_begin(struct cluster *c, unsigned syncs);
void disk_latency_end(struct cluster *c, uint64_t finished_ms); /* finished_ms is 0 if nothing was synced. */
unsigned disk_latency_sync_ms(const struct cluster *c);         /* includes the write in progress */
void disk_latency_check_stall(struct cluster *c, uint64_t now_ms);

#endif
