/* bootstrap.c - carries the messages of symmetric bootstrap (cluster/join/bootstrap.h). It queries the peers in
 * rounds, and replies to them on the join port until the cluster takes that port over. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/join/fence.h"
#include "cluster/services/bootstrap_disk.h"
#include "cluster/services/join_port.h"
#include "server/daemon/server_parts.h"

enum { QUERY_TIMEOUT_MS = 2000 };

struct query {
    struct bootstrap_run *run;
    struct join_call *call;
    struct endpoint join_port; /* that replied */
    const char *resolver_error;
    char logged[EVENT_TEXT_MAX];
};

struct bootstrap_run {
    struct server *server;
    struct bootstrap core;
    struct join_port *port;
    struct query queries[BOOTSTRAP_PEER_MAX];
    size_t pending;     /* queries of this round */
    size_t next_member; /* the first peer to consider for the next join with a token */
    err_t pledge_err;
    char obstacle[READINESS_TEXT_MAX];
    char rejected_token[JOIN_TOKEN_TEXT_MAX];
};

/* Stops the server, and so frees the run. */
static void fail(struct server *server, err_t err)
{
    server_log_storage_error(server, err);
    server_fail(server, ON_STOP, err);
}

/* False during a join. A server that is about to enter one cluster must not pledge to another. */
static bool is_active(const struct bootstrap_run *run)
{
    return run->server->startup.phase == PHASE_BOOTSTRAPPING;
}

/* ---- replying ---- */

static err_t store_pledge(void *context, const uint8_t initiator[NODE_ID_LEN])
{
    struct bootstrap_run *run = context;
    run->pledge_err = bootstrap_disk_store_pledge(run->server->config->data_dir, initiator);
    return run->pledge_err;
}

static void on_request(void *owner, struct bytes request, const char *remote, join_port_reply_fn answer,
                       void *context)
{
    struct bootstrap_run *run = owner;
    uint8_t reply[JOIN_ANSWER_MAX];
    size_t len = BOOTSTRAP_MESSAGE_LEN;
    err_t err;
    (void)remote;
    if (bootstrap_is_message(request))
        err = is_active(run) ? bootstrap_reply(&run->core, request, reply) : E_STATE;
    else if (fence_is_message(request))
        err = E_NO_CLUSTER;
    else if (enrol_is_request(request))
        err = enrol_refusal_make(E_NO_QUORUM, reply, &len);
    else
        err = join_refusal_make(E_NO_QUORUM, reply, &len);
    answer(context, (struct bytes){reply, err == E_OK ? len : 0});
    if (run->pledge_err != E_OK)
        fail(run->server, run->pledge_err);
}

/* ---- acting on a round ---- */

static const char *obstacle(const struct bootstrap *b, enum bootstrap_status status)
{
    switch (status) {
    case PEER_UNREACHABLE:
        return "does not answer";
    case PEER_UNRESOLVED:
        return "cannot be resolved";
    case PEER_BAD_REPLY:
        return "does not speak this bootstrap protocol; it may run an older release";
    case PEER_WRONG_SERVER:
        return "leads to another listed server or a copy of its data directory";
    case PEER_STALE_PLEDGE:
        return "is part of a different bootstrap attempt; if no server has a cluster, empty all data "
               "directories";
    case PEER_OTHER_LIST:
        return "has a different cluster.peers list";
    case PEER_OTHER_SECRET:
        return b->secret.len != 0 ? "has a different bootstrap secret"
                                  : "is empty, and this server has no bootstrap secret";
    case PEER_MEMBER:
        return bootstrap_has_pledged(b) ? "has a cluster that has not admitted this server yet"
                                        : "already has a cluster; this server needs a join token";
    default:
        return NULL;
    }
}

