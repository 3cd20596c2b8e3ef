/* http_server.h - the HTTP transport of the REST API, which runs libmicrohttpd on its own threads.
 *
 * Reads use LMDB read transactions and do not involve the event loop. Writes go through the mailbox, and the
 * connection is suspended until the loop has answered. Only http_server*.c include microhttpd.h. */
#ifndef API_HTTP_HTTP_SERVER_H
#define API_HTTP_HTTP_SERVER_H

#include "api/server_status.h"
#include "base/addr.h"
#include "base/event.h"
#include "proto/crypto/x509.h"
#include "storage/record_access.h"
#include "storage/store.h"

enum {
    HTTP_CONNECTION_MAX = 256,  /* for each listener */
    HTTP_CONNECTION_BUSY = 192, /* From this count on, each new connection closes the slowest one. */
    HTTP_REMOTE_MAX = 4,        /* TLS listeners */
    HTTP_PROXY_MAX = 8,
    HTTP_BODY_MAX = 65536,      /* bytes of a request body; a larger one gets status 413 */
    HTTP_POLICY_MAX = 24 << 20, /* the same for a policy or branches; it fits the largest cluster */
    HTTP_LARGE_MAX = 8,         /* concurrent bodies above HTTP_BODY_MAX; a further one gets status 503 */
    /* If the loop takes longer, the response has status 503 and the outcome is unknown. */
    HTTP_MAIL_TIMEOUT_MS = 5000,
    /* A connection is closed if it completes no request this long after it opened or was last answered,
     * unless HTTP_PROGRESS_MIN bytes of an authorized body or of a response were transferred. */
    HTTP_REQUEST_TIMEOUT_MS = 15000,
    HTTP_PROGRESS_MIN = 16384,
};

struct api_options {
    struct endpoint listen; /* the plain HTTP port; family 0: none */
    /* The path of a Unix socket for root and the process's group; it is copied. With a socket, other users
     * need a token to write on the port. NULL: there is none, and every local user may write on the port. */
    const char *socket;
    struct prefix proxies[HTTP_PROXY_MAX]; /* trusted reverse proxies; unused entries are zero */
    bool port_writes;                      /* Every local user may write on the port, despite the socket. */
    bool port_read_only;         /* Without port_writes, even root needs a token to write on the port. */
    bool allow_remote;           /* For tests: listen need not be a loopback address. */
    struct store *_Atomic store; /* NULL until http_server_attach; routes that need it are not ready. */
    struct event_ring *ring;
    struct mailbox *mailbox;
    struct branch_listings *listings;       /* may be NULL */
    const struct op_def *const *operations; /* indexed by row of routes.def */

    /* Any thread may call the following functions. */
    void *context;
    void (*health)(void *context, struct api_health *out);
    void (*cluster)(void *context, struct api_cluster *out); /* may be NULL */
    void (*peers)(void *context, struct api_cluster *out);   /* the same, without refreshing the state hash */
    void (*observations)(void *context, struct api_observations *out); /* may be NULL */
    /* See cluster_report_time_s. May be NULL. */
    uint32_t (*report_time_s)(void *context, uint32_t slot, uint32_t stored_s);
    /* Returns a reference to the current map, or NULL if there is none. May be NULL. */
    struct path_map *(*path_map)(void *context);
    /* Returns the text of /metrics, which the caller frees, or NULL if there is no memory. */
    char *(*metrics)(void *context);
    /* Returns a reference to the certificate that members see, or NULL if there is none. May be NULL. */
    struct x509_own *(*own)(void *context);
    uint64_t (*now_ms)(void *context); /* cluster time */
    /* Records a denied request or a change local to this server. excess: denials of this kind are arriving
     * faster than they are logged. May be NULL. */
    void (*audit)(void *context, const struct audit_record *record, bool excess);

    uint32_t request_timeout_ms; /* 0: HTTP_REQUEST_TIMEOUT_MS */
    uint32_t mail_timeout_ms;    /* 0: HTTP_MAIL_TIMEOUT_MS */
};

/* The credentials of the TLS listeners, as PEM. They are borrowed for the duration of a call. */
struct api_tls {
    const char *certificate; /* followed by its intermediate CAs */
    const char *key;
};

struct http_server;

/* Returns E_CONFIG if listen is not a loopback address, E_IO if it cannot be bound, or E_NO_MEMORY. If the
 * Unix socket cannot be created, the server runs without it (see http_server_has_socket), and writes on the
 * port remain restricted. */
err_t http_server_open(struct http_server **out, const struct api_options *options);
/* Adds a TLS 1.3 listener that requires authentication. Call it on the loop thread. Returns E_FULL, E_CERT, or
 * E_IO if the address is not local or the port is in use. */
err_t http_server_add(struct http_server *server, const struct endpoint *at, const struct api_tls *tls);
/* Replaces the credentials that every TLS listener presents to new connections. Returns E_NO_MEMORY. */
err_t http_server_show(const struct api_tls *tls);
/* Replaces the CAs that authenticate clients, for open connections too. NULL trusts none, and so does any
 * error: E_CERT, E_NO_MEMORY. */
err_t http_server_trust_clients(struct http_server *server, const char *pem);
/* Returns the endpoint of the TLS listener that was added last. */
struct endpoint http_server_remote(const struct http_server *server);
/* Returns the endpoint of the plain HTTP port, with the assigned port number if 0 was requested. */
struct endpoint http_server_endpoint(const struct http_server *server);
bool http_server_has_socket(const struct http_server *server);
/* Makes the store available to the routes. Any thread may call it. */
void http_server_attach(struct http_server *server, struct store *store);
/* Answers requests that need the event loop with 503, then closes the sockets and joins the threads. */
void http_server_free(struct http_server *server);

#endif
