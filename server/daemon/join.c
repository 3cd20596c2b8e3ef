/* join.c - finds the cluster of a server whose data directory is empty: by symmetric bootstrap,
 * by a join token, or by an operator's command. The API answers meanwhile, and members are not served. A
 * server never creates a cluster on its own, because it may have lost its disk while its cluster is still
 * running (docs/design/decisions/0018). */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/saved_text.h"
#include "base/conf/saved_word.h"
#include "base/err_errno.h"
#include "base/tcp_ask.h"
#include "base/text/hex.h"
#include "server/data_owner.h"
#include "server/daemon/server_parts.h"
#include "server/rest/rest.h"

enum {
    SEEN_WITHIN_MS = 3000
}; /* of its founding, the cluster can be looked at; if not, that is told all the same */

err_t server_join_token(const struct server *server, char out[JOIN_TOKEN_TEXT_MAX])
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
    if (fd < 0) /* not there yet, or removed after the join */
        return file[0] == '\0' || errno == ENOENT ? E_OK : err_of_errno(errno);
    err_t err = saved_word_read(fd, out, JOIN_TOKEN_TEXT_MAX);
    close(fd);
    return err == E_MISSING ? E_OK : err;
}

/* A key server replies to a bootstrap query even without the secret. */
static bool answers(const struct endpoint *at)
{
    enum { LIMIT_MS = 1000 };
    uint8_t query[BOOTSTRAP_MESSAGE_LEN], reply[BOOTSTRAP_MESSAGE_LEN];
    size_t len;
    return bootstrap_message_encode(&(struct bootstrap_message){.kind = BOOTSTRAP_QUERY}, NULL, query) == E_OK &&
           tcp_ask(at, BYTES_OF(query), reply, sizeof(reply), &len, LIMIT_MS) == E_OK;
}

/* Blocks, as the join request itself does: this server has no members to serve yet. */
static err_t resolve_join(const struct server *server, const struct host_port *join, struct endpoint *out,
                          char why[OP_CAUSE_MAX])
{
    struct host_addresses found;
    host_resolve(join->host, server_peer_family(server), &found);
    *out = (struct endpoint){found.list[0], join->port};
    for (size_t i = 1; i < found.count && !answers(out); i++)
        out->addr = found.list[i];
    if (found.count > 0)
        return E_OK;
    snprintf(why, OP_CAUSE_MAX, "cannot resolve %.100s: %s", join->host, found.error);
    return E_IO;
}

/* With what options and configuration tell. */
static err_t begin_as_told(struct server *server)
{
    char token[JOIN_TOKEN_TEXT_MAX];
    bool joins = server->config->join.host[0] != '\0';
    err_t err = server_join_token(server, token);
    if (err != E_OK) {
        event(JOIN_FAILED, err_text(err));
        return err;
    }
    struct cluster_origin origin = {.found = server->options.found && !joins && server->config->peers.count == 0};
    err = server_cluster_open(server, &origin);
    if (err == E_NO_CLUSTER && joins && token[0] != '\0') {
        char why[OP_CAUSE_MAX];
        origin.token = token;
        err = resolve_join(server, &server->config->join, &origin.join, why);
        if (err == E_OK)
            err = server_cluster_open(server, &origin);
        else
            event(JOIN_FAILED, why);
    }
    secret_wipe(token, sizeof(token));
    return err;
}

/* ---- the init and join operations ---- */

enum { JOIN_PORT_DEFAULT = 8482 };

struct join_input {
    struct host_port server;
    char token[JOIN_TOKEN_TEXT_MAX];
};

static err_t check_can_begin(struct op *op)
{
    const struct server *server = op->server;
    if (server->cluster != NULL)
        return E_EXISTS;
    bool waiting = server_awaited_why(server, &server->config->cluster.addr, op->cause) || server_name_awaited(server, op->cause);
    return waiting ? E_STATE : E_OK;
}

/* A success is reported once the new cluster shows in the API. */
static err_t conclude(struct op *op, err_t err)
{
    if (err != E_OK) {
        reply_problem(&op->reply, err == E_EXISTS ? PROBLEM_HAS_CLUSTER : PROBLEM_CONFLICT, "%s: %s", op->def->subject,
                      op->cause[0] != '\0' ? op->cause : err_text(err));
        return err;
    }
    op->server->founding = op;
    op->quorum_deadline_ms = clock_mono_ms(&clock_system) + SEEN_WITHIN_MS;
    return E_OK;
}

void server_founding_look(struct server *server)
{
    struct op *op = server->founding;
    if (op == NULL)
        return;
    server_peers_update(server);
    if (server->peers.node_count == 0 && clock_mono_ms(&clock_system) < op->quorum_deadline_ms)
        return;
    server->founding = NULL;
    op_finish(op, E_OK);
}

/* A server that had a cluster when the request arrived learns its new ID only after a restart. */
static json_t *render_node_id(struct op *op)
{
    char id[2 * NODE_ID_LEN + 1];
    return json_pack("{s:s}", "node_id", op->cluster != NULL ? "new" : hex_text(id, cluster_node_id(op->server->cluster), NODE_ID_LEN));
}

