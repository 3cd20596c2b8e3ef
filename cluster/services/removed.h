/* removed.h - detects that this server was removed, from the log or from peers that reject its connections.
 *
 * The server then serves no keys, not even in minority service or after a restart, until the cluster admits
 * it again. A server is fenced when a restored or recovered cluster, the successor, has replaced its cluster
 * (join/fence.h). That removal is permanent, and also disconnects all peers. */
#ifndef CLUSTER_SERVICES_REMOVED_H
#define CLUSTER_SERVICES_REMOVED_H

#include "cluster/node/peers.h"
#include "cluster/services/join_port.h"

void removed_open(struct cluster *c); /* restores a removal that an earlier process saved */
void removed_record(struct cluster *c, const char *reporter); /* logs the removal and saves it */
void removed_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason);
/* Call this when the server has caught up with a leader. The report of a removal was false, and the removal ends,
 * if a quorum has since confirmed a state that still lists this server. */
bool removed_still_holds(struct cluster *c);
/* Marks a stopped server's directory as fenced. Blocking. */
err_t removed_fence_directory(const struct disk *disk, const char *dir,
                              const uint8_t successor[CLUSTER_ID_LEN]);
void removed_on_fence_request(struct cluster *c, struct bytes request, join_port_reply_fn send_reply,
                              void *context);

#endif
