/* fence.h - how a recovered or restored cluster finds and stops the servers of the cluster that it replaced.
 *
 * It sends a notice to their join ports. An old server stops if the notice is signed with the node key of a current
 * server of its cluster; an unsigned notice only detects it. A replay repeats a true statement. Replies are not
 * authenticated, so they can only make the sender more cautious.
 *
 * A recovery signs the notice with the survivor's key. A restore has no such key, so each backup holds a permit:
 * a notice that the server signed in advance, with a new cluster ID of zero. The restored cluster keeps it secret
 * until it has replaced the old one (server/succession).
 *
 *   notice: magic 8 | old cluster 16 | new cluster 16 | length u16, certificate | length u16, signature
 *   reply:  magic 8 | verdict u8 | optionally, if it was rejected: no quorum u8 | members u32 */
#ifndef CLUSTER_JOIN_FENCE_H
#define CLUSTER_JOIN_FENCE_H

#include "cluster/certs/certs.h"
#include "proto/crypto/keywrap.h"
#include "storage/store.h"

enum {
    FENCE_NOTICE_MAX = 8 + 2 * CLUSTER_ID_LEN + 2 + CERT_DER_MAX + 2 + CERT_SIGNATURE_MAX,
    FENCE_REPLY_MAX = 8 + 1 + 1 + 4,
    FENCE_TARGET_MAX = 2 * KS_NODE_MAX, /* the name and the last address of each server */
    FENCE_RECORD_MAX = 4,               /* replaced clusters that are remembered */
};

enum fence_verdict {
    FENCE_ABSENT,      /* no server of the old cluster is at that address */
    FENCE_ACCEPTED,    /* it is fenced */
    FENCE_REJECTED,    /* it cannot authenticate the notice */
    FENCE_UNSUPPORTED, /* something answered that does not know this protocol */
};

struct fence_reply {
    enum fence_verdict verdict;
    bool lacks_quorum; /* for longer than an election takes */
    uint32_t members;  /* of its largest group */
};

struct fence_notice {
    uint8_t old_id[CLUSTER_ID_LEN], new_id[CLUSTER_ID_LEN];
    struct bytes signed_part, cert, signature; /* borrowed */
};

/* One replaced cluster. The row is written by the recovery, never changes, and replicates in snapshots. */
struct fence_record {
    uint64_t since_ms; /* key time */
    uint16_t notice_len;
    uint8_t notice[FENCE_NOTICE_MAX];
    uint8_t target_count;
    struct host_port targets[FENCE_TARGET_MAX]; /* join ports */
    /* After a restore: */
    uint64_t backup_ms; /* key time of the backup; 0 after a recovery */
    uint32_t members;   /* of the backup's largest group */
    uint8_t service_count;
    struct endpoint services[KS_NODE_MAX];               /* where the old servers served members */
    uint16_t permit_len;                                 /* 0: the backup had none */
    uint8_t permit[FENCE_NOTICE_MAX + KEYWRAP_OVERHEAD]; /* wrapped with the data key */
};

bool fence_is_message(struct bytes message);
/* Fills the notice of a record. Without a key it is unsigned. */
err_t fence_notice_make(struct fence_record *out, const uint8_t old_id[CLUSTER_ID_LEN],
                        const uint8_t new_id[CLUSTER_ID_LEN], const struct cert *cert,
                        const struct cert_key *key);
err_t fence_notice_decode(struct fence_notice *out, struct bytes message);
/* True if one of the nodes signed it with its registered certificate. */
bool fence_notice_is_authentic(const struct fence_notice *notice, const struct node_record *nodes,
                               size_t count);
void fence_reply_encode(struct writer *w, const struct fence_reply *reply);
struct fence_reply fence_reply_decode(struct bytes reply);

/* Wraps a permit into a record that has its notice. E_LIMIT, E_CRYPTO. */
err_t fence_permit_seal(struct fence_record *record, const struct wrap_key *key, const struct rng *rng,
                        struct bytes permit);
/* The caller wipes out. */
err_t fence_permit_open(const struct fence_record *record, const struct wrap_key *key,
                        uint8_t out[FENCE_NOTICE_MAX], size_t *out_len);

void fence_record_set_targets(struct fence_record *record, const struct node_record *nodes, size_t count);
/* Ignores a duplicate or a wildcard address. Port 0 is the standard port. */
void fence_record_add_service(struct fence_record *record, const struct addr *addr, uint16_t port);
err_t fence_record_decode(struct fence_record *out, struct bytes row);
/* Index 0 is the most recently replaced cluster. E_NOT_FOUND. */
err_t fence_record_get(struct store_txn *txn, size_t index, struct fence_record *out);
/* Stores it at index 0, and rewraps the permits of the earlier records. Errors stick to the transaction. */
void fence_record_push(struct store_txn *txn, const struct fence_record *record,
                       const struct wrap_key *old_key, const struct wrap_key *new_key, const struct rng *rng);

#endif
