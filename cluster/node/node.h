/* node.h - one key server of the cluster: its parts, each with a header of its own, and what they ask each other for. */
#ifndef CLUSTER_NODE_NODE_H
#define CLUSTER_NODE_NODE_H

#include "cluster/join_port.h"
#include "cluster/node/authority.h"
#include "cluster/node/files.h"
#include "cluster/node/forwards.h"
#include "cluster/node/lead.h"
#include "cluster/node/marks.h"
#include "cluster/node/membership.h"
#include "cluster/node/own_cert.h"
#include "cluster/node/peers.h"
#include "cluster/node/proposals.h"
#include "cluster/node/term.h"
#include "cluster/node/timekeeper.h"
#include "cluster/node/unrecorded.h"
#include "cluster/node/writer.h"
#include "cluster/rollback/rollback.h"

enum {
    BATCH_VERSION = 2, /* 1: without origin before each command */
    ORIGIN_LEN = 1 + NODE_ID_LEN + 8,
    HEALTH_MS = 150,        /* between two signs of life */
    FORWARD_AGAIN_MS = 400, /* until a command is sent to the leader again */
    KEY_ASK_MS = 500,
    CLOCK_MARK_GAP_MS = 10000, /* between two marks of the clock on disk */
    CLOCK_ALIVE_MS =
        60000, /* so often does a lone server write one in any case: a reboot took at most that much longer */
    BATCH_HEAD = 8,          /* version u8, 0 u8, commands u16, octets of them u32 */
    SNAPSHOT_TRAILING = 256, /* entries kept behind a snapshot, for peers that are a little late */
    SHOWN_LEN = 8,           /* bytes of an ID or hash in a log message */
    APPLY_MAX = 512,         /* entries applied in one store transaction */
};
/* Entries in memory weigh so much: a snapshot is due whatever their number. */
static const uint64_t snapshot_log_octets = (uint64_t)64 << 20;

/* The port where newcomers ask. */
struct door {
    struct cluster_join *port;
    bool stopped;
    uint64_t refused, told_ms;
};

struct levels {
    const struct level_build *build;
    uint32_t heard;   /* the cluster's, above this build's; 0: not */
    uint32_t refused; /* that the command asks for that was refused last; 0: none was */
};

struct cluster {
    struct cluster_options options;
    const struct disk *disk;
    char data_dir[DISK_PATH_MAX];
    char node_key_file[DISK_PATH_MAX], mark_dir[DISK_PATH_MAX]; /* options points to these copies */
    char wal_dir[DISK_PATH_MAX];
    char store_dir[DISK_PATH_MAX];
    uint8_t node_id[NODE_ID_LEN];
    uint64_t raft_id;
    struct wrap_key *wrap; /* in a page of its own, locked */
    struct store *store;
    struct ks_state state;
    struct raft_node *node;
    struct wal *wal;
    struct wal_meta meta;
    struct snapshot_meta snapshot; /* at open; index 0: none */
    struct cluster_loop *loop;

    uint64_t applied_index;
    uint64_t ready_index; /* what must be applied before this leader serves */
    bool started;
    condition_set conditions; /* written only through cluster/status/cluster_conditions.c */
    const char *failure;      /* the reason given to cluster_fatal */
    bool was_ready;           /* at any time since startup */
    bool rebuilt; /* the store was rebuilt at startup, so the state may be older than it was before */
    bool dead;    /* after on_fatal */
    bool stopping;
    bool maintenance_pending; /* a command from maintenance.c is in flight */
    const char *role;

    bool joined;            /* began by a join token, not as the first */
    bool open_error_logged; /* for options.error_logged */
    bool have_key;          /* the data key is here */
    struct raft_transport *transport;
    bool transport_stopped;
    uint64_t armed_ms;
    bool self_proposed;

    struct cluster_time time;
    struct confirmed confirmed;
    struct proposals proposals;
    struct disk_writer writer;
    struct file_queue files;
    struct term_gate term;
    struct peers peers;
    struct peer_verdicts verdicts;
    struct forwards forwards;
    struct lead lead;
    struct membership membership;
    struct removal_requests removals;
    uint64_t introductions_due_ms;
    struct marks marks;
    struct own_cert cert;
    struct authority_state authority;
    struct door door;
    uint64_t removed_ms; /* when this server learned that it was removed */
    struct promises promises;
    struct rejoin rejoin;
    struct clone_guard clone;
    struct history history;
    struct levels levels;
    struct unrecorded unrecorded;

    void (*stopped)(void *context);
    void *stopped_context;
};

static inline uint64_t cluster_mono_ms(const struct cluster *c)
{
    return clock_mono_ms(c->options.clock);
}
/* Ends service for good: event, callbacks, proposals dropped. Only the first one counts. */
void cluster_fatal(struct cluster *c, err_t err, const char *reason);
void cluster_cancel_requests(struct cluster *c); /* proposals, forwarded commands and handovers */
/* What raft_node asked for. What follows from it (log writes, applies, readiness) begins at the end of the turn: cluster.c. */
void cluster_take(struct cluster *c, const struct raft_node_update *update);
void cluster_role_note(struct cluster *c); /* the first one, and each one that differs */
void cluster_apply(struct cluster *c);
/* Directories, keys, store, log: everything up to raft_node_start. */
err_t cluster_recover(struct cluster *c) MUST_USE;

