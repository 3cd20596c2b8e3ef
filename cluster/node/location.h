/* location.h - a peer counts towards a quorum only at its committed address (docs/design/decisions/0023).
 *
 * A clone has its original's certificate, and behind NAT it cannot tell that it runs elsewhere. The committed
 * address or name, however, leads to only one of the two. A connection is verified if this server dialed that
 * host, if it comes from that address, or if the connected process reports this server's callback to that host.
 *
 * An unverified peer catches up only if it is configured with a new address, which it must then propose. Any
 * other one would make promises in its original's name, and the original would appear to be rolled back. */
#ifndef CLUSTER_NODE_LOCATION_H
#define CLUSTER_NODE_LOCATION_H

#include "cluster/node/peers.h"
#include "cluster/raft/promise.h"

/* Call this for each heartbeat, with the level of the sender's build. Older builds count as verified. */
void location_on_heartbeat(struct cluster *c, struct peer *peer, uint32_t build_level);
void location_on_called_back(void *cluster, const uint8_t id[NODE_ID_LEN]);
void location_on_answer(struct peer *peer); /* MSG_CALLED_BACK */
/* Whether the peer must not count towards a quorum. */
bool location_is_suspect(const struct cluster *c, const struct peer *peer);
/* The byte in each heartbeat that tells the peer whether it is verified, and whether this server can lead. */
uint8_t location_report(const struct cluster *c, const struct peer *to);
void location_on_report(const struct cluster *c, struct peer *peer, uint8_t report);
/* Whether a connected voter has been unable to verify this server for longer than a callback takes. */
bool location_is_unverified(const struct cluster *c);
/* Whether this server or a connected voter has yet to verify the other. Verification is enforced only from
 * CALLBACK_LEVEL, and the level waits for it, so that an upgrade cannot cost the quorum. */
bool location_is_pending(const struct cluster *c);
/* Whether leadership may be handed to the peer: the votes of a majority would reach it and count. */
bool location_can_lead(const struct cluster *c, const struct peer *peer);
/* Whether the leader accepts that server's own row. A clone that keeps its original's name would otherwise commit
 * its address as the last known one, and be verified by it. */
bool location_may_set_row(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
/* Whether Raft may receive this message. promise is what the message promises. */
bool location_admits(const struct cluster *c, const struct peer *peer, struct bytes message,
                     const struct promise *promise);

#endif
