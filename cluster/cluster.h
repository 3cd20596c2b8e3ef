/* cluster.h - opens, starts and stops this server's part of the cluster. Start reading cluster/ here.
 *
 * The key servers share one state (state/ks_state.h). It changes only when a command from their Raft log is
 * applied. The rest of the server uses it through this header and three others:
 *
 *   cluster_replication.h   reading the state and proposing commands
 *   cluster_status.h        readiness, roles, and what is known about the other servers
 *   cluster_admin.h         operator actions: tokens, removals, leadership, certificates and backups
 *
 * These modules implement the four headers. Each is explained by a header with its name, such as node/node.h,
 * and uses only the functions and the state of those before it:
 *
 *   node          this server: its phase, clocks, peer table, conditions and pending requests
 *   replication   proposals, the log and snapshots; its header follows a proposal from start to end
 *   rollback      detection of a disk that was rolled back or cloned
 *   services      certificates, joining, enrolment, leadership, membership and backups
 *   driver        the life cycle, timers, message dispatch, and applying committed entries
 *
 * All functions and callbacks run on the event loop. Worker threads write to the disk, so the running loop
 * never waits for a sync. */
#ifndef CLUSTER_CLUSTER_H
#define CLUSTER_CLUSTER_H

#include "base/clock.h"
#include "cluster/state/ks_state.h"
#include "cluster/status/verdict.h"

enum {
    SNAPSHOT_ENTRIES = 32768,  /* the most log entries between two snapshots, which bounds the replay */
    CLUSTER_PRIORITY = 100,    /* the default of cluster_options.priority */
    CLUSTER_ELECTION_MS = 300, /* the default of cluster_options.election_ms */
    STATE_MARK_MS = 60000,     /* between two comparisons of the servers' state hashes */
    DISK_SLOW_MS = 2000,       /* A server whose log sync takes longer gives up its roles. */
};

struct cluster;
struct disk;
struct uv_loop_s;

struct cluster_options {
    const char *data_dir; /* created with mode 0700 if it is missing */
    /* An existing directory outside data_dir that lasts until the next reboot. The server records its
     * log position there, to detect a rollback (rollback/history.h). NULL disables that detection. */
    const char *mark_dir;
    const char *node_key_file; /* 64 hex digits, mode 0600 or stricter; created if it is missing */
    const struct clock *clock;
    const struct rng *rng;
    struct uv_loop_s *loop;
    const struct disk *disk;         /* default disk_real; tests substitute one that fails */
    const struct level_build *build; /* the supported cluster levels; default level_own */

    /* The TCP endpoint for peers. The join port is the next port. Family 0 means a standalone server. */
    struct endpoint listen;
    struct addr advertise;            /* where peers reach this server; default: the listen address */
    struct host_port member_endpoint; /* where members reach it; default: member_address, port 848 */
    struct addr member_address;       /* default: the address that peers use */
    char name[HOST_TEXT_MAX];         /* the DNS name that peers dial, if any; advertise is its address */
    bool name_is_local;               /* This server listens on that address, and is not behind NAT. */

    /* 0 selects the default. */
    uint8_t priority;          /* for becoming primary; default CLUSTER_PRIORITY */
    unsigned election_ms;      /* the minimum Raft election timeout; default CLUSTER_ELECTION_MS */
    unsigned dead_ms;          /* the silence after which a primary is replaced; default COOP_DEAD_MS */
    unsigned state_mark_ms;    /* default STATE_MARK_MS */
    unsigned disk_slow_ms;     /* default DISK_SLOW_MS */
    uint64_t snapshot_entries; /* default SNAPSHOT_ENTRIES */
    uint64_t wal_segment_len;  /* in bytes */
    uint64_t cert_life_s;      /* of the node certificates that this server issues; default CERT_NODE_DAYS */

    bool needs_ca; /* Even a standalone server creates a cluster CA, for cluster_web_certificate. */
    /* Creates a cluster if the data directory is empty. Without it, a server that has a port for peers gets
     * E_NO_CLUSTER, because it may have lost its disk (docs/design/decisions/bootstrap.md). */
    bool create;
    bool offline; /* Only loads existing data, for recovery. The cluster cannot be started. */
    const struct secret *bootstrap_secret; /* for join/bootstrap.h; borrowed; may be empty or NULL */
    bool *error_logged; /* If not NULL, cluster_open stores whether it has logged the cause of its error. */

    /* Any callback may be NULL. */
    void *context;
    bool (*is_healthy)(void *context); /* Returns false if this server is unfit to be the primary. */
    /* Assesses this server's health for a heartbeat (status/verdict.h); observations may be NULL. Without
     * this callback, the assessment (the verdict) covers only cluster_conditions. */
    void (*assess_health)(void *context, struct verdict *verdict, struct observations *observations);
    /* Runs on every server for each applied command, in log order and after the proposer's callback. This
     * includes the commands that are replayed at startup, before the server is ready. */
    void (*on_applied)(void *context, const struct command *command, const struct apply_result *result);
    void (*on_member_removed)(void *context, const struct ks_group *group, const struct ks_member *member);
    /* Runs when cluster_ready changes. The reason is static text. */
    void (*on_ready)(void *context, bool ready, const char *reason);
    /* The server must stop, for example because storage has failed or its build is too old (E_OLD_BUILD). */
    void (*on_fatal)(void *context, err_t err, const char *reason);
};

/* Loads the data directory, or initializes it at the first start. Blocking. An incomplete last write is
 * removed from the log, and the store is rebuilt if necessary. Besides E_IO, E_PERMISSION and E_NO_MEMORY:
 *   E_CORRUPT      The log, a snapshot or a key file is damaged.
 *   E_NO_CLUSTER   The directory is empty. Set options.create, or join a cluster (services/joiner.h).
 *   E_OLD_BUILD    The data has a cluster level that this build does not support. */
err_t cluster_open(struct cluster **out, const struct cluster_options *options);
err_t cluster_start(struct cluster *cluster);
/* Completes the writes in progress and cancels the remaining requests, then calls done unless it is NULL. */
void cluster_stop(struct cluster *cluster, void (*done)(void *context), void *context);
void cluster_free(struct cluster *cluster); /* syncs and closes the store; accepts NULL */

/* Replaces or removes a small file in the data directory, off the event loop. The content is copied. done may
 * be NULL; it runs on the loop with the result, unless a later call for the same file supersedes this one. */
typedef void (*cluster_saved_fn)(struct cluster *cluster, err_t err);
void cluster_save(struct cluster *cluster, const char *name, struct bytes content, cluster_saved_fn done);
void cluster_unlink(struct cluster *cluster, const char *name, cluster_saved_fn done);
/* Logs a fatal error as CRYPTO_FAILED or STORAGE_FAILED, according to its cause. */
void cluster_log_failure(const char *object, err_t err);

/* Updates options.advertise and options.name_is_local after the name was resolved again. */
void cluster_set_address(struct cluster *cluster, const struct addr *address, bool name_is_local);
/* Returns the last committed cluster endpoint of the server that owns the directory, or zeros. */
struct endpoint cluster_last_endpoint(const char *data_dir);

#endif
