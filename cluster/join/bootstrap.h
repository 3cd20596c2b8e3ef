/* bootstrap.h - symmetric bootstrap: servers with one peer list and one secret form exactly one cluster.
 * No I/O: the caller carries the messages and stores the pledge.
 *
 * Every server without a cluster queries every listed peer, in rounds. The first entry of the sorted list is
 * the initiator. Once a round finds every peer empty, the initiator asks each for a pledge. Once every peer
 * has pledged, it creates a cluster that reserves their node IDs, and they join it.
 *
 * B1 The initiator needs a pledge from every peer. A peer that does not reply may hold a cluster.
 * B2 A cluster member never pledges.
 * B3 A pledge is on disk before it is sent, and binds the data directory to one initiator's node ID for good.
 * B4 The cluster admits only the reserved node IDs. Each is the hash of a public key, so the secret alone
 *    admits no server. */
#ifndef CLUSTER_JOIN_BOOTSTRAP_H
#define CLUSTER_JOIN_BOOTSTRAP_H

#include "base/host.h"
#include "cluster/join/join.h"

enum {
    BOOTSTRAP_PEER_MIN = 2,
    BOOTSTRAP_PEER_MAX = 7,    /* the most voters that a cluster can have */
    BOOTSTRAP_SECRET_MIN = 32, /* characters; a captured message allows offline guessing */
    BOOTSTRAP_NONCE_LEN = 16,
    BOOTSTRAP_DIGEST_LEN = 32,
    BOOTSTRAP_MESSAGE_LEN = 168,
    BOOTSTRAP_INITIATOR = 0, /* index in the list */
};

struct bootstrap_list {
    struct host_port peers[BOOTSTRAP_PEER_MAX]; /* cluster ports, sorted by host_port_compare */
    size_t count;                               /* 0: no symmetric bootstrap */
    size_t self;
};

/* ---- messages ---- */

/* Wire values. */
enum bootstrap_kind {
    BOOTSTRAP_QUERY = 1, /* request; subject is the node that is asked to pledge, or zeros */
    BOOTSTRAP_EMPTY,     /* reply; subject is the initiator that the sender has pledged to, or zeros */
    BOOTSTRAP_MEMBER,    /* reply; subject is the requester if the cluster has reserved its ID, or zeros */
};

struct bootstrap_message {
    enum bootstrap_kind kind;
    uint8_t index; /* the sender's position in its list */
    uint8_t nonce[BOOTSTRAP_NONCE_LEN];
    uint8_t list_digest[BOOTSTRAP_DIGEST_LEN];
    uint8_t sender[NODE_ID_LEN];
    uint8_t subject[NODE_ID_LEN];
    uint8_t cluster_id[CLUSTER_ID_LEN]; /* this and the next: BOOTSTRAP_MEMBER with a subject */
    uint8_t ca_fingerprint[CERT_FINGERPRINT_LEN];
};

bool bootstrap_is_message(struct bytes encoded);
/* With a NULL or empty secret the message is not authenticated. */
err_t bootstrap_message_encode(const struct bootstrap_message *message, const struct secret *secret,
                               uint8_t out[BOOTSTRAP_MESSAGE_LEN]);
/* E_AUTH: well-formed and decoded, but not authenticated by this secret. Other errors: malformed. */
err_t bootstrap_message_decode(struct bootstrap_message *out, const struct secret *secret,
                               struct bytes encoded);
/* The token that authenticates the join exchange of reserved nodes. It is never stored in the cluster. */
err_t bootstrap_token(struct join_token *out, const struct secret *secret,
                      const uint8_t cluster_id[CLUSTER_ID_LEN],
                      const uint8_t ca_fingerprint[CERT_FINGERPRINT_LEN]);

/* ---- a server without a cluster ---- */

/* The outcome of one query. Later values are more useful to an operator. */
enum bootstrap_status {
    PEER_PLEDGED, /* to this server */
    PEER_EMPTY,
    PEER_UNREACHABLE,
    PEER_UNRESOLVED,
    PEER_BAD_REPLY,
    PEER_WRONG_SERVER, /* another entry of the list replied, or a copy of its data directory */
    PEER_STALE_PLEDGE, /* to an initiator that has since lost its data directory */
    PEER_OTHER_LIST,
    PEER_OTHER_SECRET,
    PEER_MEMBER,
    PEER_ADMITS, /* a member of the cluster that has reserved this server's ID */
};

struct bootstrap_peer {
    enum bootstrap_status status;
    struct bootstrap_message reply; /* the latest authenticated one */
};

/* The caller fills in the first group of fields, zeroes the rest and calls bootstrap_init. */
struct bootstrap {
    struct bootstrap_list list;
    struct secret secret;
    uint8_t id[NODE_ID_LEN];
    uint8_t pledge[NODE_ID_LEN]; /* as stored; zeros: none */
    err_t (*store_pledge)(void *context, const uint8_t initiator[NODE_ID_LEN]);
    void *context;

    uint8_t list_digest[BOOTSTRAP_DIGEST_LEN];
    uint8_t nonce[BOOTSTRAP_NONCE_LEN];
    bool asks_for_pledges;
    struct bootstrap_peer peers[BOOTSTRAP_PEER_MAX];
};

enum bootstrap_action {
    BOOTSTRAP_WAIT,   /* start another round after a pause */
    BOOTSTRAP_REPEAT, /* start another round now */
    BOOTSTRAP_CREATE, /* create the cluster and reserve peers[i].reply.sender for every other entry */
    BOOTSTRAP_JOIN,   /* join through the peer whose status is PEER_ADMITS */
};

err_t bootstrap_init(struct bootstrap *b);
void bootstrap_close(struct bootstrap *b);
/* A server that has pledged must not join another cluster with an operator's token (B3). */
bool bootstrap_has_pledged(const struct bootstrap *b);

/* Every other peer is PEER_UNREACHABLE until its reply arrives. */
err_t bootstrap_round_begin(struct bootstrap *b, const struct rng *rng);
err_t bootstrap_query(const struct bootstrap *b, size_t peer, uint8_t out[BOOTSTRAP_MESSAGE_LEN]);
void bootstrap_receive(struct bootstrap *b, size_t peer, struct bytes reply);
void bootstrap_unresolved(struct bootstrap *b, size_t peer);
/* Sets *peer to the entry with the highest status: the one to join through, or the main obstacle. */
enum bootstrap_action bootstrap_round_end(struct bootstrap *b, size_t *peer);
/* Replies to a peer's query, and pledges if it asks for that. On error there is no reply. */
err_t bootstrap_reply(struct bootstrap *b, struct bytes query, uint8_t out[BOOTSTRAP_MESSAGE_LEN]);

/* ---- a cluster member ---- */

struct bootstrap_member {
    const struct secret *secret;
    uint8_t cluster_id[CLUSTER_ID_LEN];
    uint8_t ca_fingerprint[CERT_FINGERPRINT_LEN];
    bool (*is_reserved)(void *context, const uint8_t id[NODE_ID_LEN]);
    void *context;
};

err_t bootstrap_member_reply(const struct bootstrap_member *member, struct bytes query,
                             uint8_t out[BOOTSTRAP_MESSAGE_LEN]);

#endif
