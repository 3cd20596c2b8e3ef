/* promises.h - Raft is safe only while no server forgets a term, a vote or an acknowledged entry, and a
 * rollback loses all three. Each heartbeat therefore carries these promises: the sender's own, and those that
 * it recorded for the receiver. A server that learns of a promise missing from its disk permanently stops
 * taking part under its node ID, which Raft treats like a crash. */
#ifndef CLUSTER_ROLLBACK_PROMISES_H
#define CLUSTER_ROLLBACK_PROMISES_H

#include "cluster/node/peers.h"
#include "cluster/raft/first_word.h"
#include "cluster/raft/promise.h"

#define ROLLED_BACK_FILE "went-back" /* exists in the data directory once a rollback was detected */

enum { PROMISES_MAX = 2 * KS_NODE_MAX }; /* includes servers that have left */

struct peer_promise {
    uint8_t id[NODE_ID_LEN];
    struct promise promise;
    bool rolled_back; /* as reported by that peer */
};

struct promises {
    struct peer_promise list[PROMISES_MAX]; /* the most recently heard peer is last */
    size_t count;
    bool changed; /* since the list was last saved */
    uint64_t saved_ms;
    struct first_word first_heartbeats; /* A restarted server waits for these before it votes. */
};

void promises_open(struct cluster *c);  /* loads the saved list */
void promises_start(struct cluster *c); /* starts the wait for first_heartbeats */
void promises_save(struct cluster *c);
void promises_tick(struct cluster *c, uint64_t now_ms);
/* Returns zeros for an unknown peer. */
struct peer_promise promises_of(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
/* Call this before counting the vote or acknowledgement that carries the promise. */
void promises_record(struct cluster *c, const uint8_t id[NODE_ID_LEN], const struct promise *promise);
void promises_update_vote(struct cluster *c); /* decides whether this server abstains from elections */
void promises_retire(struct cluster *c);      /* permanently stops taking part under this node ID */
/* A heartbeat carries the peer's own promise, and what the peer recorded of this server's. */
void promises_on_heartbeat(struct cluster *c, const struct peer *peer, const struct promise *theirs,
                           const struct promise *ours);

#endif
