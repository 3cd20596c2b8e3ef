/* clone.h - keeps a clone from taking part in Raft while its original does. There are two defences.
 *
 * A peer that still hears the original rejects a second connection with the same node ID, and the rejected
 * process suspends Raft. A peer that cannot reach the original would accept the clone, so a suspect
 * server also withholds its vote until a leader that the others elected has committed its address.
 *
 * A server without a DNS name is suspect when its address differs from the committed one. A server with a
 * committed name may change address freely, and is suspect when the name no longer leads to it.
 *
 * A clone that notices nothing is left to its peers (location.h).
 *
 * The committed values are also kept in files, because after a power failure the state is that of the last
 * snapshot. Two of three servers that had moved since then would otherwise wait for a leader forever. */
#ifndef CLUSTER_ROLLBACK_CLONE_H
#define CLUSTER_ROLLBACK_CLONE_H

#include "cluster/node/peers.h"

struct clone_guard {
    uint64_t rejected_ms; /* when CONDITION_CLONED was set */
    uint8_t rejected_by[NODE_ID_LEN];
    bool confirmed; /* this process is the clone, and no longer connects to any peer */
};

void clone_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason);
void clone_on_accepted(struct cluster *c, const struct peer *peer);

#endif
