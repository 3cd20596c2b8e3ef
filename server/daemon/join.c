/* join.c - obtains this server's cluster: opens the data directory, creates a cluster in it, or joins one.
 *
 * A join has three steps. It locates a server, requests a certificate from it (cluster/services/joiner.h), and opens the
 * data directory, which then holds that certificate. The event loop keeps running during the first two. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "base/conf/saved_text.h"
#include "base/conf/saved_word.h"
#include "base/err_errno.h"
#include "cluster/cluster_admin.h"
#include "server/daemon/server_parts.h"
#include "server/data_owner.h"

enum { PROBE_TIMEOUT_MS = 1000 };

err_t server_token_read(const struct server *server, char out[JOIN_TOKEN_TEXT_MAX])
{
    const char *given = server->options.join_token;
    const char *file = server->config->token_file;
    out[0] = '\0';
    if (given != NULL) {
        struct bytes word = saved_word(bytes_of_text(given));
        if (word.len >= JOIN_TOKEN_TEXT_MAX)
            return E_LIMIT;
        snprintf(out, JOIN_TOKEN_TEXT_MAX, "%.*s", (int)word.len, (const char *)word.data);
        return E_OK;
    }
    int fd = file[0] != '\0' ? open(file, O_RDONLY | O_CLOEXEC | O_NOCTTY | O_NONBLOCK) : -1;
    if (fd < 0) /* The file may not exist yet, or may have been removed after the join. */
        return file[0] == '\0' || errno == ENOENT ? E_OK : err_of_errno(errno);
    err_t err = saved_word_read(fd, out, JOIN_TOKEN_TEXT_MAX);
    close(fd);
    return err == E_MISSING ? E_OK : err;
}

void server_log_storage_error(const struct server *server, err_t err)
{
    if (err != E_PERMISSION || !data_owner_tell_denied(server->config->data_dir))
        cluster_log_failure(err == E_CRYPTO ? "keys and certificates" : server->config->data_dir, err);
}

/* ---- ending an attempt ---- */

void server_join_close(struct server *server)
{
    if (server->join.holds_signals)
        server_signals_hold(server, false);
    join_call_cancel(server->join.call);
    joiner_close(&server->join.joiner);
    secret_wipe(&server->join, sizeof(server->join));
}

/* Reports the outcome to the requester and then to the state machine. why may be NULL. */
static void conclude(struct server *server, enum startup_event event, err_t err, const char *why)
{
    if (server->command.op != NULL)
        server_command_done(server, err, why);
    else if (server->bootstrap != NULL)
        server_bootstrap_done(server, err);
    server_join_close(server);
    if (err == E_OK)
        server_advance(server, event);
    else
        server_fail(server, event, err);
}

static void fail_join(struct server *server, err_t err)
{
    event(JOIN_FAILED, join_why(err));
    conclude(server, ON_JOIN_FAILED, err, NULL);
}

/* ---- the data directory ---- */

enum open_mode { OPEN_IF_PRESENT, OPEN_JOINED, OPEN_NEW };

/* Concludes the attempt and returns true, unless the mode is OPEN_IF_PRESENT and there is no cluster. */
static bool open_cluster(struct server *server, enum open_mode mode)
{
    bool logged = false;
    struct cluster_options options = server_cluster_options(server);
    options.create = mode == OPEN_NEW;
    options.error_logged = &logged;
    err_t err = cluster_open(&server->cluster, &options);
    if (err == E_NO_CLUSTER && mode == OPEN_IF_PRESENT)
        return false;
    if (err != E_OK && !logged && server->command.op == NULL)
        server_log_storage_error(server, err);
    conclude(server, err == E_OK ? ON_OPENED : ON_OPEN_FAILED, err, NULL);
    return true;
}

void server_cluster_create(struct server *server)
{
    open_cluster(server, OPEN_NEW);
}

/* Both start a join if they find a token, and return false otherwise. */
static bool use_saved_token(struct server *server)
{
    struct endpoint at;
    if (cluster_rejoin_load(server->config->data_dir, &at, server->join.token) != E_OK)
        return false;
    server_join_through(server, &at, ON_TOKEN_FOUND);
    return true;
}

static bool use_configured_token(struct server *server)
{
    struct join *join = &server->join;
    if (server->config->join.host[0] == '\0' || server_token_read(server, join->token) != E_OK ||
        join->token[0] == '\0')
        return false;
    join->server = server->config->join;
    server_advance(server, ON_TOKEN_FOUND);
    return true;
}

