/* disk_latency.h - measures how long the log's syncs take. Timeouts grow with the latency (timing.h), and a
 * server whose disk has stalled gives up its roles. */
#ifndef CLUSTER_NODE_DISK_LATENCY_H
#define CLUSTER_NODE_DISK_LATENCY_H

#include "cluster/cluster.h"

enum { SYNC_MS_MAX = 5000 }; /* Timeouts stop growing at this latency. */

struct disk_latency {
    unsigned syncs;      /* that the write in progress needs; 0 if none is being timed */
    uint64_t started_ms; /* of that write */
    unsigned sync_ms;    /* follows increases at once and decreases gradually */
    unsigned high_count; /* consecutive slow syncs */
    bool high_logged;
    bool stalled; /* The write in progress has exceeded options.disk_slow_ms. */
    uint64_t stalled_since_ms;
};

void disk_latency_begin(struct cluster *c, unsigned syncs);
void disk_latency_end(struct cluster *c, uint64_t finished_ms); /* 0 if the job needed no sync after all */
unsigned disk_latency_sync_ms(const struct cluster *c);         /* includes the write in progress */
void disk_latency_check_stall(struct cluster *c, uint64_t now_ms);

#endif