/* ---- reading a stopped server's data: cluster/recovery ---- */
/* The result has no event loop and cannot be started. E_NO_CLUSTER: the directory has no log. */
err_t cluster_open_offline(struct cluster **out, const struct cluster_options *options) MUST_USE;
err_t cluster_read_data(struct cluster *c) MUST_USE;
err_t cluster_replay_log(struct cluster *c, struct store_txn *txn) MUST_USE; /* committed or not */
err_t cluster_dump(struct store_txn *txn, uint8_t **out,
                   size_t *out_len) MUST_USE; /* free *out in any case */
struct backup_head cluster_backup_head(const struct cluster *c);

/* ---- peers ---- */
static inline bool cluster_has_peers(const struct cluster *c)
{
    return c->options.listen.addr.family != 0;
}
bool cluster_has_certificate(const struct cluster *c);
err_t cluster_load_state(struct cluster *c) MUST_USE;

void cluster_time_stop(struct cluster *c); /* the last mark */

void cluster_maintain(struct cluster *c);
bool cluster_is_self(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
bool cluster_has_primary(const struct cluster *c); /* false in a new or restored cluster */

/* ---- readiness: cluster/status/cluster_conditions.c ---- */
#define CLUSTER_IS(c, name) (((c)->conditions & CONDITION_BIT(name)) != 0)
#define RAFT_SUSPENDED (CONDITION_BIT(ROLLED_BACK) | CONDITION_BIT(CLONED))
#define EXCLUDED (CONDITION_BIT(FENCED) | CONDITION_BIT(REMOVED) | RAFT_SUSPENDED | CONDITION_BIT(DIVERGED))
#define MUST_REJOIN (CONDITION_BIT(ROLLED_BACK) | CONDITION_BIT(REMOVED))
/* Sets or clears conditions. If that ends readiness, on_ready runs before this returns. */
void cluster_conditions_set(struct cluster *c, condition_set conditions, bool hold);
void cluster_conditions_update(struct cluster *c); /* after each event */
bool cluster_in_contact(const struct cluster *c);  /* is the leader, or has heard from it recently */

/* ---- removed from the cluster: cluster_removed.c ---- */
extern const char cluster_removed_file[]; /* in the data directory while it is so */
void cluster_removed_open(struct cluster *c);
void cluster_removed_note(struct cluster *c, const char *by); /* it is; by: who says so */
/* That peer would not have us, or ended the connection, and says why. */
void cluster_removed_hear(struct cluster *c, const struct peer *peer, enum transport_reason reason);
bool cluster_removed_still(struct cluster *c); /* there is a leader: is it still so? */
void cluster_fence_request(struct cluster *c, struct bytes request, cluster_join_fn answer, void *context);
/* Marks a stopped server's directory as fenced. Blocking. */
err_t cluster_fence_directory(const struct disk *disk, const char *dir,
                              const uint8_t successor[CLUSTER_ID_LEN]) MUST_USE;

/* ---- levels: cluster_level.c ---- */
/* A sign of life: the level of that server's build, and of the cluster as far as it has applied. */
void cluster_level_hear(struct cluster *c, struct peer *peer, uint32_t level, uint32_t cluster_level);
/* Every proposal passes here. E_UNSUPPORTED: command_encode would refuse it at the cluster's level. */
err_t cluster_level_gate(struct cluster *c, const struct command *command) MUST_USE;
bool cluster_level_raise(struct cluster *c);          /* the leader's part. true: a command is on its way */
void cluster_level_tell_old(const struct cluster *c); /* the event of E_OLD_BUILD */

/* ---- members ---- */
err_t cluster_make_own_certificate(struct cluster *c) MUST_USE;
/* One request; answered once, at the earliest before this returns. */
void cluster_join_request(struct cluster *c, struct bytes request, const char *remote, cluster_join_fn answer,
                          void *context);

/* The same for a member that enrols: cluster_enrol.c. */
void cluster_enrol_request(struct cluster *c, struct bytes request, const char *remote,
                           cluster_join_fn answer, void *context);
/* A request was refused: counted, and told once in a while, as a stranger does not fill the log. */
bool cluster_tell_refusal(struct cluster *c);

/* ---- symmetric bootstrap: cluster_bootstrap.c ---- */
/* Proposes the rows of the servers that pledged, if any. On true the caller proposes the first node's own row
 * in the same turn; on false it tries again later. */
bool cluster_bootstrap_reserve(struct cluster *c);
void cluster_bootstrap_query(struct cluster *c, struct bytes query, cluster_join_fn answer, void *context);
/* Authenticates the join request of a reserved node; out then authenticates the answer. E_AUTH. */
err_t cluster_bootstrap_admit(struct cluster *c, const struct join_request *request,
                              struct join_record *out) MUST_USE;

/* ---- the port for join requests: cluster_join_loop_uv.c ---- */
err_t cluster_join_open(struct cluster_join **out, struct cluster *c, struct uv_loop_s *loop,
                        const struct endpoint *at) MUST_USE;

#endif