void server_token_check(struct server *server)
{
    use_configured_token(server);
}

void server_cluster_open(struct server *server)
{
    if (open_cluster(server, OPEN_IF_PRESENT) || use_saved_token(server))
        return;
    err_t err = server_token_read(server, server->join.token);
    server_join_close(server);
    if (err != E_OK) {
        event(JOIN_FAILED, err_text(err));
        server_fail(server, ON_OPEN_FAILED, err);
    } else if (!use_configured_token(server)) {
        server_advance(server, ON_EMPTY);
    }
}

/* ---- requesting a certificate ---- */

static void send_request(struct server *server, unsigned delay_ms);

static void on_reply(void *context, const struct join_reply *reply)
{
    struct server *server = context;
    struct cluster_options options = server_cluster_options(server);
    err_t err = reply->err == E_OK ? joiner_receive(&server->join.joiner, &options, reply->body) : reply->err;
    if (err == E_OK)
        open_cluster(server, OPEN_JOINED);
    else if (joiner_should_retry(&server->join.joiner, err))
        send_request(server, JOIN_PAUSE_MS);
    else
        fail_join(server, err);
}

static void send_request(struct server *server, unsigned delay_ms)
{
    struct join *join = &server->join;
    struct join_call_options call = {.server = join->server,
                                     .request = {join->joiner.request, join->joiner.request_len},
                                     .reply_max = JOIN_ANSWER_MAX,
                                     .delay_ms = delay_ms,
                                     .timeout_ms = JOIN_TIMEOUT_MS,
                                     .done = on_reply,
                                     .context = server};
    err_t err = join_call_start(&join->call, &server->loop, &call);
    if (err != E_OK)
        fail_join(server, err);
}

static void request_certificate(struct server *server, const struct addr *address)
{
    struct join *join = &server->join;
    if (open_cluster(server, OPEN_IF_PRESENT))
        return; /* An earlier attempt got far enough that the data directory belongs to a cluster. */
    struct cluster_options options = server_cluster_options(server);
    addr_format(address, join->server.host);
    /* The request consumes the token, so a stop waits for the reply. A join that was configured instead of
     * commanded or bootstrapped is part of starting the process, and can be interrupted. */
    join->holds_signals = server->startup.cause != ON_TOKEN_FOUND;
    server_signals_hold(server, join->holds_signals);
    err_t err = joiner_init(&join->joiner, &options, join->token, join->reserved);
    if (err == E_OK)
        send_request(server, 0);
    else
        fail_join(server, err);
}

/* ---- locating a server ---- */

static void on_located(void *context, const struct join_reply *reply)
{
    struct server *server = context;
    char why[OP_CAUSE_MAX];
    if (reply->err != E_OK) {
        snprintf(why, sizeof(why), "cannot resolve %.100s: %s", server->join.server.host,
                 reply->resolver_error);
        if (server->command.op == NULL)
            event(JOIN_FAILED, why);
        conclude(server, ON_JOIN_FAILED, E_IO, why);
    } else if (server_is_running(server)) { /* This process exits, and the next one sends the request. */
        bool saved = cluster_rejoin(server->cluster, &reply->from, server->join.token) == E_OK;
        server_command_done(server, saved ? E_OK : E_EXISTS, NULL);
        server_join_close(server);
    } else {
        request_certificate(server, &reply->from.addr);
    }
}

/* A name can have several addresses. Any key server replies to a bootstrap query, even without the secret, so
 * that query finds a working address sooner than a join request would. */
void server_join_begin(struct server *server)
{
    uint8_t probe[BOOTSTRAP_MESSAGE_LEN];
    struct join_call_options call = {.server = server->join.server,
                                     .family = server_peer_family(server),
                                     .request = BYTES_OF(probe),
                                     .reply_max = BOOTSTRAP_MESSAGE_LEN,
                                     .timeout_ms = PROBE_TIMEOUT_MS,
                                     .assume_last = true,
                                     .done = on_located,
                                     .context = server};
    err_t err = bootstrap_message_encode(&(struct bootstrap_message){.kind = BOOTSTRAP_QUERY}, NULL, probe);
    if (err == E_OK)
        err = join_call_start(&server->join.call, &server->loop, &call);
    if (err != E_OK)
        fail_join(server, err);
}

void server_join_through(struct server *server, const struct endpoint *at, enum startup_event cause)
{
    addr_format(&at->addr, server->join.server.host);
    server->join.server.port = at->port;
    server_advance(server, cause);
}
