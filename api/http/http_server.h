/* http_server.h - the REST API on libmicrohttpd, in a thread of its own. Reads come from LMDB read
 * transactions, so the loop is not involved; writes go through the mailbox and the connection is suspended
 * until the loop has answered. microhttpd.h is included only in http_server*.c. */
#ifndef API_HTTP_HTTP_SERVER_H
#define API_HTTP_HTTP_SERVER_H

#include "base/addr.h"
#include "base/event.h"
#include "cluster/cluster_status.h"
#include "proto/crypto/x509.h"
#include "storage/record_access.h"
#include "storage/store.h"

enum {
    HTTP_CONNECTION_MAX = 256, /* by each address, and by the socket */
    HTTP_CONNECTION_BUSY =
        192, /* from so many on, each new one ends the one that has taken longest with its request */
    HTTP_REMOTE_MAX = 4, /* addresses of this machine where others may ask */
    HTTP_PROXY_MAX = 8,
    HTTP_BODY_MAX = 65536, /* octets of a request body; 413 beyond */
    HTTP_POLICY_MAX =
        24 << 20,         /* for a policy or branches: all keys, anchors and groups that a cluster can have */
    HTTP_LARGE_MAX = 8,   /* bodies above HTTP_BODY_MAX at once; 503 beyond */
    API_REASON_MAX = 128, /* octets of the text, NUL included */
    HTTP_MAIL_TIMEOUT_MS = 5000, /* then 503, the outcome being unknown */
    HTTP_REQUEST_TIMEOUT_MS =
        15000, /* from connection or last answer to the end of the next one; then the connection is cut, */
    HTTP_PROGRESS_MIN =
        16384, /* unless this many bytes of an authorized body or a response were transferred */
};

/* How the server is; written by the loop under a lock of its own, copied by the API. */
/* How this server stands, for one group, to key servers outside the cluster. */
struct api_upstream {
    char group[GROUP_NAME_MAX];
    unsigned state;  /* enum follow_state */
    uint64_t left_s; /* until the last of their keys ends */
    bool in_sync, pushed;
    uint64_t rekey_s; /* since their last rekey */
};

/* How many members there are; counted every ten seconds. */
struct api_members {
    size_t clock_off; /* by a minute or more */
    struct {
        char name[GROUP_NAME_MAX];
        size_t all, silent;      /* silent: they did not answer the last rekey */
        uint64_t cert_expires_s; /* the earliest expiry in their certificate chains; 0: none is known */
    } groups[GROUP_MAX];
    size_t group_count;
};

/* Event loop iterations since the start, as a cumulative histogram of their busy time. */
enum { API_LOOP_BUCKETS = 8 };
static const unsigned api_loop_bounds_ms[API_LOOP_BUCKETS] = {1, 5, 10, 25, 50, 100, 250, 1000};
struct api_loop {
    uint64_t within[API_LOOP_BUCKETS];
    uint64_t turns, busy_ns, cpu_max_ns;
};

/* The file system of the data directory. Zeros until it has been measured. */
struct api_disk {
    uint64_t free_bytes, size_bytes;
};

struct api_health {
    bool live;              /* the loop ran within the last seconds */
    bool credentials_stale; /* out of contact with the quorum for too long to rule out a revocation */
    bool ready, has_quorum;
    struct api_members members;
    struct api_loop loop;
    char reason[API_REASON_MAX]; /* why not ready; or ready, but degraded; else empty */
    char raft_role[16];
    uint64_t term;
    uint64_t commit_index;
    uint64_t applied_index;
    uint32_t voters;             /* of the cluster; 0: not told */
    bool primary;                /* of the committed epoch */
    bool voting;                 /* It counts towards a quorum. */
    const char *voting_obstacle; /* why it does not; static, and may be NULL */
    uint32_t coop_epoch;
    uint8_t node_id[NODE_ID_LEN];
    bool removed;           /* from the cluster: it serves nobody */
    bool witness;           /* votes and stores, serves no members */
    struct endpoint listen; /* UDP 848; family 0: none, a witness or one that does not know its role yet */
    uint64_t started_ms;    /* wall clock */
    uint64_t
        trust_expires_s; /* the first certificate that members need ends then, since 1970; 0: there is none */
    uint64_t crl_due_s;  /* the earliest nextUpdate of the committed CRLs, likewise */
    uint64_t backup_last_s, backup_due_s; /* of this server's backup timer; backup_due_s is 0 without one */
    uint64_t policy_revision;             /* 0: the cluster has none yet */
    uint64_t policy_differs; /* in so many things this server's file is another than the cluster's policy */
    struct api_upstream upstreams[GROUP_MAX]; /* at the primary */
    size_t upstream_count;
    uint64_t minority_ms; /* no quorum, committed keys are served until then (cluster time); 0: not so */
    struct api_minority_limit {
        uint32_t group_id;
        uint64_t until_ms; /* of service without a quorum; 0 unless that has started */
    } minority_limits[GROUP_MAX];
    size_t minority_limit_count;
    bool state_in_doubt; /* It has no quorum, and its store may lack the latest keys, as after a reboot. */
    struct verdict
        verdict; /* as sent to the other key servers; it has no findings before there is a cluster */
    struct api_disk disk;
};

