/* own_key.h - the private key of this server's certificate, on disk. Whoever has it is this server for all others, and is given the
 * cluster's data key. So it lies there as the data key does: sealed by the node key, and a copy of the data directory is worth nothing
 * without that. The first release wrote it as PEM, which is read as well. Blocking: a few octets. */
#ifndef CLUSTER_CERTS_OWN_KEY_H
#define CLUSTER_CERTS_OWN_KEY_H

#include "cluster/certs/certs.h"

#define OWN_KEY_FILE "cluster.key"

/* Whose keys, and where. */
struct own_key_place {
    const struct disk *disk;
    const struct rng *rng;
    const char *dir;
    const uint8_t *node_id; /* NODE_ID_LEN octets */
    const char *node_key_file;
};

/* DIR/NAME, sealed. The errors of node_key_open; E_CRYPTO. */
err_t own_key_store(const struct own_key_place *place, const char *name, const struct cert_key *key);
/* In either form. E_NOT_FOUND; E_BAD_KEY: damaged, or sealed for another server or by another node key; the errors of node_key_open and
 * cert_key_load. */
err_t own_key_load(const struct own_key_place *place, const char *name, struct cert_key **out, bool *sealed);

#endif
