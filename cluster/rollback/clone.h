/* clone.h - keeps a clone from taking part in Raft while its original does.
 *
 * A peer that still hears the original rejects a second connection with the same node ID, and the rejected
 * process suspends Raft. A peer that cannot reach the original would accept the clone, so a server that has
 * moved (node/own_address.h) withholds its vote until a leader elected without it commits its new address.
 * Behind NAT a clone notices no change, so its peers also verify its address (node/location.h). */
#ifndef CLUSTER_ROLLBACK_CLONE_H
#define CLUSTER_ROLLBACK_CLONE_H

#include "cluster/node/peers.h"

struct clone_guard {
    uint64_t rejected_ms; /* when CONDITION_CLONED was set */
    uint8_t rejected_by[NODE_ID_LEN];
    bool confirmed; /* This process is the clone, and no longer connects to any peer. */
};

void clone_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason);
void clone_on_accepted(struct cluster *c, const struct peer *peer);

#endif
