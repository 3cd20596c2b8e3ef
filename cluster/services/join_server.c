#include "cluster/services/join_server.h"

#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"
#include "cluster/services/authority.h"
#include "cluster/services/reservations.h"
#include "cluster/services/services.h"
#include "cluster/state/ks_node.h"

enum { JOIN_NOTICE_MS = 1000 }; /* between two events of refused requests */

/* ---- authority and certificates ---- */

/* ---- tokens and join requests, on a member ---- */

err_t cluster_token_make(struct cluster *c, enum join_role role, char out[JOIN_TOKEN_TEXT_MAX],
                         cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_JOIN_TOKEN_SET, .time_ms = cluster_now_ms(c)};
    struct join_token token = {0};
    struct cert *ca = NULL;
    char text[2 * SHOWN_LEN + 1];
    if (!cluster_ready(c) || c->state.ca.cert_len == 0)
        return E_STATE;
    err_t err = authority_cert(c, &ca);
    if (err == E_OK)
        err = join_token_make(&token, ca, c->options.rng);
    if (err == E_OK)
        err = join_record_make(&command.u.join_token_set.token, &token, role,
                               command.time_ms + JOIN_TOKEN_MINUTES * 60000u, c->data_key, c->options.rng);
    if (err == E_OK)
        err = cluster_propose(c, &command, done, context);
    if (err == E_OK) {
        join_token_format(&token, out);
        event(JOIN_TOKEN_MADE, hex_text(text, command.u.join_token_set.token.id, SHOWN_LEN),
              role == JOIN_VOTER     ? "voter"
              : role == JOIN_WITNESS ? "witness"
                                     : "standby",
              (unsigned)JOIN_TOKEN_MINUTES);
    }
    join_token_close(&token);
    cert_free(ca);
    return err;
}

/* A request on its way through the log. */
struct joining {
    struct cluster *c;
    join_port_reply_fn answer;
    void *context;
    char remote[ADDR_TEXT_MAX];
    struct join_record record; /* of its token */
    struct cert *ca, *cert;    /* once it is issued */
    size_t len;
    uint8_t request[JOIN_REQUEST_MAX];
};

bool join_server_count_refusal(struct cluster *c)
{
    uint64_t now_ms = node_mono_ms(c);
    if (c->services->join_server.refused++ != 0 && now_ms - c->services->join_server.told_ms < JOIN_NOTICE_MS)
        return false;
    c->services->join_server.told_ms = now_ms;
    return true;
}

static void refuse(const struct joining *j, err_t why)
{
    uint8_t answer[JOIN_ANSWER_MAX];
    size_t len = 0;
    if (join_server_count_refusal(j->c))
        event(JOIN_REFUSED, j->remote, why == E_DUPLICATE ? join_why(why) : err_text(why));
    if (why == E_STATE || why == E_CANCELED || why == E_NOT_PRIMARY)
        why = E_NO_QUORUM; /* the leader changes: whoever asks again is heard */
    if (join_refusal_make(why, answer, &len) != E_OK)
        len = 0;
    j->answer(j->context, (struct bytes){answer, len});
}

static size_t list_members(const struct cluster *c, const uint8_t without[NODE_ID_LEN],
                           struct transport_peer out[KS_NODE_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < c->state.node_count; i++) {
        const struct node_record *node = &c->state.nodes[i];
        if (memcmp(node->id, without, NODE_ID_LEN) == 0)
            continue;
        out[count++] = peers_dial_target(node->id, node->host, &node->cluster);
    }
    return count;
}

static err_t grant(const struct joining *j, uint8_t out[JOIN_ANSWER_MAX], size_t *len)
{
    struct cluster *c = j->c;
    struct join_request request;
    struct transport_peer members[KS_NODE_MAX];
    char serial[CERT_SERIAL_MAX], id[2 * SHOWN_LEN + 1], token[2 * SHOWN_LEN + 1];
    err_t err = join_request_decode(&request, (struct bytes){j->request, j->len});
    const struct join_record *record = &j->record;
    if (err == E_OK) {
        struct join_grant granted = {
            .epoch = 1, .role = record->role, .cert = j->cert, .ca = j->ca, .members = members};
        granted.member_count = list_members(c, request.node_id, members);
        err = join_answer_make(&request, record, c->data_key, &granted, out, len);
    }
    if (err == E_OK)
        event(JOIN_GRANTED, hex_text(id, request.node_id, SHOWN_LEN), request.host,
              cert_serial(j->cert, serial), hex_text(token, request.token_id, SHOWN_LEN));
    return err;
}

