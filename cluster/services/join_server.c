#include "cluster/services/join_server.h"

#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/services/services.h"
#include "cluster/state/ks_node.h"

enum { REFUSAL_LOG_INTERVAL_MS = 1000 };

err_t cluster_token_make(struct cluster *c, enum join_role role, char out[JOIN_TOKEN_TEXT_MAX],
                         cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_JOIN_TOKEN_SET, .time_ms = cluster_now_ms(c)};
    struct join_token token = {0};
    struct cert *ca = NULL;
    const char *role_name = role == JOIN_VOTER ? "voter" : role == JOIN_WITNESS ? "witness" : "standby";
    char text[2 * SHOWN_LEN + 1];
    if (!cluster_ready(c) || c->state.ca.cert_len == 0)
        return E_STATE;
    err_t err = authority_cert(c, &ca);
    if (err == E_OK)
        err = join_token_make(&token, ca, c->options.rng);
    if (err == E_OK)
        err = join_record_make(&command.u.join_token_set.token, &token, role,
                               command.time_ms + JOIN_TOKEN_MINUTES * 60000ULL, c->data_key, c->options.rng);
    if (err == E_OK)
        err = cluster_propose(c, &command, done, context);
    if (err == E_OK) {
        join_token_format(&token, out);
        event(JOIN_TOKEN_MADE, hex_text(text, command.u.join_token_set.token.id, SHOWN_LEN), role_name,
              (unsigned)JOIN_TOKEN_MINUTES);
    }
    join_token_close(&token);
    cert_free(ca);
    return err;
}

struct join_call *join_server_begin_call(struct cluster *c, struct bytes request, size_t len_max,
                                         const char *remote, join_port_reply_fn reply, void *context)
{
    struct join_call *call = request.len <= MIN(len_max, JOIN_REQUEST_MAX) ? malloc(sizeof(*call)) : NULL;
    if (call == NULL) {
        reply(context, (struct bytes){0});
        return NULL;
    }
    *call = (struct join_call){.c = c, .reply = reply, .context = context};
    memcpy(call->encoded, request.data, request.len);
    memcpy(call->remote, remote, strnlen(remote, ADDR_TEXT_MAX - 1));
    return call;
}

void join_server_end_call(struct join_call *call, struct bytes reply)
{
    call->reply(call->context, reply);
    free(call);
}

bool join_server_count_refusal(struct cluster *c)
{
    struct join_server *server = &c->services->join_server;
    uint64_t now_ms = node_mono_ms(c);
    if (server->refused++ != 0 && now_ms - server->logged_ms < REFUSAL_LOG_INTERVAL_MS)
        return false;
    server->logged_ms = now_ms;
    return true;
}

static void refuse(struct join_call *call, err_t reason)
{
    uint8_t reply[JOIN_ANSWER_MAX];
    size_t len = 0;
    if (join_server_count_refusal(call->c))
        event(JOIN_REFUSED, call->remote, reason == E_DUPLICATE ? join_why(reason) : err_text(reason));
    if (reason == E_STATE || reason == E_CANCELED || reason == E_NOT_PRIMARY)
        reason = E_NO_QUORUM; /* The leader is changing, and this error makes the new server retry. */
    err_t err = join_refusal_make(reason, reply, &len);
    join_server_end_call(call, (struct bytes){reply, err == E_OK ? len : 0});
}

