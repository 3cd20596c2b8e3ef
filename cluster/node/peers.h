/* peers.h - the other key servers: who they are, what they said last, and what they are told. */
#ifndef CLUSTER_NODE_PEERS_H
#define CLUSTER_NODE_PEERS_H

#include "cluster/cluster.h"
#include "cluster/link/raft_frame.h"
#include "cluster/link/wall_clocks.h"
#include "cluster/node/timing.h"
#include "cluster/raft/raft_node.h"
#include "cluster/rollback/location.h"
#include "cluster/status/confirmed.h"

struct cluster;

#define PEERS_FILE "peers"

enum peer_message {
    MSG_RAFT = FRAME_USER,
    MSG_FORWARD,
    MSG_HEALTH,
    MSG_KEY_ASK,
    MSG_KEY,
    MSG_LEAD,
    MSG_CERT_ASK,
    MSG_CERT,
    MSG_CERT_DUE,
    MSG_JOIN_ASK,   /* a rolled-back server requests a join token */
    MSG_JOIN_TOKEN, /* the answer: a token, as text */
    MSG_CLOCK,
    MSG_CALLED_BACK, /* The sender has received a callback (location.h). */
    MSG_REMOVAL,     /* removal_request.c */
    MSG_NODE_ASK,    /* introductions.c */
    MSG_NODE_ROW,
};

/* A server that we connect to, and what it said last. */
struct peer {
    uint8_t id[NODE_ID_LEN];
    uint64_t raft_id;
    struct endpoint at;
    char host[HOST_TEXT_MAX]; /* its DNS name, or empty; at.addr is then the last known address, if any */
    bool up;
    uint64_t up_ms;   /* since then */
    uint64_t gone_ms; /* its end of the connection is closed since then; 0: it is not */
    bool stopped;     /* it said so when it went */
    uint64_t lost_ms; /* out of reach since then; 0: it is not */
    bool told_lost;   /* COOP_KS_UNREACH was written */
    uint64_t heard_ms, healthy_ms;
    struct confirmation confirmation;
    struct location location;
    uint64_t answered_ms; /* a Raft message of it came while we led */
    uint64_t applied, commit;
    uint64_t row_index; /* Another server had its row at this index; 0: this server knew it already. */
    bool leads;         /* it says */
    bool rolled_back;   /* so says it: silent under this id */
    bool introduced; /* a sign of life came on this connection: before that its Raft messages do not count */
    struct state_mark mark;
    uint64_t mark_told; /* index of the mark whose difference was told */
    uint32_t level;     /* of its build, told since it is connected and since we lead; 0: unknown */
    uint8_t version[BUILD_VERSION_LEN]; /* of its build; zeros: not told */
    struct wall_clock wall;
    struct rtt_meter meter;
    unsigned sync_ms;                           /* of its disk, as it reports */
    uint32_t snapshot_received, snapshot_total; /* bytes of the snapshot that it is receiving */
    uint64_t last_byte_ms;                      /* on the transport's clock */
};

struct peers {
    struct peer list[KS_NODE_MAX];
    size_t count;
    bool stale; /* the node table changed */
    uint64_t health_ms, key_ask_ms;
    bool told_leads;                    /* in the last sign of life */
    uint64_t old_commit, recent_commit; /* the leader's commit index at the last two samples */
    uint64_t commit_sampled_ms;
};

struct addr cluster_own_address(const struct cluster *c);
/* How the transport dials a node: by name, or by address if the name is empty. */
struct transport_peer cluster_transport_peer(const uint8_t id[NODE_ID_LEN], const char name[HOST_TEXT_MAX],
                                             const struct endpoint *at);
err_t cluster_transport_open(struct cluster *c) MUST_USE; /* certificate, key and authority are on disk */
void cluster_peers_changed(struct cluster *c);            /* the node table has */
/* Connects to an unknown server, at least until this server has applied that index. */
void cluster_peers_introduce(struct cluster *c, const struct node_record *row, uint64_t index);
void cluster_peers_forget_levels(struct cluster *c);
void cluster_peers_tell(struct cluster *c);    /* a sign of life is due now */
void cluster_peers_refresh(struct cluster *c); /* from the node table */
void cluster_peers_leave(struct cluster *c);   /* connects to nobody any more */
void cluster_send_raft(struct cluster *c, const struct raft_node_message *message);
struct transport_peer_stats cluster_leader_link(const struct cluster *c); /* zeros if there is none */
void cluster_leader_watch(struct cluster *c); /* each turn: is a long message arriving from the leader? */
void cluster_peer_tick(struct cluster *c);    /* signs of life, forwards, elections */

/* ---- signs of life: cluster_health.c ---- */
void cluster_health_send(struct cluster *c, const struct peer *only); /* NULL: to all */
void cluster_health_take(struct cluster *c, struct peer *peer, struct bytes body);
void cluster_reach_note(struct cluster *c, struct peer *peer); /* tells it when that changed */
/* Does it lead, and know what is committed and what time it is? */
bool cluster_leads_and_knows(const struct cluster *c);
uint64_t cluster_leader_commit(const struct cluster *c); /* as last heard */

struct peer *cluster_peer(struct cluster *c, const uint8_t id[NODE_ID_LEN]);
const struct peer *cluster_peer_by_raft(const struct cluster *c, uint64_t raft_id);
bool cluster_peer_fresh(const struct cluster *c, const struct peer *peer);
/* Applied here: events, peers. */
void cluster_note_applied(struct cluster *c, const struct command *command, const struct apply_result *result,
                          const struct cluster_record *before);
err_t cluster_peers_file_read(struct cluster *c) MUST_USE;
err_t cluster_peers_file_write(const char *dir, const struct disk *disk, const struct transport_peer *members,
                               size_t count) MUST_USE;

#endif
