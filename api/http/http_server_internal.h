/* http_server_internal.h - what http_server*.c share; nobody else includes it, so that microhttpd.h stays
 * here. Calls go one way: request, suspend, user and audit, connection, tls. */
#ifndef API_HTTP_HTTP_SERVER_INTERNAL_H
#define API_HTTP_HTTP_SERVER_INTERNAL_H

#include <gnutls/abstract.h>
#include <gnutls/x509.h>
#include <microhttpd.h>
#include <pthread.h>

#include "api/http/guess.h"
#include "api/http/http_server.h"
#include "api/http/user.h"
#include "api/mailbox.h"
#include "api/route.h"

/* A connection, to be cut when it takes too long. fd is a copy of its socket, so that it cannot become
 * another one. */
struct http_connection {
    int fd; /* -1: free */
    const struct http_door *door;
    bool waits;         /* for the loop: not for its client */
    bool owes_response; /* The request is complete, and the response is not. */
    uint64_t deadline_ms;
    uint64_t taken; /* octets that its client had read when it was looked at last */
};

/* A way in. */
struct http_door {
    struct http_server *server;
    bool is_socket;
    bool is_remote; /* by TLS */
    struct endpoint at;
    struct MHD_Daemon *daemon; /* NULL: not there */
};

/* An answer that goes on (http_server_suspend.c). */
enum { HTTP_STREAM_MAX = 32 };
struct http_stream {
    bool open;
    bool rests; /* suspended: nothing is new */
    char *text; /* on its way; heap */
    size_t at;
    uint64_t quiet_ms, end_ms;
    uint64_t recheck_ms; /* when an idle stream next checks its credential */
    uint64_t seen;       /* the last event when it looked last: the ring may leave some out */
    struct exchange *next;
};

/* One request with its answer; MHD's thread owns it, from the request line to the completed answer. */
struct exchange {
    struct http_server *server;
    struct MHD_Connection *connection;
    const struct http_door *door;
    bool by_trusted_proxy;
    bool is_remote; /* over TLS or through any proxy, and so without the rights of a local user */
    struct api_user user;
    const char *subject_problem;         /* why a trusted client certificate names no user, or NULL */
    uint8_t token_hash[ACCESS_HASH_LEN]; /* of the token that gives the user its role */
    char target[TARGET_MAX + 2];         /* as sent; one octet longer than TARGET_MAX when it was longer */
    bool begun;                          /* the headers were looked at */
    enum method method;
    struct operation_mark mark; /* zeros: no Idempotency-Key came */
    uint8_t *body;
    size_t body_len;
    size_t body_cap;
    bool is_large; /* counted in server->large */
    struct request request;
    struct reply reply;
    const struct op_def *operation; /* set once the request is deferred to the event loop */
    /* Of a deferred one, under the server's lock: */
    bool answered;
    uint64_t mail_id;
    uint64_t deadline_ms;
    struct http_stream stream;
    struct exchange *next; /* in server->waiting */
    bool is_waiting;
};

struct http_server {
    struct api_options options;
    char *socket_path; /* options.socket: the configuration that it came from goes at a reload */
    struct http_door port, socket, remote[HTTP_REMOTE_MAX];
    size_t remote_count;
    pthread_mutex_t client_cas_lock;
    gnutls_x509_trust_list_t client_cas; /* NULL: client certificates are not accepted */
    struct guess guess;                  /* under the lock, as the next two */
    uint64_t refused_ms;                 /* refused requests are counted since then, */
    unsigned refused_told[2];            /* of nobody proven, and of others */
    pthread_t watcher;                   /* sleeps until the next deadline */
    pthread_mutex_t lock;
    pthread_cond_t changed;
    bool stopping; /* no new deferred requests */
    bool watcher_ends;
    unsigned active;          /* requests without completed answer */
    unsigned suspended;       /* connections that MHD holds back for us */
    unsigned large;           /* bodies above HTTP_BODY_MAX */
    struct exchange *waiting; /* for mail */
    struct exchange *streams;
    size_t stream_count;
    struct http_connection
        connections[(2 + HTTP_REMOTE_MAX) *
                    HTTP_CONNECTION_MAX]; /* as many by each door: who fills one shuts nobody out */
};

#define HTTP_IDEMPOTENCY_KEY "Idempotency-Key"

/* http_server_request.c: MHD's callbacks */
void *http_on_target(void *door, const char *target, struct MHD_Connection *connection);
enum MHD_Result http_on_request(void *server, struct MHD_Connection *connection, const char *url,
                                const char *method, const char *version, const char *data, size_t *data_len,
                                void **exchange);
void http_on_completed(void *server, struct MHD_Connection *connection, void **exchange,
                       enum MHD_RequestTerminationCode code);
enum MHD_Result http_send(struct exchange *x);

/* http_server_user.c: who asks, by which way, and may he? What is wrong stands in the reply. */
void http_find_client(struct exchange *x); /* first: its address, and whether it is local */
void http_find_user(struct exchange *x);
void http_check_role(struct exchange *x); /* once the path is known */
/* Checks that the request's token or certificate, if any, is valid now. E_NOT_FOUND: revoked, expired or no
 * longer trusted. E_NO_QUORUM: this server cannot tell. */
err_t http_credential_status(struct exchange *x);
void http_check_credential(struct exchange *x); /* puts that error in the reply */
/* http_server_tls.c: libgnutls asks for what it shows. */
gnutls_certificate_retrieve_function3 http_tls_certificate;
void http_tls_forget(void);
/* Requests a client certificate in the handshake of a new connection if a client CA is configured. */
void http_tls_begin(struct http_server *server, struct MHD_Connection *connection);
/* The name in the certificate that the user has shown, if it is a good one. */
bool http_tls_user(struct exchange *x, char name[ACCESS_NAME_MAX]);
/* http_server_audit.c: who asks for what, for the audit trail. */
void http_describe(struct exchange *x, bool with_body, struct audit_record *out);
/* By what the request is known if it comes again: once its body is there. */
void http_mark(struct exchange *x);
/* It was refused with 401, 403 or 429: the log and the trail have it, but for what comes too fast. */
void http_refused(struct exchange *x);
/* It changed something of this server alone, and is done: the trail has it when it can. */
void http_done(struct exchange *x);

/* http_server_connection.c */
uint64_t http_now_ms(void); /* monotonic */
void http_on_connection(void *door, struct MHD_Connection *connection, void **slot,
                        enum MHD_ConnectionNotificationCode code);
/* Extends the deadline if the len bytes just added to the body complete another HTTP_PROGRESS_MIN. */
void http_body_progressed(struct exchange *x, size_t len);
/* The request is complete. The time that the server takes for the response does not count against the client. */
void http_begin_work(struct exchange *x);
/* There is something to send, and the client has the full timeout to read it. */
void http_expect_reading(struct exchange *x);
/* These three need the lock. A held connection has no deadline. */
void http_hold(struct exchange *x, bool hold);
void http_connection_rearm(struct http_server *server, struct http_connection *slot);
void http_connections_expire(struct http_server *server, uint64_t now, uint64_t *next);

/* http_server_suspend.c */
struct MHD_Response *http_stream_open(struct exchange *x); /* NULL: too many streams */
void http_stream_close(struct exchange *x);
/* Suspends the connection and passes op to the event loop. False: the reply has a problem instead. */
bool http_defer(struct exchange *x, struct op *op);
void *http_watch(void *server);
/* Ends all suspended requests with 503 and waits a while for the answers to go out. */
void http_drain(struct http_server *server);

#endif
