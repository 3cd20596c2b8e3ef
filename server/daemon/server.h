/* server.h - the key server process. One libuv loop runs from server_run until the server stops. It owns the
 * sockets, timers and signals, and drives the startup state machine (startup.h), the cluster and the core. */
#ifndef SERVER_DAEMON_SERVER_H
#define SERVER_DAEMON_SERVER_H

#include "base/event.h"
#include "server/config/config.h"

struct server_options {
    struct ksd_config *config; /* The server takes ownership. */
    struct event_ring *ring;
    const char *join_token; /* ksd --join, or NULL */
    bool init;              /* ksd --init */
    /* Reads the configuration again after SIGHUP, on a worker thread. */
    err_t (*reload)(void *context, struct ksd_config **out, struct conf_error *error);
    void *context;
};

struct server;
/* Binds the GDOI port if possible, and enters the sandbox. Every thread must have blocked the signals of
 * signals.h. Errors are logged. */
err_t server_open(struct server **out, const struct server_options *options);
/* Starts up and serves until SIGTERM, SIGINT or a fatal error. Returns E_OK after a signal. */
err_t server_run(struct server *server);
void server_free(struct server *server); /* accepts NULL */
/* Ends the process's worker threads, after its last server. They must release their OpenSSL state before OpenSSL's
 * exit handler runs. */
void server_end_threads(void);

/* Returns false if the HTTPS certificate and key files are readable but unusable. The cause is put in error's
 * message or, if error is NULL, printed on stderr. */
bool server_web_check(const struct config_api *api, struct conf_error *error);

#endif
