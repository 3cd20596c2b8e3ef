/* cluster.h - the replicated state machine as the server sees it: propose, commit, apply; snapshots and restart inside.
 * Embeds raft_node (libraft's raft_step, pure), the write-ahead log, the store and ks_state. Runs on the loop thread; disk work
 * goes through a thread pool (cluster_loop_uv.c), so the loop never waits for a sync.
 *
 * Nothing that a proposal asks for is visible before its entry is on a quorum's disks and applied: then the proposer's callback
 * runs. Proposals of one loop turn become one entry. */
#ifndef CLUSTER_CLUSTER_H
#define CLUSTER_CLUSTER_H

#include "base/clock.h"
#include "base/rng.h"
#include "cluster/certs/certs.h"
#include "cluster/join/join.h"
#include "cluster/state/ks_state.h"
#include "cluster/status/peer_verdicts.h"

enum {
    PROPOSAL_MAX = 4 * BATCH_MAX, /* waiting or in flight; E_FULL beyond: the caller pushes back */
    SNAPSHOT_ENTRIES = 8192,      /* entries between snapshots */
    FORWARD_MAX = 512,            /* commands that wait for the leader's answer; E_FULL beyond */
    FORWARD_LIMIT_MS = 5000,      /* then E_NO_QUORUM */
    CLUSTER_PRIORITY = 100,
    CLUSTER_ELECTION_MS = 300,
    JOIN_TOKEN_MINUTES = 60,
    ENROL_TOKEN_MINUTES = 24 * 60, /* a branch is not set up within the hour */
    HANDOVER_LIMIT_MS = 5000, /* of cluster_transfer; then E_TIMEOUT */
    LEAD_HOLD_MS = 600000,    /* leadership that an operator moved does not follow the primary for that long */
    STATE_MARK_MS = 60000,    /* between two comparisons of state hashes */
    DISK_SLOW_MS = 2000,      /* a write to the log that takes longer: this server gives its roles away */
};

struct uv_loop_s;
struct disk;
struct cluster;

struct cluster_options {
    const char *data_dir;      /* made with mode 0700 if absent; holds wal/, store/, node.id, data.key */
    /* Exists, is not in the data directory, and stays while the machine runs: there a lone server notes how far its log got, and doubts what it
     * gave out last where the note is missing. NULL: it notes nothing and doubts nothing. */
    const char *mark_dir;
    const char *node_key_file; /* 32 octets as 64 hex digits, mode 0600 or stricter; made if absent */
    const struct clock *clock;
    const struct rng *rng;
    struct uv_loop_s *loop;
    uint64_t snapshot_entries; /* 0: SNAPSHOT_ENTRIES */
    uint64_t wal_segment_len;  /* octets, 0: default */
    const struct disk *disk;   /* NULL: the real one; tests let it fail */
    const struct level_build *build; /* NULL: level_own */
    /* Family 0: a cluster of one without a port. Else peers connect here (TCP); join requests go to the next port. */
    struct endpoint listen;
    struct addr advertise; /* where peers reach this server; family 0: listen's address */
    struct host_port member_endpoint; /* where members reach it; empty host: member_address; port 0: 848 */
    struct addr member_address;       /* family 0: the address that peers use */
    char name[HOST_TEXT_MAX]; /* the DNS name that peers dial, or empty; advertise is then its address */
    bool name_is_local;       /* this server listens on that address, as opposed to being behind NAT */
    uint8_t priority;      /* 0: CLUSTER_PRIORITY */
    unsigned election_ms;  /* minimum; 0: CLUSTER_ELECTION_MS; heartbeats are a fifth of it */
    unsigned dead_ms;      /* silence that ends a primary; 0: COOP_DEAD_MS */
    unsigned mark_ms;      /* 0: STATE_MARK_MS */
    unsigned disk_slow_ms; /* 0: DISK_SLOW_MS */
    bool authority;        /* also a cluster of one without a port has one: cluster_web_certificate */
    uint64_t cert_life_s;  /* of certificates that this server issues as leader; 0: CERT_NODE_DAYS */
    /* Creates a cluster if the data directory is empty. Without it, a server that has a port for peers gets
     * E_NO_CLUSTER, because it may have lost its disk (docs/design/decisions/0018). */
    bool found;
    bool *error_logged; /* may be NULL; cluster_open stores whether it has logged the cause of its error */
    const struct secret *bootstrap_secret; /* borrowed, may be empty; NULL: no symmetric bootstrap */
    bool (*is_healthy)(void *context); /* may this server be primary? NULL: always */
    /* Gives the verdict for a heartbeat, and the observations unless that is NULL. Without this callback, the
     * verdict covers only cluster_conditions. */
    void (*judge)(void *context, struct verdict *verdict, struct observations *observations);
    void *context;
    /* After each applied command, in order, on every node; proposer callbacks have run before. Also for what the log replays after
     * a restart, before the first on_ready(true). */
    void (*on_applied)(void *context, const struct command *command, const struct apply_result *result);
    void (*on_member_removed)(void *context, const struct ks_group *group, const struct ks_member *member);
    /* cluster_ready has changed; reason is static text. */
    void (*on_ready)(void *context, bool ready, const char *reason);
    /* Storage failed or the state cannot go on (E_OLD_BUILD: not with this build): the server must stop. */
    void (*on_fatal)(void *context, err_t err, const char *reason);
};

