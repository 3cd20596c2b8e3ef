/* peers.h - the peer table: the other key servers, and what each has last reported.
 *
 * services/peer_list.c decides which servers are in the table. driver/connections.c and driver/heartbeat.c
 * record their state. A pointer into the table is valid only until the table is next refreshed. */
#ifndef CLUSTER_NODE_PEERS_H
#define CLUSTER_NODE_PEERS_H

#include "cluster/cluster_status.h"
#include "cluster/link/wall_clocks.h"
#include "cluster/node/timing.h"

/* The values are part of the wire format. driver/connections.c passes each message to its component. */
enum peer_message {
    MSG_RAFT = FRAME_USER,
    MSG_FORWARD, /* a follower's command, for the leader */
    MSG_HEARTBEAT,
    MSG_KEY_REQUEST, /* A new server requests the data key. */
    MSG_KEY,
    MSG_LEAD,         /* a leadership transfer */
    MSG_CERT_REQUEST, /* a certificate signing request, for the leader */
    MSG_CERT,
    MSG_CERT_DUE,     /* The receiver is to renew its certificate. */
    MSG_JOIN_REQUEST, /* A rolled-back server requests a join token. */
    MSG_JOIN_TOKEN,
    MSG_CLOCK,        /* the sender's wall clock */
    MSG_CALLED_BACK,  /* The sender has received a callback (location.h). */
    MSG_REMOVAL,      /* a request to remove a server, or its refusal */
    MSG_NODE_REQUEST, /* A server without a leader requests the node table. */
    MSG_NODE_ROW,
    MSG_REPORT_TIMES, /* Members have repeated their status reports (services/recent_reports.h). */
};

/* What the peer's last heartbeat proves about the quorum (services/confirmed.h). */
struct confirmation {
    uint64_t sent_ms;  /* The heartbeat was sent no earlier than this, on this server's clock. */
    uint64_t term;     /* the sender's Raft term; 0 if it reported 0 or is a suspect (location.h) */
    bool lacks_quorum; /* The sender leads, but has not heard from a majority recently. */
};

/* The address verification of the current connection (location.h). */
struct location {
    bool unverified, logged;
    uint64_t unverified_since_ms;
    struct transport_peer called; /* the host that this server calls back */
    uint64_t next_call_ms;
    /* The peer reports the following. */
    bool has_checked;            /* It has heard this server, so self_unverified_ms is meaningful. */
    bool answered;               /* It has received the callback. */
    bool moving;                 /* It is configured with an address that is not committed yet. */
    bool cannot_lead;            /* It could not win an election. */
    uint64_t self_unverified_ms; /* It has been unable to verify this server since then. */
};

struct peer {
    uint8_t id[NODE_ID_LEN];
    uint64_t raft_id;
    struct endpoint endpoint; /* If the peer has a DNS name, this holds its last known address, if any. */
    char host[HOST_TEXT_MAX]; /* that name, or empty */
    uint64_t row_index;       /* the log index in the MSG_NODE_ROW that added this peer, or 0 */

    bool connected;
    bool has_heartbeat; /* on this connection; until then, its other messages are ignored */
    bool too_old;       /* Its last heartbeat was that of a build below SERVICE_LEVEL, and was ignored. */
    bool stopped;       /* It ended its last connection with an orderly shutdown. */
    uint64_t connected_ms;
    uint64_t closed_ms;      /* when it closed the connection; 0 once it has reconnected */
    uint64_t unreachable_ms; /* since when peers_is_alive has been false */
    bool unreachable_logged;
    uint64_t answered_ms;  /* its last Raft message while this server was the leader */
    uint64_t last_byte_ms; /* when part of a long message last arrived, on the transport's clock */
    struct location location;
    struct wall_clock wall;

    /* These come from its heartbeats. */
    uint64_t heard_ms;   /* when the last one arrived */
    uint64_t healthy_ms; /* the last one in which it was fit to be the primary */
    uint64_t applied_index, commit_index;
    bool leads;       /* It is an established leader (node.h). */
    bool intact;      /* It cannot have forgotten a log entry (rollback/history.h). */
    bool rolled_back; /* It has retired this node ID. */
    uint32_t level;   /* its highest cluster level; reset by a reconnection or this server's election */
    uint8_t version[BUILD_VERSION_LEN];         /* zeros if unknown */
    unsigned sync_ms;                           /* its disk latency */
    uint32_t snapshot_received, snapshot_total; /* bytes of the snapshot that it is receiving */
    struct confirmation confirmation;
    struct rtt_meter meter;
    struct state_mark mark;
    uint64_t mismatch_index; /* the last mark.index at which a different state hash was logged */
};

struct peers {
    struct peer list[KS_NODE_MAX];
    size_t count;
    bool stale; /* The list must be refreshed from the node table. */
};

/* These three return NULL for this server and for an unknown one. */
struct peer *peers_find(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
const struct peer *peers_find_by_raft_id(const struct cluster *c, uint64_t raft_id);
const struct peer *peers_leader(const struct cluster *c);

bool peers_is_alive(const struct cluster *c, const struct peer *peer);  /* connected, and heard recently */
bool peers_has_live_leader(const struct cluster *c);                    /* which may be this server */
uint64_t peers_leader_commit(const struct cluster *c);                  /* as last reported */
struct transport_peer_stats peers_leader_link(const struct cluster *c); /* zeros if there is none */
/* Returns how the transport dials a server: by name, or by address if the name is empty. */
struct transport_peer peers_dial_target(const uint8_t id[NODE_ID_LEN], const char name[HOST_TEXT_MAX],
                                        const struct endpoint *at);

/* Ignores errors, so the caller's protocol must tolerate a lost message. */
void peers_send(struct cluster *c, const uint8_t id[NODE_ID_LEN], enum peer_message kind, struct bytes body);
void peers_request_heartbeat(struct cluster *c); /* makes this server's next heartbeat due now */
void peers_mark_stale(struct cluster *c);        /* requests a refresh from the node table */
void peers_forget_levels(struct cluster *c);     /* sets each peer's level to 0 until its next heartbeat */

#endif
