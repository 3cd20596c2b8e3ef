/* peers_file.h - the file that lists the peers: first those in the join reply, and later those in the node
 * table. A server dials them until it has that table. The file's presence shows that it has joined. */
#ifndef CLUSTER_NODE_PEERS_FILE_H
#define CLUSTER_NODE_PEERS_FILE_H

#include "cluster/cluster.h"
#include "cluster/link/raft_transport.h"

err_t peers_file_write(const char *dir, const struct disk *disk, const struct transport_peer *peers,
                       size_t count);
err_t peers_file_read(struct cluster *c); /* fills the empty peer table; E_NOT_FOUND, E_CORRUPT */

#endif
