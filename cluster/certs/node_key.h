/* node_key.h - who this node is and the keys that it keeps: the node id, random per data directory (a wiped
 * node never comes back under its old id); the node key, a file that the operator guards; the data key of the
 * cluster, wrapped by the node key in data.key. Secrets in the log, the store and snapshots are wrapped by
 * the data key. */
#ifndef CLUSTER_CERTS_NODE_KEY_H
#define CLUSTER_CERTS_NODE_KEY_H

#include "base/rng.h"
#include "cluster/log/disk.h"
#include "proto/crypto/keywrap.h"
#include "storage/record.h"

/* DIR/node.id: 32 hex digits. Made if absent and first; else E_NOT_FOUND. E_CORRUPT. */
err_t node_id_open(const char *dir, const struct disk *disk, const struct rng *rng, bool first,
                   uint8_t out[NODE_ID_LEN]);
err_t node_id_store(const char *dir, const struct disk *disk, const uint8_t id[NODE_ID_LEN]);
/* 64 hex digits in a regular file that nobody else may read: ours, or root's with our group (E_PERMISSION).
 * Saved by whatever editor. Made if absent and first; else E_NOT_FOUND. E_BAD_KEY for other content. */
err_t node_key_open(const char *file, const struct disk *disk, const struct rng *rng, bool first,
                    struct secret *out);
/* The error of either key for people: what is odd in the file and where, never what the key is. Returns out. */
enum { KEY_FILE_WHY_MAX = 160 };
const char *key_file_why(const char *file, err_t err, char out[KEY_FILE_WHY_MAX]);
/* The backup key: the text of such a file without blanks and line ends around it, BACKUP_KEY_MIN .. SECRET_LEN_MAX octets (E_BAD_LENGTH).
 * E_NOT_FOUND, E_PERMISSION, E_IO. */
err_t backup_key_open(const char *file, struct secret *out);
/* As the first release read that file: with carriage returns, blanks and marks, less one line feed. Its backups open with that. */
err_t backup_key_open_first(const char *file, struct secret *out);
/* DIR/data.key. Made if absent and first; else E_NOT_FOUND. E_CORRUPT: damaged, or of another node or node
 * key. */
err_t data_key_open(const char *dir, const struct disk *disk, const struct rng *rng,
                    const uint8_t node_id[NODE_ID_LEN], const struct secret *node_key, bool first,
                    struct wrap_key *out);
/* DIR/data.key with a key that another node gave. */
err_t data_key_store(const char *dir, const struct disk *disk, const struct rng *rng,
                     const uint8_t node_id[NODE_ID_LEN], const struct secret *node_key,
                     const struct wrap_key *key);

#endif