/* Logs each peer's obstacle when it changes. /readyz shows the main one. */
static void report(struct bootstrap_run *run, size_t main_peer)
{
    snprintf(run->obstacle, sizeof(run->obstacle), "waiting for %.70s to create it",
             run->core.list.peers[BOOTSTRAP_INITIATOR].host);
    for (size_t i = 0; i < run->core.list.count; i++) {
        char text[EVENT_TEXT_MAX];
        const struct host_port *peer = &run->core.list.peers[i];
        const char *what = obstacle(&run->core, run->core.peers[i].status),
                   *detail = run->queries[i].resolver_error;
        if (what == NULL)
            continue;
        if (i == main_peer)
            snprintf(run->obstacle, sizeof(run->obstacle), "%.45s %.64s", peer->host, what);
        snprintf(text, sizeof(text), "%s (join port %d) %s%s%s", peer->host, peer->port + 1, what,
                 detail != NULL ? ": " : "", detail != NULL ? detail : "");
        if (strcmp(text, run->queries[i].logged) != 0)
            event(BOOTSTRAP_WAITING, text);
        memcpy(run->queries[i].logged, text, strlen(text) + 1);
    }
}

static void create(struct bootstrap_run *run)
{
    struct bootstrap_roster roster = {0};
    for (size_t i = 0; i < run->core.list.count; i++) {
        const struct host_port *peer = &run->core.list.peers[i];
        const struct addr *address = &run->queries[i].join_port.addr;
        if (i == run->core.list.self)
            continue;
        struct node_record *row = &roster.nodes[roster.count++];
        *row = (struct node_record){
            .role = NODE_VOTER, .priority = 1, .cluster = {*address, peer->port}, .address = *address};
        memcpy(row->id, run->core.peers[i].reply.sender, NODE_ID_LEN);
        if (host_is_name(peer->host))
            memcpy(row->host, peer->host, sizeof(row->host));
    }
    err_t err = bootstrap_disk_store_roster(run->server->config->data_dir, &roster);
    if (err == E_OK)
        server_advance(run->server, ON_BOOTSTRAP_CREATE);
    else
        fail(run->server, err);
}

static void join_reserved(struct bootstrap_run *run, size_t peer)
{
    const struct bootstrap_message *reply = &run->core.peers[peer].reply;
    struct join_token token = {0};
    err_t err = bootstrap_token(&token, &run->core.secret, reply->cluster_id, reply->ca_fingerprint);
    if (err != E_OK) {
        fail(run->server, err);
        return;
    }
    join_token_format(&token, run->server->join.token);
    join_token_close(&token);
    run->server->join.reserved = true;
    server_join_through(run->server, &run->queries[peer].join_port, ON_BOOTSTRAP_JOIN);
}

/* A replacement server offers the operator's token to the listed members, one in each round. */
static void join_with_token(struct bootstrap_run *run)
{
    char *token = run->server->join.token;
    bool usable = !bootstrap_has_pledged(&run->core) && server_token_read(run->server, token) == E_OK &&
                  token[0] != '\0' && strcmp(token, run->rejected_token) != 0;
    for (size_t i = 0; usable && i < run->core.list.count; i++) {
        size_t peer = run->next_member++ % run->core.list.count;
        if (run->core.peers[peer].status == PEER_MEMBER) {
            server_join_through(run->server, &run->queries[peer].join_port, ON_BOOTSTRAP_JOIN);
            return;
        }
    }
    server_join_close(run->server);
}

void server_bootstrap_done(struct server *server, err_t err)
{
    struct bootstrap_run *run = server->bootstrap;
    bool created = server->startup.cause == ON_BOOTSTRAP_CREATE;
    if (created || server->join.reserved) {
        if (err == E_OK)
            event(BOOTSTRAP_COMPLETE, created ? "created" : "joined", run->core.list.count);
    } else if (err == E_AUTH || err == E_REPLAY || err == E_EXPIRED || err == E_RANGE) {
        memcpy(run->rejected_token, server->join.token, sizeof(run->rejected_token));
    }
}

static void end_round(struct bootstrap_run *run)
{
    size_t peer;
    switch (bootstrap_round_end(&run->core, &peer)) {
    case BOOTSTRAP_WAIT:
        report(run, peer);
        join_with_token(run);
        break;
    case BOOTSTRAP_REPEAT:
        server_bootstrap_round(run->server);
        break;
    case BOOTSTRAP_CREATE:
        create(run);
        break;
    case BOOTSTRAP_JOIN:
        join_reserved(run, peer);
        break;
    }
}