static err_t run_init(struct op *op)
{
    struct server *server = op->server;
    char text[HOST_PORT_TEXT_MAX];
    err_t err = check_can_begin(op);
    if (err != E_OK)
        return conclude(op, err);
    err = E_STATE;
    if (server->config->join.host[0] != '\0')
        op_cause(op, "this server is configured to join %.100s (cluster.join)", host_port_format(&server->config->join, text));
    else if (server->config->peers.count > 0)
        op_cause(op, "the servers in cluster.peers create their cluster automatically");
    else
        err = server_cluster_open(server, &(struct cluster_origin){.found = true});
    if (err == E_OK)
        event(CLUSTER_FOUNDED, hex_text(text, cluster_node_id(server->cluster), NODE_ID_LEN));
    return conclude(op, err);
}

const struct op_def op_cluster_init = {
    .subject = "Bootstrapping the cluster",
    .flags = OP_NO_CLUSTER | OP_AUDIT_AFTER,
    .run = run_init,
    .render = render_node_id,
};

static void parse_join(struct op *op, struct call *call)
{
    struct join_input *join = op->data;
    const char *server = json_string_value(json_object_get(call->json, "server"));
    const char *token = json_string_value(json_object_get(call->json, "token"));
    if (server == NULL || host_port_parse(&join->server, server, JOIN_PORT_DEFAULT) != E_OK)
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "server: expected \"host\" or \"host:port\" of a key server's join port");
    else if (token == NULL || *token == '\0' || strlen(token) >= sizeof(join->token))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "token: expected the output of 'ksctl cluster token' on a server of the cluster");
    else
        memcpy(join->token, token, strlen(token) + 1);
}

/* A server that was removed or rolled back exits, and its next process joins under a new ID. */
static err_t rejoin(struct op *op)
{
    const struct join_input *join = op->data;
    struct cluster_status status;
    struct endpoint at;
    cluster_status(op->cluster, &status);
    err_t err = status.removed || status.silent ? resolve_join(op->server, &join->server, &at, op->cause) : E_EXISTS;
    if (err == E_OK && cluster_rejoin(op->cluster, &at, join->token) != E_OK)
        err = E_EXISTS;
    return err == E_OK ? op_finish(op, E_OK) : conclude(op, err);
}

static err_t run_join(struct op *op)
{
    const struct join_input *join = op->data;
    struct cluster_origin origin = {.token = join->token};
    if (op->cluster != NULL)
        return rejoin(op);
    err_t err = check_can_begin(op);
    if (err == E_OK && server_bootstrap_has_pledged(op->server)) {
        op_cause(op, "this server is committed to a bootstrap; empty its data directory and restart it to join with a token");
        err = E_STATE;
    }
    if (err == E_OK)
        err = resolve_join(op->server, &join->server, &origin.join, op->cause);
    if (err == E_OK)
        err = server_cluster_open(op->server, &origin);
    if (err != E_OK && err != E_EXISTS && op->cause[0] == '\0')
        op_cause(op, "%s", join_why(err));
    return conclude(op, err);
}

const struct op_def op_cluster_join = {
    .subject = "Joining the cluster",
    .flags = OP_NO_CLUSTER | OP_AUDIT_AFTER | OP_SECRET_BODY | OP_SLOW,
    .size = sizeof(struct join_input),
    .fields = "server token",
    .parse = parse_join,
    .run = run_join,
    .render = render_node_id,
};

/* ---- until then ---- */

static const char *what_to_do(const struct server *server)
{
    return server->config->join.host[0] != '\0'
               ? "waiting for ksctl cluster join SERVER TOKEN or the join token file"
               : "waiting for ksctl cluster join SERVER TOKEN or ksctl cluster init";
}

static bool token_came(struct server *server)
{
    char token[JOIN_TOKEN_TEXT_MAX];
    bool came =
        server->config->join.host[0] != '\0' && server_join_token(server, token) == E_OK && token[0] != '\0';
    secret_wipe(token, sizeof(token));
    return came;
}

static bool word_came(struct server *server, bool second)
{
    return server->cluster != NULL || (second && token_came(server));
}

static err_t wait_for_cluster(struct server *server)
{
    char why[API_REASON_MAX];
    snprintf(why, sizeof(why), "no cluster yet: %s", what_to_do(server));
    event(NO_CLUSTER, what_to_do(server));
    err_t err = server_wait(server, word_came, why);
    return err == E_OK && server->cluster == NULL ? begin_as_told(server) : err;
}

/* Whoever knows the file has named it. */
static uint64_t files_named(void)
{
    return event_count(EV_NODE_KEY_FAILED) + event_count(EV_WAL_DAMAGED) + event_count(EV_JOIN_FAILED) +
           event_count(EV_SOCKET_ERROR);
}

err_t server_cluster_begin(struct server *server)
{
    uint64_t named = files_named();
    err_t err = begin_as_told(server);
    if (err == E_NO_CLUSTER && server->config->peers.count > 0)
        err = server_bootstrap(server);
    if (err == E_NO_CLUSTER)
        err = wait_for_cluster(server);
    const char *dir = server->config->data_dir; /* A reload while waiting replaces the configuration. */
    bool told = err == E_OK || err == E_OLD_BUILD || err == E_CANCELED || files_named() != named;
    if (!told && (err != E_PERMISSION || !data_owner_tell_denied(dir)))
        event(STORAGE_FAILED, dir, err_text(err));
    return err;
}
