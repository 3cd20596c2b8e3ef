/* rollback.h - protects Raft and the keys from a data directory that was rolled back or cloned, as happens
 * when a virtual machine is reverted or copied (docs/design/decisions/0022 and 0023).
 *
 *   promises.c  In a cluster, peers detect a rollback, and the server retires its node ID.
 *   rejoin.c    That server obtains a join token and returns under a new ID.
 *   clone.c     Of two servers with one ID, only the original takes part in Raft.
 *   location.c  Peers count a server only at its committed address.
 *   history.c   A single server has no peers, so it compares its log with a mark (log_mark.c).
 *
 * A promise is what Raft requires a server never to forget: its term, its vote and the last entry that it
 * acknowledged. Peers record each other's promises, and a disk that lacks one was rolled back. The mark is a
 * file outside the data directory that holds the last log position on which a reply depended. */
#ifndef CLUSTER_ROLLBACK_ROLLBACK_H
#define CLUSTER_ROLLBACK_ROLLBACK_H

#include "cluster/cluster.h"
#include "cluster/link/raft_transport.h"
#include "cluster/node/cluster_clock.h"
#include "cluster/raft/first_word.h"
#include "cluster/raft/promise.h"

struct peer;

#define ROLLED_BACK_FILE "went-back"
enum { PROMISES_MAX = 2 * KS_NODE_MAX }; /* includes servers that have left */

struct peer_promise {
    uint8_t id[NODE_ID_LEN];
    struct promise promise;
    bool rolled_back; /* as reported by that peer */
};

struct promises {
    struct peer_promise list[PROMISES_MAX]; /* the most recently heard peer is last */
    size_t count;
    bool changed;
    uint64_t saved_ms;
    struct first_word first_heartbeats; /* A restarted server waits for these before it votes. */
};

void promises_open(struct cluster *c);
void promises_tick(struct cluster *c, uint64_t now_ms);
void promises_save(struct cluster *c);
/* Call this before counting the vote or acknowledgement that carries the promise. */
void promises_record(struct cluster *c, const uint8_t id[NODE_ID_LEN], const struct promise *promise);
/* Returns zeros for an unknown peer. */
struct peer_promise promises_of(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
/* A heartbeat carries the peer's own promise, and what the peer recorded of this server's. */
void promises_on_heartbeat(struct cluster *c, const struct peer *peer, const struct promise *theirs,
                           const struct promise *ours);
void promises_update_vote(struct cluster *c); /* decides whether this server abstains from elections */
bool promises_most_rolled_back(const struct cluster *c); /* Most voters were rolled back. */

struct rejoin {
    char token[JOIN_TOKEN_TEXT_MAX]; /* that the leader is about to send */
    uint64_t next_request_ms;
    bool restart_due;
    bool has_old_data; /* The data of the retired ID has been set aside, and is not deleted yet. */
    uint8_t issued_to[NODE_ID_LEN]; /* the leader's latest token */
    uint64_t issued_ms;
    bool issuing;
};

err_t rejoin_open(struct cluster *c) MUST_USE; /* before anything else reads the data directory */
void rejoin_tick(struct cluster *c, uint64_t now_ms);
void rejoin_on_request(struct cluster *c, const struct peer *peer);
void rejoin_on_token(struct cluster *c, const struct peer *peer, struct bytes body);

struct clone_guard {
    struct endpoint endpoint; /* as last committed; port 0 if unknown */
    char name[HOST_TEXT_MAX]; /* the committed DNS name, or empty */
    bool name_is_local;       /* the name led to this server when it last had a leader */
    uint64_t rejected_ms;     /* when CONDITION_CLONED was set */
    uint8_t rejected_by[NODE_ID_LEN];
    bool confirmed; /* this process is the clone, and no longer connects to any peer */
};

void clone_open(struct cluster *c);
void clone_save_address(struct cluster *c); /* if the committed address or name has changed */
/* Gives a recovered directory the last address of the old one, so that it too can start without DNS. */
err_t clone_copy_address(const struct disk *disk, const char *from_dir, const char *to_dir) MUST_USE;
bool clone_has_moved(const struct cluster *c); /* to an address that is not committed yet */
void clone_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason);
void clone_on_accepted(struct cluster *c, const struct peer *peer);

struct log_position {
    uint64_t term, index; /* term 0: none */
};

struct log_mark;
/* Opens or creates DIR/quorate-ID.mark. *marked is the position that this server stored during this boot.
 * E_PERMISSION: another user owns the file. E_STATE: the boot ID is unknown (zeros). E_FULL, E_IO. */
err_t log_mark_open(struct log_mark **out, const char *dir, const uint8_t node_id[NODE_ID_LEN],
                    const uint8_t boot[CLOCK_BOOT_LEN], struct log_position *marked) MUST_USE;
void log_mark_set(struct log_mark *mark, struct log_position position);
void log_mark_close(struct log_mark *mark); /* accepts NULL, and keeps the file */
bool log_position_is_before(struct log_position a, struct log_position b);

struct history {
    struct log_mark *mark;               /* NULL if the file could not be opened or is not configured */
    struct log_position marked, found;   /* at startup: the mark, and the end of the log */
    struct cmd_rollback_suspected doubt; /* the command to commit if the log may be incomplete */
    bool proposed;
    bool settled;     /* the log was complete, or ROLLBACK_SUSPECTED has been applied */
    bool rolled_back; /* The mark was ahead of the log, so the rollback is certain. */
};

err_t history_open(struct cluster *c) MUST_USE; /* once the log, the state and the clock are loaded */
bool history_propose(struct cluster *c);        /* on the leader; true if a command was queued */
void history_on_applied(struct cluster *c);
void history_mark(struct cluster *c, uint64_t index); /* before any reply that depends on that entry */
bool history_is_settled(const struct cluster *c);     /* The server is not ready until this is true. */

#endif