/* Opens and recovers: torn tail cut (WAL_TORN_TAIL), damage refused (E_CORRUPT, WAL_DAMAGED), store rebuilt
 * where needed. The first start makes node id, node key, data key and a one-voter configuration. E_IO,
 * E_PERMISSION, E_CORRUPT, E_NO_MEMORY; E_NO_CLUSTER: the data directory is empty, so set options.found or join
 * (joiner.h); E_OLD_BUILD: the data is of a level above this build's. */
err_t cluster_open(struct cluster **out, const struct cluster_options *options) MUST_USE;
/* Begin to take part; callbacks come from the loop. */
err_t cluster_start(struct cluster *cluster) MUST_USE;
/* Finishes writes in flight; 'done' comes from the loop. cluster_free then syncs and closes the store. */
void cluster_stop(struct cluster *cluster, void (*done)(void *context), void *context);
void cluster_free(struct cluster *cluster);

/* Replaces or removes a small file in the data directory, off the event loop. The content is copied. done may be
 * NULL; it runs on the loop with the result, unless a later call for the same file supersedes this one. */
typedef void (*cluster_saved_fn)(struct cluster *cluster, err_t err);
void cluster_save(struct cluster *cluster, const char *name, struct bytes content, cluster_saved_fn done);
void cluster_unlink(struct cluster *cluster, const char *name, cluster_saved_fn done);

/* Logs a fatal error as CRYPTO_FAILED or STORAGE_FAILED, according to its cause. */
void cluster_log_failure(const char *object, err_t err);
/* Updates options.advertise and options.name_is_local after the name was resolved again. */
void cluster_set_address(struct cluster *cluster, const struct addr *address, bool name_is_local);
/* The last committed cluster endpoint of the server that owns the directory; zeros if there is none. */
struct endpoint cluster_last_endpoint(const char *data_dir);

/* Queue one command. 'done' runs when it was applied (result->err), or with E_CANCELED / E_NO_QUORUM when its fate is unknown or
 * it was dropped (result->group and member are NULL then). Encoded at once: the command is not kept. Errors: E_FULL, E_NOT_PRIMARY,
 * E_STATE (not ready), E_LIMIT (too long), E_UNSUPPORTED (above the cluster's level); done is not called then. */
typedef void (*cluster_done_fn)(void *context, const struct apply_result *result);
err_t cluster_propose(struct cluster *cluster, const struct command *command, cluster_done_fn done, void *context) MUST_USE;

const struct ks_state *cluster_state(const struct cluster *cluster);
const struct wrap_key *cluster_wrap_key(const struct cluster *cluster); /* data key, in locked memory */
struct store *cluster_store(const struct cluster *cluster);             /* for read transactions of the API */
const uint8_t *cluster_node_id(const struct cluster *cluster);          /* NODE_ID_LEN octets */
/* What this server is by the node table; false while that is not here (it has just joined). A founder is a voter. */
bool cluster_role(const struct cluster *cluster, enum node_role *out);
/* The cluster's share of condition.def. If it is empty, cluster_ready is true: the server is up to date and
 * in contact with a quorum, so it may propose commands. */
condition_set cluster_conditions(const struct cluster *cluster);
bool cluster_ready(const struct cluster *cluster);
/* Whether this server knows that it may not act for the cluster: it is fenced, removed, a clone, rolled back or
 * diverged. Unlike the loss of a quorum, this does not end when a network heals. */
bool cluster_is_excluded(const struct cluster *cluster);
/* Is this node the primary of the committed epoch, and the leader's word for it is fresh? Only then may it push (I4). */
bool cluster_is_primary(const struct cluster *cluster);
/* What this server reaches of the cluster: CONTACT_MINORITY when it hears no leader and holds committed state: it was ready before,
 * or it was restarted and has the state that it stopped with, whose age its clock can tell. */
