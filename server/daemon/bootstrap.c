/* bootstrap.c - drives symmetric bootstrap (cluster/join/bootstrap.h) until this server has a cluster.
 * It replies to peers on the join port and queries them from worker threads. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/tcp_ask.h"
#include "cluster/bootstrap_disk.h"
#include "cluster/join/fence.h"
#include "cluster/join_port.h"
#include "server/daemon/server_parts.h"

enum { QUERY_LIMIT_MS = 2000 };

/* A worker thread owns it while it is queued. */
struct query {
    uv_work_t work;
    struct bootstrap_run *run;
    struct host_port peer;
    int family;
    uint8_t request[BOOTSTRAP_MESSAGE_LEN], reply[BOOTSTRAP_MESSAGE_LEN];
    size_t reply_len;
    struct host_addresses found;
    struct endpoint join_port; /* that replied */
    err_t err;
};

struct bootstrap_run {
    struct server *server; /* NULL: finished; the last query frees the run */
    struct bootstrap core;
    struct query queries[BOOTSTRAP_PEER_MAX];
    size_t pending;
    err_t failure;
    char logged[BOOTSTRAP_PEER_MAX][EVENT_TEXT_MAX];
    char reason[API_REASON_MAX];
    char rejected_token[JOIN_TOKEN_TEXT_MAX];
};

static void release(struct bootstrap_run *run)
{
    if (run->pending > 0)
        return;
    bootstrap_close(&run->core);
    secret_wipe(run->rejected_token, sizeof(run->rejected_token));
    free(run);
}

/* ---- replying ---- */

static err_t store_pledge(void *context, const uint8_t initiator[NODE_ID_LEN])
{
    struct bootstrap_run *run = context;
    run->failure = bootstrap_disk_store_pledge(run->server->config->data_dir, initiator);
    return run->failure;
}

static bool is_over(const struct bootstrap_run *run)
{
    return run->server->cluster != NULL || run->failure != E_OK;
}

static void on_request(void *owner, struct bytes request, const char *remote, cluster_join_fn answer,
                       void *context)
{
    struct bootstrap_run *run = owner;
    uint8_t reply[JOIN_ANSWER_MAX];
    size_t len = BOOTSTRAP_MESSAGE_LEN;
    err_t err;
    (void)remote;
    if (bootstrap_is_message(request))
        err = is_over(run) ? E_STATE : bootstrap_reply(&run->core, request, reply);
    else if (fence_is_message(request))
        err = E_NO_CLUSTER;
    else if (enrol_is_request(request))
        err = enrol_refusal_make(E_NO_QUORUM, reply, &len);
    else
        err = join_refusal_make(E_NO_QUORUM, reply, &len);
    answer(context, (struct bytes){reply, err == E_OK ? len : 0});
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
    snprintf(run->reason, sizeof(run->reason), "no cluster yet: waiting for %.70s to create it",
             run->core.list.peers[BOOTSTRAP_INITIATOR].host);
    for (size_t i = 0; i < run->core.list.count; i++) {
        char text[EVENT_TEXT_MAX];
        const struct host_port *peer = &run->core.list.peers[i];
        const char *what = obstacle(&run->core, run->core.peers[i].status),
                   *detail = run->queries[i].found.error;
        if (what == NULL)
            continue;
        if (i == main_peer)
            snprintf(run->reason, sizeof(run->reason), "no cluster yet: %.45s %.64s", peer->host, what);
        snprintf(text, sizeof(text), "%s (join port %d) %s%s%s", peer->host, peer->port + 1, what,
                 detail != NULL ? ": " : "", detail != NULL ? detail : "");
        if (strcmp(text, run->logged[i]) != 0)
            event(BOOTSTRAP_WAITING, text);
        memcpy(run->logged[i], text, strlen(text) + 1);
    }
}

static void create(struct bootstrap_run *run)
{
    struct bootstrap_roster roster = {0};
    for (size_t i = 0; i < run->core.list.count; i++) {
        const struct query *query = &run->queries[i];
        if (i == run->core.list.self)
            continue;
        struct node_record *row = &roster.nodes[roster.count++];
        *row = (struct node_record){.role = NODE_VOTER,
                                    .priority = 1,
                                    .cluster = {query->join_port.addr, query->peer.port},
                                    .address = query->join_port.addr};
        memcpy(row->id, run->core.peers[i].reply.sender, NODE_ID_LEN);
        if (host_is_name(query->peer.host))
            memcpy(row->host, query->peer.host, sizeof(row->host));
    }
    run->failure = bootstrap_disk_store_roster(run->server->config->data_dir, &roster);
    if (run->failure == E_OK)
        run->failure = server_cluster_open(run->server, &(struct cluster_origin){.found = true});
    if (run->failure == E_OK)
        event(BOOTSTRAP_COMPLETE, "created", run->core.list.count);
}

/* The cluster logs a failed join request, and a later round repeats it. Any other error is a storage error. */
static err_t join(struct bootstrap_run *run, size_t peer, const char *token, bool reserved)
{
    struct cluster_origin origin = {
        .join = run->queries[peer].join_port, .token = token, .reserved = reserved};
    uint64_t failed_requests = event_count(EV_JOIN_FAILED);
    err_t err = server_cluster_open(run->server, &origin);
    if (event_count(EV_JOIN_FAILED) == failed_requests)
        run->failure = err;
    return err;
}