/* ---- querying ---- */

static void on_reply(void *context, const struct join_reply *reply)
{
    struct query *query = context;
    struct bootstrap_run *run = query->run;
    size_t peer = (size_t)(query - run->queries);
    query->join_port = reply->from;
    query->resolver_error = reply->resolver_error;
    if (reply->err == E_NOT_FOUND)
        bootstrap_unresolved(&run->core, peer);
    else if (reply->err == E_OK)
        bootstrap_receive(&run->core, peer, reply->body);
    if (--run->pending == 0 && is_active(run))
        end_round(run);
}

static err_t send_query(struct bootstrap_run *run, size_t peer)
{
    uint8_t request[BOOTSTRAP_MESSAGE_LEN];
    struct join_call_options call = {.server = run->core.list.peers[peer],
                                     .family = server_peer_family(run->server),
                                     .request = BYTES_OF(request),
                                     .reply_max = BOOTSTRAP_MESSAGE_LEN,
                                     .timeout_ms = QUERY_TIMEOUT_MS,
                                     .done = on_reply,
                                     .context = &run->queries[peer]};
    call.server.port++; /* The join port follows the cluster port. */
    run->queries[peer].run = run;
    run->pending++;
    err_t err = bootstrap_query(&run->core, peer, request);
    return err == E_OK ? join_call_start(&run->queries[peer].call, &run->server->loop, &call) : err;
}

void server_bootstrap_round(struct server *server)
{
    struct bootstrap_run *run = server->bootstrap;
    if (run->pending > 0)
        return;
    err_t err = bootstrap_round_begin(&run->core, &rng_system);
    for (size_t i = 0; i < run->core.list.count && err == E_OK; i++)
        if (i != run->core.list.self)
            err = send_query(run, i);
    if (err != E_OK)
        fail(server, err);
}

/* ---- the run ---- */

static err_t open_run(struct server *server)
{
    struct bootstrap_run *run = server->bootstrap = malloc(sizeof(*run));
    if (run == NULL)
        return E_NO_MEMORY;
    *run = (struct bootstrap_run){
        .server = server,
        .core = {.list = server->config->peers, .store_pledge = store_pledge, .context = run},
        .obstacle = "contacting cluster.peers"};
    secret_copy(&run->core.secret, &server->bootstrap_secret);
    err_t err = bootstrap_init(&run->core);
    return err == E_OK ? bootstrap_disk_open(&run->core, server->config->data_dir,
                                             server->config->node_key_file, &rng_system)
                       : err;
}

void server_bootstrap_begin(struct server *server)
{
    char text[ADDR_TEXT_MAX];
    struct endpoint at = {server->config->cluster.addr, (uint16_t)(server->config->cluster.port + 1)};
    err_t err = open_run(server);
    if (err == E_EXISTS) {
        server_bootstrap_close(server);
        server_advance(server, ON_BOOTSTRAP_REFUSED);
        return;
    }
    if (err != E_OK) {
        fail(server, err);
        return;
    }
    err = join_port_listen(&server->bootstrap->port, &server->loop, &at, on_request, server->bootstrap);
    if (err == E_OK) {
        server_bootstrap_round(server);
    } else {
        event(SOCKET_ERROR, "bind", endpoint_format(&at, text), err_text(err));
        server_fail(server, ON_STOP, err);
    }
}

void server_bootstrap_close(struct server *server)
{
    struct bootstrap_run *run = server->bootstrap;
    if (run == NULL)
        return;
    for (size_t i = 0; i < BOOTSTRAP_PEER_MAX; i++)
        join_call_cancel(run->queries[i].call);
    if (run->port != NULL)
        join_port_stop(run->port, NULL, NULL);
    bootstrap_close(&run->core);
    secret_wipe(run->rejected_token, sizeof(run->rejected_token));
    free(run);
    server->bootstrap = NULL;
}

const char *server_bootstrap_obstacle(const struct server *server)
{
    return server->bootstrap->obstacle;
}

bool server_bootstrap_has_pledged(const struct server *server)
{
    return server->bootstrap != NULL && bootstrap_has_pledged(&server->bootstrap->core);
}
