/* bootstrap_disk.h - the files of symmetric bootstrap (cluster/join/bootstrap.h), in which each new server
 * pledges to join the cluster that one of them, the initiator, then creates. These functions block, and
 * replace each file atomically. */
#ifndef CLUSTER_SERVICES_BOOTSTRAP_DISK_H
#define CLUSTER_SERVICES_BOOTSTRAP_DISK_H

#include "cluster/join/bootstrap.h"

/* The node rows that the initiator reserves for the other servers. */
struct bootstrap_roster {
    struct node_record nodes[BOOTSTRAP_PEER_MAX - 1];
    size_t count;
};

/* Loads the node ID and the pledge after cluster_open has returned E_NO_CLUSTER. The first call generates the
 * certificate key and derives the node ID from it. E_EXISTS: the directory holds remains of a cluster, so
 * this server must not report that it has no cluster. */
err_t bootstrap_disk_open(struct bootstrap *bootstrap, const char *dir, const char *node_key_file,
                          const struct rng *rng);
err_t bootstrap_disk_store_pledge(const char *dir, const uint8_t initiator[NODE_ID_LEN]);
err_t bootstrap_disk_store_roster(const char *dir, const struct bootstrap_roster *roster);
/* The roster is empty if this server was not the initiator of a symmetric bootstrap. */
err_t bootstrap_disk_load_roster(const char *dir, struct bootstrap_roster *out);

#endif
