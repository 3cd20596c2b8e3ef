/* heartbeat.h - the status that each server sends to every peer, every PEER_HEARTBEAT_MS. These messages are
 * separate from Raft's own heartbeats, which only the leader sends. */
#ifndef CLUSTER_DRIVER_HEARTBEAT_H
#define CLUSTER_DRIVER_HEARTBEAT_H

#include "cluster/node/peers.h"

struct heartbeats {
    bool sent_as_leader; /* The last heartbeat announced this server as an established leader. */
    /* The last two samples of the leader's commit index. A server below the older one is shown as lagging. */
    uint64_t old_commit, recent_commit;
    uint64_t sampled_ms;
};

void heartbeat_send(struct cluster *c, const struct peer *only); /* to all connected peers if only is NULL */
void heartbeat_on_message(struct cluster *c, struct peer *peer, struct bytes body);
void heartbeat_check_reachable(struct cluster *c, struct peer *peer); /* logs any change */

#endif
