/* removed.h - was this server removed from the cluster? The log says so, if it still gets it; else the others do, when they end
 * its connections or refuse new ones. Then it serves nobody, not even what it holds without a quorum, and a file remembers it over a
 * restart. Only a leader that takes it in again ends it.
 *
 * Fencing (cluster/join/fence.h) is a removal that never ends and also disconnects the server from its peers. */
#ifndef CLUSTER_SERVICES_REMOVED_H
#define CLUSTER_SERVICES_REMOVED_H

#include "cluster/node/peers.h"
#include "cluster/services/join_port.h"

void removed_open(struct cluster *c);
void removed_record(struct cluster *c, const char *by); /* it is; by: who says so */
/* That peer would not have us, or ended the connection, and says why. */
void removed_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason);
bool removed_still_holds(struct cluster *c); /* there is a leader: is it still so? */
/* Marks a stopped server's directory as fenced. Blocking. */
err_t removed_fence_directory(const struct disk *disk, const char *dir,
                              const uint8_t successor[CLUSTER_ID_LEN]) MUST_USE;
void removed_on_fence_request(struct cluster *c, struct bytes request, join_port_reply_fn answer,
                              void *context);

#endif