static void on_issued(const struct issuance *issued, err_t err)
{
    struct join_call *call = issued->context;
    const struct ks_state *state = &call->c->state;
    struct transport_peer peers[KS_NODE_MAX];
    struct join_grant grant = {
        .epoch = 1, .role = call->token.role, .cert = issued->cert, .ca = issued->ca, .members = peers};
    char serial[CERT_SERIAL_MAX], id[2 * SHOWN_LEN + 1], token[2 * SHOWN_LEN + 1];
    uint8_t reply[JOIN_ANSWER_MAX];
    size_t len = 0;
    for (const struct node_record *row = state->nodes; row < state->nodes + state->node_count; row++)
        if (memcmp(row->id, issued->node_id, NODE_ID_LEN) != 0)
            peers[grant.member_count++] = peers_dial_target(row->id, row->host, &row->cluster);
    if (err == E_OK)
        err = join_answer_make(&call->join, &call->token, call->c->data_key, &grant, reply, &len);
    if (err != E_OK) {
        refuse(call, err);
        return;
    }
    event(JOIN_GRANTED, hex_text(id, issued->node_id, SHOWN_LEN), call->join.host,
          cert_serial(issued->cert, serial), hex_text(token, call->join.token_id, SHOWN_LEN));
    join_server_end_call(call, (struct bytes){reply, len});
}

static void on_token_consumed(void *context, const struct apply_result *result)
{
    struct join_call *call = context;
    err_t err = result->err;
    if (err == E_OK)
        err = authority_issue(call->c, call->join.csr, call->join.node_id, on_issued, call);
    if (err != E_OK)
        refuse(call, err);
}

/* Only a running server occupies its endpoint, so a lost one can be replaced before its row is removed. */
static bool is_endpoint_in_use(const struct cluster *c, const struct node_record *row)
{
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++)
        if (peer->connected && endpoint_equal(&peer->endpoint, &row->cluster) &&
            memcmp(peer->id, row->id, NODE_ID_LEN) != 0)
            return true;
    struct endpoint own = own_address_endpoint(c);
    return endpoint_equal(&own, &row->cluster);
}

static err_t consume_token(struct join_call *call, const struct join_request *request)
{
    struct command command = {.type = CMD_JOIN_TOKEN_USED, .time_ms = cluster_now_ms(call->c)};
    struct cmd_join_token_used *used = &command.u.join_token_used;
    memcpy(used->token_id, request->token_id, JOIN_ID_LEN);
    memcpy(used->request_mac, request->mac, JOIN_MAC_LEN);
    memcpy(used->node.id, request->node_id, NODE_ID_LEN);
    used->node.role = (enum node_role)call->token.role;
    used->node.priority = 1; /* The server commits its configured priority later. */
    used->node.cluster.port = request->port;
    err_t err = addr_parse(&used->node.cluster.addr, request->host);
    if (err == E_OK && is_endpoint_in_use(call->c, &used->node))
        return E_DUPLICATE;
    used->node.address = used->node.cluster.addr;
    return err == E_OK ? cluster_propose(call->c, &command, on_token_consumed, call) : err;
}

/* E_EXISTS: the server already has its row, from an earlier copy of the request or a symmetric bootstrap. */
static err_t authorize(struct join_call *call, const struct join_request *request)
{
    struct cluster *c = call->c;
    const struct join_record *record = ks_node_join_token(&c->state, request->token_id);
    if (!cluster_ready(c) || c->state.ca.cert_len == 0)
        return E_NO_QUORUM;
    if (record == NULL) {
        err_t err = reservations_admit(c, request, &call->token);
        return err == E_OK ? E_EXISTS : err;
    }
    call->token = *record;
    return join_request_check(request, record, c->state.cluster.cluster_id, c->data_key, cluster_now_ms(c));
}

void join_server_on_request(struct cluster *c, struct bytes request, const char *remote,
                            join_port_reply_fn reply, void *context)
{
    struct join_call *call = join_server_begin_call(c, request, JOIN_REQUEST_MAX, remote, reply, context);
    if (call == NULL)
        return;
    err_t err = join_request_decode(&call->join, (struct bytes){call->encoded, request.len});
    if (err == E_OK)
        err = authorize(call, &call->join);
    if ((err == E_OK || err == E_EXISTS) && call->join.level < c->state.level)
        err = E_OLD_BUILD;
    if (err == E_OK)
        err = consume_token(call, &call->join);
    else if (err == E_EXISTS)
        err = authority_issue(c, call->join.csr, call->join.node_id, on_issued, call);
    if (err != E_OK)
        refuse(call, err);
}