static void joining_free(struct joining *j)
{
    cert_free(j->ca);
    cert_free(j->cert);
    free(j);
}

/* All know its certificate. */
static void on_told(void *context, const struct apply_result *result)
{
    struct joining *j = context;
    uint8_t answer[JOIN_ANSWER_MAX];
    size_t len = 0;
    err_t err = result->err == E_OK ? grant(j, answer, &len) : result->err;
    if (err == E_OK)
        j->answer(j->context, (struct bytes){answer, len});
    else
        refuse(j, err);
    joining_free(j);
}

/* Its token is used and its row is there. Takes j. */
static void answer_now(struct joining *j)
{
    struct join_request request;
    err_t err = join_request_decode(&request, (struct bytes){j->request, j->len});
    if (err == E_OK)
        err = authority_issue(j->c, request.csr, request.node_id, &j->ca, &j->cert);
    if (err == E_OK)
        err = authority_record_issued(j->c, request.node_id, j->cert, on_told, j);
    if (err == E_OK)
        return;
    refuse(j, err);
    joining_free(j);
}

static void on_used(void *context, const struct apply_result *result)
{
    struct joining *j = context;
    if (result->err == E_OK) {
        answer_now(j);
        return;
    }
    refuse(j, result->err);
    joining_free(j);
}

static err_t use_token(struct joining *j, const struct join_request *request,
                       const struct join_record *record)
{
    struct command command = {.type = CMD_JOIN_TOKEN_USED, .time_ms = cluster_now_ms(j->c)};
    struct cmd_join_token_used *used = &command.u.join_token_used;
    memcpy(used->token_id, request->token_id, JOIN_ID_LEN);
    memcpy(used->request_mac, request->mac, JOIN_MAC_LEN);
    memcpy(used->node.id, request->node_id, NODE_ID_LEN);
    used->node.role = (enum node_role)record->role;
    used->node.priority = 1; /* until it says more itself */
    used->node.cluster.port = request->port;
    err_t err = addr_parse(&used->node.cluster.addr, request->host);
    used->node.address = used->node.cluster.addr;
    return err == E_OK ? cluster_propose(j->c, &command, on_used, j) : err;
}

/* Of a server that runs: nobody would reach the newcomer there. One that is gone may be replaced before its row is removed. */
static bool is_taken(const struct cluster *c, const struct join_request *request)
{
    struct endpoint at = {.port = request->port};
    if (addr_parse(&at.addr, request->host) != E_OK)
        return false;
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        if (peer->connected && endpoint_equal(&peer->endpoint, &at) &&
            memcmp(peer->id, request->node_id, NODE_ID_LEN) != 0)
            return true;
    }
    struct endpoint own = own_address_endpoint(c);
    return endpoint_equal(&own, &at);
}

/* E_EXISTS: the node already has its row, from an earlier copy of this request or from a symmetric bootstrap. */
static err_t authorize(struct joining *j, const struct join_request *request)
{
    struct cluster *c = j->c;
    const struct join_record *record = ks_node_join_token(&c->state, request->token_id);
    if (!cluster_ready(c) || c->state.ca.cert_len == 0)
        return E_NO_QUORUM;
    if (record == NULL) {
        err_t err = reservations_admit(c, request, &j->record);
        return err == E_OK ? E_EXISTS : err;
    }
    j->record = *record;
    return join_request_check(request, record, c->state.cluster.cluster_id, c->data_key, cluster_now_ms(c));
}

void join_server_on_request(struct cluster *c, struct bytes encoded, const char *remote,
                            join_port_reply_fn answer, void *context)
{
    struct joining *j = calloc(1, sizeof(*j));
    struct join_request request;
    if (j == NULL || encoded.len > JOIN_REQUEST_MAX) {
        free(j);
        answer(context, (struct bytes){0});
        return;
    }
    *j = (struct joining){.c = c, .answer = answer, .context = context, .len = encoded.len};
    memcpy(j->request, encoded.data, encoded.len);
    memcpy(j->remote, remote, strnlen(remote, ADDR_TEXT_MAX - 1));
    err_t err = join_request_decode(&request, (struct bytes){j->request, j->len});
    if (err == E_OK)
        err = authorize(j, &request);
    if ((err == E_OK || err == E_EXISTS) && request.level < c->state.level)
        err = E_OLD_BUILD;
    if (err == E_OK && is_taken(c, &request))
        err = E_DUPLICATE;
    else if (err == E_OK)
        err = use_token(j, &request, &j->record);
    else if (err == E_EXISTS) {
        answer_now(j);
        return;
    }
    if (err == E_OK)
        return; /* on_used goes on */
    refuse(j, err);
    joining_free(j);
}