enum ks_contact cluster_contact(const struct cluster *cluster);
/* Must return true before keys are served without quorum. The first call starts to save a marker
 * (node/unrecorded.h), and the result is false until that is durable. */
bool cluster_unrecorded_begin(struct cluster *cluster);
/* Every such registration has been committed, or 'lost' is a static text that says why some never will be. */
void cluster_unrecorded_end(struct cluster *cluster, const char *lost);
/* Cluster time now, milliseconds (cluster_clock.h), never below the newest committed time. */
uint64_t cluster_now_ms(const struct cluster *cluster);
/* The cluster time at which a quorum last confirmed this server's state: the state contains every change that
 * was committed before then. With a quorum, it trails cluster_now_ms by about one heartbeat. After a restart
 * without a quorum, it is the time of the newest applied command. 0 if there is no state. */
uint64_t cluster_confirmed_ms(const struct cluster *cluster);
uint64_t cluster_state_age_ms(const struct cluster *cluster); /* the time since then */
uint64_t cluster_calendar_ms(const struct cluster *cluster); /* node/calendar.h */

/* The hash of the state where it was taken last, with all others: ks_state_digest after the command at index. */
struct state_mark {
    uint64_t index; /* 0: none yet */
    uint8_t hash[32];
};

struct cluster_status {
    const char *role; /* "leader", "follower", "candidate", "standby" */
    uint64_t term;
    uint64_t commit_index;
    uint64_t applied_index;
    uint64_t last_index;
    uint64_t snapshot_index;
    uint64_t wal_bytes;
    uint32_t voters;
    uint32_t coop_epoch;
    uint64_t leader; /* Raft id, 0: none known */
    bool joins;      /* has a port for peers */
    uint64_t join_refused; /* requests, since the start */
    struct state_mark mark;
    bool diverged;        /* the others agree on another state */
    bool removed;         /* from the cluster, as the others or the log say: it serves nobody */
    bool silent;          /* its disk went back in time, or it is a clone: it takes no part under this id */
    uint64_t divergences; /* differences seen, since the start */
    bool disk_slow;
    unsigned election_ms, dead_ms; /* in effect now */
    uint64_t went_back_from, went_back_to; /* entries: an older data directory was found at this start; 0: not */
    uint32_t level; /* of the cluster */
    uint32_t level_refused; /* what the last command needed that was refused for its level; 0: none was */
};

/* How far a connected server lags. All zeros once it is up to date. */
struct catch_up {
    uint64_t entries;
    uint64_t snapshot_received, snapshot_total; /* bytes */
};

struct cluster_peer_status {
    struct node_record node;
    bool self, leader, connected;
    bool primary; /* of the committed epoch; this server itself only while it may push (cluster_is_primary) */
    bool unverified; /* connected, but not found at its committed address: it counts towards no quorum */
    bool rolled_back; /* its disk did: it is silent under this id */
    uint64_t heard_ms; /* since its last sign of life; UINT64_MAX: none yet */
    uint64_t applied_index;
    uint32_t level; /* of its build; 0: not told since it is connected */
    uint8_t version[BUILD_VERSION_LEN]; /* likewise; zeros: not told */
    struct transport_peer_stats link; /* zeros: this server itself */
    unsigned sync_ms;
    struct catch_up catch_up;
    bool clock_known;
    int64_t clock_ahead_ms; /* its wall clock, of the others' */
};
bool cluster_is_connected(const struct cluster *cluster,
                          const uint8_t node_id[NODE_ID_LEN]); /* or this server */
/* The servers of the cluster as this one sees them. Returns how many. */
size_t cluster_peers(const struct cluster *cluster, struct cluster_peer_status out[KS_NODE_MAX]);
/* A one-time token for a new server: text to out, and committed when done runs. E_STATE without authority or not
 * ready; errors of cluster_propose. The caller wipes out. */
err_t cluster_token_make(struct cluster *cluster, enum join_role role, char out[JOIN_TOKEN_TEXT_MAX],
                         cluster_done_fn done, void *context) MUST_USE;
/* A one-time token with which a member of that address fetches a pre-shared key and the group's name; as above.
 * E_UNKNOWN_GROUP; E_NOT_AUTHORIZED: the group's member list has no such address; E_EXISTS: the address has a key of
 * a configuration; E_STATE: not ready, or no port to ask at. Without readmit, the result is E_NOT_AUTHORIZED if the
 * address is a removed branch when the command is applied. */
err_t cluster_enrol_token(struct cluster *cluster, const char *group, const struct addr *member, bool readmit,
                          char out[ENROL_TOKEN_TEXT_MAX], cluster_done_fn done, void *context) MUST_USE;