static void join_reserved(struct bootstrap_run *run, size_t peer)
{
    const struct bootstrap_message *reply = &run->core.peers[peer].reply;
    struct join_token token = {0};
    char text[JOIN_TOKEN_TEXT_MAX];
    run->failure = bootstrap_token(&token, &run->core.secret, reply->cluster_id, reply->ca_fingerprint);
    if (run->failure != E_OK)
        return;
    join_token_format(&token, text);
    if (join(run, peer, text, true) == E_OK)
        event(BOOTSTRAP_COMPLETE, "joined", run->core.list.count);
    join_token_close(&token);
    secret_wipe(text, sizeof(text));
}

/* A replacement server offers the operator's token to the listed members. */
static void join_with_token(struct bootstrap_run *run)
{
    char token[JOIN_TOKEN_TEXT_MAX];
    if (bootstrap_has_pledged(&run->core) || server_join_token(run->server, token) != E_OK ||
        token[0] == '\0')
        return;
    for (size_t i = 0; i < run->core.list.count && !is_over(run); i++) {
        if (run->core.peers[i].status != PEER_MEMBER || strcmp(token, run->rejected_token) == 0)
            continue;
        err_t err = join(run, i, token, false);
        if (err == E_AUTH || err == E_REPLAY || err == E_EXPIRED || err == E_RANGE)
            memcpy(run->rejected_token, token, strlen(token) + 1);
    }
    secret_wipe(token, sizeof(token));
}

static void begin_round(struct bootstrap_run *run);

static void end_round(struct bootstrap_run *run)
{
    size_t peer;
    switch (bootstrap_round_end(&run->core, &peer)) {
    case BOOTSTRAP_WAIT:
        report(run, peer);
        join_with_token(run);
        break;
    case BOOTSTRAP_REPEAT:
        begin_round(run);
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

static void send_query(uv_work_t *work)
{
    struct query *q = work->data;
    host_resolve(q->peer.host, q->family, &q->found);
    q->err = E_IO;
    for (size_t i = 0; i < q->found.count && q->err != E_OK; i++) {
        q->join_port = (struct endpoint){q->found.list[i], (uint16_t)(q->peer.port + 1)};
        q->err = tcp_ask(&q->join_port, BYTES_OF(q->request), q->reply, sizeof(q->reply), &q->reply_len,
                         QUERY_LIMIT_MS);
    }
}

static void on_query_done(uv_work_t *work, int status)
{
    struct query *q = work->data;
    struct bootstrap_run *run = q->run;
    size_t peer = (size_t)(q - run->queries);
    (void)status; /* Queries are never canceled. */
    run->pending--;
    if (run->server == NULL) {
        release(run);
        return;
    }
    if (q->found.count == 0)
        bootstrap_unresolved(&run->core, peer);
    else if (q->err == E_OK && q->reply_len > 0)
        bootstrap_receive(&run->core, peer, (struct bytes){q->reply, q->reply_len});
    if (run->pending == 0 && !is_over(run))
        end_round(run);
}

static void begin_round(struct bootstrap_run *run)
{
    run->failure = bootstrap_round_begin(&run->core, &rng_system);
    for (size_t i = 0; i < run->core.list.count && run->failure == E_OK; i++) {
        struct query *q = &run->queries[i];
        if (i == run->core.list.self)
            continue;
        *q = (struct query){.work.data = q,
                            .run = run,
                            .peer = run->core.list.peers[i],
                            .family = server_peer_family(run->server)};
        run->failure = bootstrap_query(&run->core, i, q->request);
        if (run->failure == E_OK &&
            uv_queue_work(&run->server->loop, &q->work, send_query, on_query_done) == 0)
            run->pending++;
    }
}

static bool step(struct server *server, bool second)
{
    struct bootstrap_run *run = server->bootstrap;
    if (second && run->pending == 0 && !is_over(run))
        begin_round(run);
    return is_over(run);
}

static err_t listen_and_wait(struct server *server, struct bootstrap_run *run)
{
    char text[ADDR_TEXT_MAX];
    struct cluster_join *port;
    struct endpoint at = {server->config->cluster.addr, (uint16_t)(server->config->cluster.port + 1)};
    err_t err = cluster_join_listen(&port, &server->loop, &at, on_request, run);
    if (err != E_OK) {
        event(SOCKET_ERROR, "bind", endpoint_format(&at, text), err_text(err));
        return err;
    }
    server->bootstrap = run;
    snprintf(run->reason, sizeof(run->reason), "no cluster yet: contacting cluster.peers");
    begin_round(run);
    err = server_wait(server, step, run->reason);
    server->bootstrap = NULL;
    cluster_join_stop(port, NULL, NULL);
    return err != E_OK ? err : run->failure;
}

err_t server_bootstrap(struct server *server)
{
    struct bootstrap_run *run = calloc(1, sizeof(*run));
    if (run == NULL)
        return E_NO_MEMORY;
    run->server = server;
    run->core =
        (struct bootstrap){.list = server->config->peers, .store_pledge = store_pledge, .context = run};
    secret_copy(&run->core.secret, &server->bootstrap_secret);
    err_t err = bootstrap_init(&run->core);
    if (err == E_OK)
        err = bootstrap_disk_open(&run->core, server->config->data_dir, server->config->node_key_file,
                                  &rng_system);
    if (err == E_OK)
        err = listen_and_wait(server, run);
    else if (err == E_EXISTS)
        err = E_NO_CLUSTER;
    run->server = NULL;
    release(run);
    return err;
}

bool server_bootstrap_has_pledged(const struct server *server)
{
    return server->bootstrap != NULL && bootstrap_has_pledged(&server->bootstrap->core);
}