/* A key server or cluster outside this one that announces its state for a group (docs/protocols/announcements.md); the primary alone hears it. */
enum { API_ANNOUNCED_MAX = 64 };
struct api_announced {
    char group[GROUP_NAME_MAX];
    uint8_t own_priority, own_role; /* ours in that group; role: enum coop_role */
    struct addr address;            /* the first that is configured */
    uint8_t priority, role, status; /* enum coop_status; 0: not told yet */
    bool afar;       /* this server does not speak with it: the primary does, and knows the rest */
    bool ike;        /* there is a phase-1 SA */
    bool makes_keys; /* members here get its keys */
    bool heard, members_told;
    uint64_t heard_ms;                                          /* ago */
    uint64_t members;                                           /* registered there */
    uint64_t sent, sent_asks, received, received_asks, refused; /* asks: with an answer wanted */
    uint64_t sent_octets, received_octets;
};
/* The cluster as this server sees it. */
struct api_cluster {
    uint8_t cluster_id[CLUSTER_ID_LEN];
    uint8_t state_hash[32]; /* of all rows, at hash_index */
    uint64_t hash_index;    /* 0: not taken yet */
    struct cluster_status status;
    uint64_t minority_ms; /* as in api_health */
    size_t node_count;
    struct cluster_peer_status nodes[KS_NODE_MAX];
    size_t announced_count;
    struct api_announced announced[API_ANNOUNCED_MAX];
    uint64_t age_ms; /* of this copy; add it to the ages in nodes */
};

/* The observations of this server and of its peers. */
enum { API_OBSERVATION_MAX = 1536 };
struct api_observations {
    uint64_t age_ms; /* of this copy; add it to the ages in list */
    size_t count;
    size_t omitted; /* further ones that did not fit into the peers' heartbeats */
    struct observation list[API_OBSERVATION_MAX];
};

struct api_options {
    struct endpoint listen; /* plain HTTP; family 0: closed */
    /* A Unix socket beside the port, for root and the group that this process runs as. At the port nothing can be changed then. Copied;
     * NULL: none, and the port takes everything. */
    const char *socket;
    struct prefix proxies[HTTP_PROXY_MAX]; /* trusted reverse proxies; unused entries are zero */
    bool port_writes;                      /* nevertheless */
    bool port_read_only; /* without port_writes, even root needs a token to write on the port */
    bool allow_remote;   /* else anything but loopback is E_CONFIG; for tests */
    struct store
        *_Atomic store; /* NULL: none yet, http_server_attach brings it; what reads it is not ready */
    struct event_ring *ring;
    struct mailbox *mailbox;
    struct branch_listings *listings;       /* may be NULL */
    const struct op_def *const *operations; /* indexed by row of routes.def */
    void *context;
    void (*health)(void *context, struct api_health *out);   /* any thread */
    void (*cluster)(void *context, struct api_cluster *out); /* any thread; NULL: no cluster is told */
    void (*peers)(void *context, struct api_cluster *out);   /* the same, without refreshing the state hash */
    void (*observations)(void *context, struct api_observations *out); /* any thread; may be NULL */
    /* See cluster_report_time_s. Any thread; may be NULL. */
    uint32_t (*report_time_s)(void *context, uint32_t slot, uint32_t stored_s);
    /* Returns a reference to the current map, or NULL if there is none. Any thread; may be NULL. */
    struct path_map *(*path_map)(void *context);
    char *(*metrics)(
        void *context); /* any thread; text of /metrics for the caller to free; NULL: no memory */
    /* What this server shows to members, held for the caller; NULL: no certificate. Any thread; NULL: none ever. */
    struct x509_own *(*own)(void *context);
    uint64_t (*now_ms)(void *context); /* cluster time, any thread */
    /* Records a denied request or a change local to this server. excess: denials of this kind are arriving
     * faster than they are logged. Any thread; may be NULL. */
    void (*audit)(void *context, const struct audit_record *record, bool excess);
    uint32_t request_timeout_ms; /* 0: HTTP_REQUEST_TIMEOUT_MS */
    uint32_t mail_timeout_ms;    /* 0: HTTP_MAIL_TIMEOUT_MS */
};

struct http_server;
/* E_CONFIG (listen address), E_IO (bind), E_NO_MEMORY. A socket that cannot be made is no error: *out has none (http_server_socket), and
 * the port still refuses changes. */
err_t http_server_open(struct http_server **out, const struct api_options *options) MUST_USE;
/* What an address for other machines shows, as PEM; borrowed for the call. */
struct api_tls {
    const char *certificate; /* and those between it and its authority */
    const char *key;
};
/* TLS 1.3 at this address, for proven users alone. On the loop thread. E_FULL; E_IO: no such address here, or the port is taken; E_CERT. */
err_t http_server_add(struct http_server *server, const struct endpoint *at,
                      const struct api_tls *tls) MUST_USE;
/* From now on that is shown at all of them, to new connections. E_NO_MEMORY. */
err_t http_server_show(const struct api_tls *tls) MUST_USE;
/* Replaces the CAs that authenticate clients, for open connections too. NULL trusts none, and so does any
 * error: E_CERT, E_NO_MEMORY. */
err_t http_server_trust_clients(struct http_server *server, const char *pem) MUST_USE;
/* Where the last one listens. */
struct endpoint http_server_remote(const struct http_server *server);
/* Where it listens (port 0 was asked for: the real one). */
struct endpoint http_server_endpoint(const struct http_server *server);
bool http_server_has_socket(const struct http_server *server);
/* The store is there now. Any thread. */
void http_server_attach(struct http_server *server, struct store *store);
/* Answers requests that need the event loop with 503, then closes the sockets and joins the threads. */
void http_server_free(struct http_server *server);

#endif