/* The member's key and token are no more: it cannot register again. E_NOT_FOUND; errors of cluster_propose. */
err_t cluster_enrol_revoke(struct cluster *cluster, const struct addr *member, cluster_done_fn done,
                           void *context) MUST_USE;
/* Removes a server permanently. Concurrent removals are carried out and checked one after the other. Errors, now or
 * in the result: E_NOT_FOUND; E_STATE: it is the primary or the leader, or this server is not ready; E_NO_QUORUM: no
 * majority of the remaining voters answers; E_MISSING: no remaining server that answers can become primary; E_AGAIN:
 * too many requests; E_TIMEOUT: the outcome is unknown. */
err_t cluster_node_remove(struct cluster *cluster, const uint8_t id[NODE_ID_LEN], cluster_done_fn done,
                          void *context) MUST_USE;
/* Leadership goes to that server, NULL: to the primary, and stays there for LEAD_HOLD_MS whoever is primary; done
 * runs when it is there, or with E_TIMEOUT. E_NOT_FOUND; E_STATE: not ready, no key server of others, or one is
 * going on. */
err_t cluster_transfer(struct cluster *cluster, const uint8_t *id, cluster_done_fn done, void *context) MUST_USE;
/* The primary's role goes to the best of the others by priority that says now that it is well, and does not come back by itself. E_STATE: there is
 * none, not ready, or one is looked for already; result E_TIMEOUT: none answered, E_STALE: another election was faster. */
err_t cluster_step_down(struct cluster *cluster, cluster_done_fn done, void *context) MUST_USE;
/* Counts more than what that server's configuration says; 0: that counts again. No election follows from it.
 * E_NOT_FOUND; errors of cluster_propose. */
err_t cluster_priority(struct cluster *cluster, const uint8_t id[NODE_ID_LEN], uint8_t priority,
                       cluster_done_fn done, void *context) MUST_USE;
/* That server, NULL: this one, is to renew its certificate now; it may take until there is a leader.
 * E_NOT_FOUND; E_AGAIN: not connected; E_STATE. */
err_t cluster_cert_renew(struct cluster *cluster, const uint8_t *id) MUST_USE;
/* Starts replacing the CA key. Result E_EXISTS: a rotation is in progress. Errors of cluster_propose. */
err_t cluster_ca_rotate(struct cluster *cluster, cluster_done_fn done, void *context) MUST_USE;
/* Stops a rolled-back or removed server (on_fatal, E_STALE). The next process sets the old data aside and joins
 * at that endpoint under a new node ID. E_STATE: the server is neither rolled back nor removed. */
err_t cluster_rejoin(struct cluster *cluster, const struct endpoint *at, const char *token) MUST_USE;
/* Reads what cluster_rejoin saved for the next process. The caller wipes the token. E_NOT_FOUND, E_CORRUPT. */
err_t cluster_rejoin_load(const char *data_dir, struct endpoint *at, char token[JOIN_TOKEN_TEXT_MAX]) MUST_USE;
void cluster_rejoin_forget(const char *data_dir);
/* Has the states compared now. Errors of cluster_propose. */
err_t cluster_mark(struct cluster *cluster, cluster_done_fn done, void *context) MUST_USE;
void cluster_status(const struct cluster *cluster, struct cluster_status *out);
/* For the REST API, of the cluster's authority, for "DNS:ks1.example.net,IP:10.1.2.3"; made when there is none that fits. E_AGAIN: there is no
 * authority yet. The caller wipes the key. Blocking: milliseconds. */
struct web_certificate {
    char cert[2 * CERT_PEM_MAX]; /* PEM, its authority's behind it */
    char key[CERT_KEY_MAX * 2];
};
err_t cluster_web_certificate(struct cluster *cluster, const char *names, struct web_certificate *out) MUST_USE;
/* The whole state as it is applied here now, sealed under the key in that file (cluster/log/backup_file.h). done comes from the
 * loop, also while the cluster stops: E_OK with the file, heap, for the receiver to free; else why not. E_STATE: cluster_backup_refusal;
 * E_AGAIN: a backup or a snapshot is being written; E_MISSING: key_file is empty. Events tell what came of it. */
typedef void (*cluster_backup_fn)(void *context, err_t err, uint64_t index, uint8_t *file, size_t len);
err_t cluster_backup(struct cluster *cluster, const char *key_file, cluster_backup_fn done, void *context) MUST_USE;
/* Why this server's state is unfit for a backup, as static text; NULL if it is fit. */
const char *cluster_backup_refusal(const struct cluster *cluster);
/* The age_ms of the latest backup's head. */
uint64_t cluster_backup_age_ms(const struct cluster *cluster);

#endif
