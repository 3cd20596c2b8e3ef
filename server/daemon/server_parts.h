/* server_parts.h - the inside of the shell: server.c (loop and core), dispatch.c (requests of the API),
 * api.c (health, service manager). */
#ifndef SERVER_DAEMON_SERVER_PARTS_H
#define SERVER_DAEMON_SERVER_PARTS_H

#include <pthread.h>
#include <stdatomic.h>
#include <uv.h>

#include "api/http/http_server.h"
#include "api/mailbox.h"
#include "server/audit_queue.h"
#include "server/core/core.h"
#include "server/daemon/fencing.h"
#include "server/ike/crypto_pool.h"
#include "server/ike/udp.h"
#include "server/daemon/loop_meter.h"
#include "server/daemon/server.h"

enum {
    SERVER_SIGNALS = 3,
    HASH_LOOK_MS = 10000,     /* the state's hash is kept up for that long after somebody looked at it */
    ALONE_AFTER_MS = 3000,    /* without a quorum since the start for so long: why nobody is served is told */
    LIVE_MS = 5000,           /* the loop counts as alive for that long after a turn */
    QUORUM_AWAITED_MS = 2000, /* by an operator's command: an election, or a link that is back, takes less */
    SERVER_WHY_MAX = 120,     /* bytes with NUL */
    MEMBERS_MS = 10000,       /* between two looks at all members */
};

struct dispatcher {
    struct op *held[MAILBOX_MAX];     /* waiting for a quorum, their turn or a restart */
    struct op *finished[MAILBOX_MAX]; /* to be answered at the end of this loop iteration */
    size_t held_count, finished_count;
    struct op *serial; /* the OP_SERIAL operation in progress */
    bool resume_due; /* held operations may be able to continue */
};

/* A reload in progress. Until it is done, only the pool thread uses err, config and error. */
struct reload {
    bool running;
    bool again; /* Another SIGHUP arrived, so the files may have changed. */
    err_t err;
    struct ksd_config *config;
    struct conf_error error;
};

/* This server's DNS name: own_name.c. */
struct own_name {
    char host[HOST_TEXT_MAX]; /* empty: cluster.advertise is not a name */
    int family;
    uv_work_t work;
    bool running;
    struct host_addresses found; /* belongs to the worker thread while running */
    const char *error;           /* of the latest lookup, or NULL */
    uint64_t resolved_ms;
    struct addr address; /* the last known one */
    bool is_local;
    bool awaited; /* startup is waiting for the first address */
};

/* Commits the audit records that no request waits for. */
struct audit_writer {
    struct audit_queue *queue;
    bool loaded; /* the records saved at the last shutdown are in the queue */
    bool backing_off; /* a proposal failed; retry at the next tick */
    size_t in_flight;
    atomic_bool has_archive; /* the cluster level keeps denials from displacing changes */
    atomic_uint omitted; /* records dropped since the last summary */
    uint64_t report_ms; /* monotonic time of the next summary and size warning */
    uint64_t evicted; /* audit_archive.evicted at the last warning */
};

struct server {
    struct offload *offloads; /* queue; the first one is running */
    struct reload reload;
    struct server_options options;
    struct ksd_config *config;
    uv_loop_t loop;
    bool loop_open;
    bool handles;   /* the ones below are open */
    uv_poll_t poll; /* of the socket for members, while polling */
    bool polling;
    bool role_known; /* with or without that socket: it was decided */
    uv_timer_t timer;
    uv_timer_t second;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_signal_t signals[SERVER_SIGNALS];
    uv_async_t mail_wake;
    bool mail_open;
    struct udp *nat_udp; /* port 4500; NULL without ike.nat_traversal */
    uv_poll_t nat_poll;
    struct udp *udp; /* NULL: a witness, or the role is not known yet */
    uint64_t awaited_ms; /* an address is missing since then; 0: none */
    uint64_t lost;   /* datagrams lost and counted */
    struct crypto_pool *pool;
    struct cluster *cluster;
    struct core *core;
    struct mailbox *mailbox;
    struct dispatcher dispatcher;
    struct audit_writer audit;
    struct op *founding; /* a successful init or join that is not answered yet */
    struct own_name name;
    struct fencing fencing;
    struct bootstrap_run *bootstrap; /* while a symmetric bootstrap is in progress */
    struct secret bootstrap_secret;  /* as configured at startup */
    struct http_server *http;
    size_t web_open; /* addresses of config->api.remote where it listens */
    uint64_t web_due_ms; /* then its certificate is looked at again */
    uint64_t web_basis; /* changes with the CA and the calendar, which may outdate the certificate */
    char web_print[65];  /* SHA-256 of the one that is shown */
    err_t web_told;  /* why there is none more, as the log has it */
    bool stopping;
    bool cluster_stopped;
    err_t result;
    struct loop_meter meter;
    uint64_t events_until; /* event_numbers.h */
    uint64_t members_ms;   /* they are counted again then */
    struct api_members members;
    uint64_t started_wall_ms;
    uint64_t started_ms; /* monotonic */
    bool alone_told;
    uint64_t watchdog_ms; /* 0: the service manager wants none */
    pthread_mutex_t health_lock;
    struct api_health health;            /* under the lock */
    struct x509_own *own;                /* under the lock; what the configuration has */
    struct api_cluster peers;            /* under the lock */
    atomic_uint_least64_t peers_read_ms; /* when somebody looked at them last */
    uint64_t health_mono_ms;             /* of its last update */
    uint64_t health_cluster_ms;          /* cluster time then */
    uint64_t credentials_until_ms;       /* under the lock; monotonic end of api.partition_grace_s */
    uint64_t catch_up_index, catch_up_ms; /* the leader had applied this entry at that time */
};

