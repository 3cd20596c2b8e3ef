/* membership.h - changes to the set of servers (docs/design/decisions/0056-membership-changes.md).
 *
 * 1. Every voter has a row in the node table, and therefore stays connected. A server gets its row before it
 *    enters Raft's configuration, and loses its row only after a committed configuration has dropped it.
 * 2. Only the leader changes the membership, one server at a time.
 * 3. Each change starts with a probe: an empty log entry, which must be committed and which a majority of the
 *    resulting voters must store. Heartbeats would prove only that those voters were alive a while ago. */
#ifndef CLUSTER_NODE_MEMBERSHIP_H
#define CLUSTER_NODE_MEMBERSHIP_H

#include "cluster/node/peers.h"

enum {
    REMOVAL_REQUEST_MAX = KS_NODE_MAX,   /* open requests of one server */
    REMOVAL_QUEUE_MAX = 2 * KS_NODE_MAX, /* requests that wait on the leader */
};

/* ---- The leader: membership.c ---- */

enum removal_source {
    REMOVAL_BY_LEADER,    /* The server has rejoined under a new node ID. */
    REMOVAL_BY_REQUEST,   /* removal_request.c */
    REMOVAL_BY_FORWARDING /* The requester forwarded CMD_NODE_REMOVE, as builds below MEMBERSHIP_LEVEL do. */
};

struct removal {
    uint8_t id[NODE_ID_LEN];
    enum removal_source source;
    uint8_t requester[NODE_ID_LEN];
    uint64_t number; /* of the request or the forwarded command */
};

struct probe {
    uint64_t index; /* 0: there is none */
    uint64_t raft_id;
    enum raft_member role; /* that the server is to have */
    uint64_t deadline_ms;
};

/* None of this outlives the term. The next leader adds a server again if it was dropped but still has a row. */
struct membership {
    uint64_t term;
    struct probe probe;
    struct removal queue[REMOVAL_QUEUE_MAX]; /* The first one is in progress. */
    size_t count;
    bool removing_row; /* CMD_NODE_REMOVE of the first one is in flight. */
};

/* Takes the next step, if any. Requires a leader that has applied all entries of earlier terms. */
void membership_step(struct cluster *c);
/* A request is dropped if the queue is full, and then times out. */
void membership_enqueue(struct cluster *c, const struct removal *removal);
/* Returns true if the leader must not append this forwarded command itself. */
bool membership_intercept(struct cluster *c, const uint8_t from[NODE_ID_LEN], uint64_t request,
                          const struct command *command);
/* E_NOT_FOUND; E_STATE: the server is the primary or the leader. */
err_t membership_check_removal(const struct cluster *c, const uint8_t id[NODE_ID_LEN]) MUST_USE;
/* Judging by heartbeats, would a majority of the voters be alive if that server had this role? */
bool membership_keeps_quorum(const struct cluster *c, uint64_t raft_id, enum raft_member role);
unsigned membership_probe_ms(const struct cluster *c); /* how long the voters have to answer a probe */

/* ---- The requester: removal_request.c ---- */

struct removal_request {
    struct cluster *cluster; /* NULL: unused */
    uint8_t id[NODE_ID_LEN];
    uint64_t number, term; /* of the last transmission */
    uint64_t deadline_ms;
    uint64_t next_ask_ms; /* when an older leader is next asked to hand over */
    bool forwarded;       /* to an older leader; cluster_forward.c reports the outcome */
    bool dropped;         /* This server is the one to remove, and a peer has applied that. */
    cluster_done_fn done;
    void *context;
};

struct removal_requests {
    struct removal_request list[REMOVAL_REQUEST_MAX];
    uint64_t number;
};

void removal_requests_step(struct cluster *c); /* each turn */
void removal_requests_on_dropped(struct cluster *c);
void removal_requests_drop(struct cluster *c, err_t err);
/* Tells the requester, which may be this server, why the leader refuses. Success shows in the node table. */
void removal_request_refuse(struct cluster *c, const struct removal *removal, err_t err);
void removal_request_on_message(struct cluster *c, const struct peer *from, struct bytes body);

/* ---- A server that has missed a join: introductions.c ---- */

void introductions_tick(struct cluster *c, uint64_t now_ms);
void introductions_on_request(struct cluster *c, const struct peer *from);
void introductions_on_row(struct cluster *c, struct bytes body);

#endif
