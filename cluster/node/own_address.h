/* own_address.h - compares where this server runs with what the cluster has committed for it. A difference
 * means that the server has moved, or that this process is a clone (rollback/clone.h).
 *
 * The committed values are also kept in files, because after a power failure the state is that of the last
 * snapshot. Two of three servers that had moved since then would otherwise wait for a leader forever. */
#ifndef CLUSTER_NODE_OWN_ADDRESS_H
#define CLUSTER_NODE_OWN_ADDRESS_H

#include "cluster/cluster.h"
#include "cluster/log/disk.h"

/* The content of those files. */
struct own_address {
    struct endpoint endpoint; /* port 0 if unknown */
    char name[HOST_TEXT_MAX]; /* the DNS name, or empty */
    bool name_is_local;       /* When this server was last ready, it listened on the name's address. */
};

struct endpoint own_address_endpoint(const struct cluster *c); /* as configured or resolved */
void own_address_open(struct cluster *c);
void own_address_save(struct cluster *c); /* if the committed address or name has changed */
/* Gives a recovered directory the last address of the old one, so that it too can start without DNS. */
err_t own_address_copy(const struct disk *disk, const char *from_dir, const char *to_dir);
/* True if this server is configured with another host or port than the committed one. */
bool own_address_is_moving(const struct cluster *c);
/* True if this server could be a clone, and must not vote. Without a DNS name, that is when its address has
 * changed. With one, it may change address freely, and is suspect when the name no longer leads to it. */
bool own_address_is_suspect(const struct cluster *c);

#endif