void server_stop(struct server *server, const char *reason);

/* Takes the configuration again. */
void server_reload(struct server *server);
/* offload.c: implements core_ports.offload; context is the server. */
err_t server_offload(void *context, core_task_fn work, core_task_fn done, void *argument) MUST_USE;
/* Where this server's cluster comes from; counts at its first start alone. */
struct cluster_origin {
    bool found;           /* it begins here */
    struct endpoint join; /* or is that server's */
    const char *token;    /* NULL: none */
    bool reserved;        /* cluster_options.join_reserved */
};
/* Errors of cluster_open. */
err_t server_cluster_open(struct server *server, const struct cluster_origin *origin) MUST_USE;
/* join.c: the same with the origin that options and configuration tell; where they tell none it
 * is waited for: ksctl cluster init or join. Errors were told. E_CANCELED: stopped while waiting. */
err_t server_cluster_begin(struct server *server) MUST_USE;
/* The end of a turn: whoever had a cluster begin is answered once it shows. */
void server_founding_look(struct server *server);

/* The token of --join or cluster.token_file; empty if there is none. The caller wipes it. */
err_t server_join_token(const struct server *server, char out[JOIN_TOKEN_TEXT_MAX]) MUST_USE;

/* bootstrap.c: runs the loop, as server_wait does, until server->cluster is open.
 * E_NO_CLUSTER: the data directory cannot take part in a bootstrap. */
err_t server_bootstrap(struct server *server) MUST_USE;
bool server_bootstrap_has_pledged(const struct server *server);

/* own_name.c: waits, as server_wait does, until this server's name has an address. */
err_t server_name_await(struct server *server) MUST_USE;
bool server_name_awaited(const struct server *server, char why[SERVER_WHY_MAX]);
void server_name_refresh(struct server *server);     /* called every second */
int server_peer_family(const struct server *server); /* for host_resolve */

/* startup.c: the loop turns without a cluster until is_here says so, which is asked at each turn (second: one has passed).
 * why: for /readyz and the service manager. E_CANCELED: a signal ended it, and that was told. */
typedef bool (*server_here_fn)(struct server *server, bool second);
err_t server_wait(struct server *server, server_here_fn is_here, const char *why) MUST_USE;

/* address.c: until this machine has the address with which all begins. As server_wait. */
err_t server_address_await(struct server *server) MUST_USE;
bool server_address_is_local(const struct addr *addr);
bool server_address_missing(const struct server *server); /* now? */
/* Later on: is that for members missing? Looks, and tells what is new. */
bool server_listen_awaited(struct server *server);
/* Was an address missing at the last look? Then why says so, of this one. */
bool server_awaited_why(const struct server *server, const struct addr *addr, char why[SERVER_WHY_MAX]);

/* ike.c: the socket for members. Bind it; E_IO was told. Have it read, once the handles are there; no more. */
err_t server_ike_bind(struct server *server) MUST_USE;
void server_ike_flush(struct server *server);
void server_ike_watch(struct server *server);
void server_ike_unwatch(struct server *server);
/* Binds it, or closes it, once the role is known. As server_ike_bind. */
err_t server_ike_look(struct server *server) MUST_USE;
bool server_may_be_witness(const struct server *server); /* it is of a cluster of several */
bool server_is_witness(const struct server *server);

/* REST: the mailbox before privileges go, the server once the store is open; before that too, where the
 * cluster is waited for, and again then. */
err_t server_api_bind(struct server *server) MUST_USE;
err_t server_api_open(struct server *server) MUST_USE;
void server_api_close(struct server *server);
/* web.c: each second: listens for other machines where it does not yet. */
void server_web_look(struct server *server);
/* dispatch.c */
void server_dispatch_resume(struct server *server); /* continues or fails the held operations */
void server_dispatch_flush(struct server *server);  /* sends the replies of this loop iteration */
void server_dispatch_close(struct server *server);
/* audit.c: proposes the record of a request, and calls done with op as the context. */
err_t server_audit_begin(struct server *server, struct op *op, cluster_done_fn done) MUST_USE;
void server_audit_end(struct server *server, const struct op *op, err_t err); /* records the outcome */
void server_audit_log(const struct audit_record *record, uint64_t number);
void server_audit_post(void *server, const struct audit_record *record, bool excess); /* api_options.audit */
void server_audit_flush(struct server *server); /* proposes queued records */
void server_audit_tick(struct server *server);  /* each second */
void server_audit_close(struct server *server); /* saves queued records for the next start */
condition_set server_conditions(const struct server *server); /* of all components, once a cluster is open */
void server_health_update(struct server *server);
/* The certificate towards members is that one from now on; NULL: none. Holds it. */
void server_own_show(struct server *server, struct x509_own *own);
void server_peers_update(struct server *server);

/* systemd: sd_notify(3); without a service manager these do nothing. */
void server_notify_ready(struct server *server);
void server_notify_state(const char *state);
void server_notify_stopping(struct server *server);
void server_watchdog(struct server *server);

#endif
