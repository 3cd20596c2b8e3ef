/* server.h - the shell around the core: one libuv loop with the UDP socket, the timer, the pool, the
 * cluster, the mailbox of the API and the signals. What a turn wants sent goes out together at its end. */
#ifndef SERVER_DAEMON_SERVER_H
#define SERVER_DAEMON_SERVER_H

#include "base/event.h"
#include "server/config/config.h"

struct server_options {
    struct ksd_config *config; /* taken */
    struct event_ring *ring;
    const char *join_token; /* first start: join with it; NULL: as the configuration says */
    bool found;             /* first start: found a new cluster, if the configuration has no cluster.join */
    /* SIGHUP: reads the configuration again, on a pool thread. */
    err_t (*reload)(void *context, struct ksd_config **out, struct conf_error *error);
    void *context;
};

struct server;
/* Binds sockets, drops privileges, opens the cluster. Reports what fails as an event. */
err_t server_open(struct server **out, const struct server_options *options) MUST_USE;
/* Until SIGTERM, SIGINT or a fatal error. E_OK after an orderly stop. */
err_t server_run(struct server *server) MUST_USE;
void server_free(struct server *server); /* NULL is fine */

/* Returns false and explains on stderr if the HTTPS certificate and key files are readable but unusable. */
bool server_web_check(const struct config_api *api);

#endif
