/* confirmed.h - when this server's state was last confirmed, or known to be current (cluster_confirmed_ms).
 * A leader is confirmed at the latest time at which a majority of the voters was still in its term, because
 * no other leader can have committed anything by then. A follower is confirmed by a confirmed leader's
 * heartbeat, once it has applied the commit index in it. Heartbeats are dated by when they were sent, so
 * those that waited in a socket while this process was suspended confirm nothing new. */
#ifndef CLUSTER_SERVICES_CONFIRMED_H
#define CLUSTER_SERVICES_CONFIRMED_H

#include "cluster/cluster.h"

/* The three clocks, read at one instant. */
struct clock_reading {
    uint64_t mono_ms, cluster_ms, wall_ms;
};

struct confirmed {
    uint64_t at_ms;            /* monotonic; 0 if no quorum has confirmed the state since startup */
    uint64_t last_follower_ms; /* when this server was last known not to be the leader */
    /* A reading may fall just after a pause, so it is trusted (settled) only after a later confirmation. */
    struct clock_reading recent, settled;
};

void confirmed_update(struct cluster *c); /* after each event */
/* Gives the time of the last confirmation in cluster time and on the wall clock, even if this server has
 * since been paused with its monotonic clock stopped. A restore needs the difference between the two. */
void confirmed_date(const struct cluster *c, uint64_t *cluster_ms, uint64_t *wall_ms);
/* True if the last confirmation is as recent as it is in a working cluster. */
bool confirmed_is_current(const struct cluster *c);
/* True if the state has every command that was committed by that time. The server need not be ready. */
bool confirmed_is_after(const struct cluster *c, uint64_t mono_ms);
bool confirmed_leader_lacks_quorum(const struct cluster *c); /* false on a follower */

#endif
