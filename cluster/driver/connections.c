#include "cluster/driver/connections.h"

#include "base/trail/trail.h"
#include "cluster/driver/forwarded.h"
#include "cluster/driver/heartbeat.h"
#include "cluster/join/bootstrap.h"
#include "cluster/join/fence.h"
#include "cluster/node/location.h"
#include "cluster/node/node.h"
#include "cluster/replication/raft_update.h"
#include "cluster/rollback/clone.h"
#include "cluster/rollback/promises.h"
#include "cluster/services/authority.h"
#include "cluster/services/cert_renewal.h"
#include "cluster/services/enrol_server.h"
#include "cluster/services/introductions.h"
#include "cluster/services/key_transfer.h"
#include "cluster/services/peer_list.h"
#include "cluster/services/removal_request.h"
#include "cluster/services/removed.h"
#include "cluster/services/reservations.h"
#include "cluster/services/services.h"

/* ---- what is sent ---- */

/* ---- what comes ---- */

void connections_watch_leader(struct cluster *c)
{
    struct raft_node_update update;
    struct transport_peer_stats link = peers_leader_link(c);
    for (size_t i = 0; i < c->peers.count && link.receiving; i++) {
        struct peer *peer = &c->peers.list[i];
        if (peer->raft_id != raft_node_leader(c->raft) || peer->last_byte_ms == link.heard_ms)
            continue;
        peer->last_byte_ms = link.heard_ms;
        peer->heard_ms = node_mono_ms(c);
        if (raft_node_receiving(c->raft, peer->heard_ms, &update) == E_OK)
            raft_update_process(c, &update);
    }
}

static void take_raft(struct cluster *c, struct peer *peer, struct bytes body, struct bytes stream)
{
    struct raft_node_update update;
    struct promise promise;
    if (!peer->has_heartbeat)
        return; /* first it says what it remembers of us, and we of it */
    raft_node_promised_by(c->raft, body, &promise);
    if (!location_admits(c, peer, body, &promise))
        return;
    promises_record(c, peer->id, &promise);
    err_t err = raft_node_receive(c->raft, node_mono_ms(c), peer->raft_id, body, stream, &update);
    if (err == E_OK && node_is_leader(c))
        peer->answered_ms = node_mono_ms(c);
    if (err == E_OK)
        raft_update_process(c, &update);
    else if (err != E_CORRUPT && err != E_LIMIT)
        fatal_stop(c, err, "internal Raft error");
}

static void on_message(void *context, const uint8_t id[NODE_ID_LEN], uint8_t kind, struct bytes body)
{
    struct cluster *c = context;
    struct peer *peer = peers_find(c, id);
    if (peer == NULL || node_is_shutting_down(c))
        return;
    trail(COOP, DETAIL, kind == MSG_HEARTBEAT ? "ANN_RCVD" : "MSG_RCVD", NULL, NULL,
          "From key server %02X%02X%02X%02X: kind %u, %zu bytes", id[0], id[1], id[2], id[3], kind, body.len);
    switch (kind) {
    case MSG_RAFT:
        take_raft(c, peer, body, (struct bytes){0});
        break;
    case MSG_FORWARD:
        forwarded_on_message(c, id, body);
        break;
    case MSG_HEARTBEAT:
        heartbeat_on_message(c, peer, body);
        break;
    case MSG_KEY_REQUEST:
        key_transfer_on_request(c, peer);
        break;
    case MSG_KEY:
        key_transfer_on_key(c, body);
        break;
    case MSG_LEAD:
        leadership_on_message(c, peer, body);
        break;
    case MSG_CERT_REQUEST:
        cert_renewal_on_request(c, peer, body);
        break;
    case MSG_CERT:
        cert_renewal_on_certificate(c, peer, body);
        break;
    case MSG_CERT_DUE:
        cert_renewal_start(c);
        break;
    case MSG_JOIN_REQUEST:
        rejoin_on_request(c, peer);
        break;
    case MSG_JOIN_TOKEN:
        rejoin_on_token(c, peer, body);
        break;
    case MSG_CLOCK:
        clock_check_on_message(c, peer, body);
        break;
    case MSG_CALLED_BACK:
        location_on_answer(peer);
        break;
    case MSG_NODE_REQUEST:
        introductions_on_request(c, peer);
        break;
    case MSG_NODE_ROW:
        introductions_on_row(c, body);
        break;
    case MSG_REMOVAL:
        removal_request_on_message(c, peer, body);
        break;
    default: /* of a newer version */
        return;
    }
}

static void on_snapshot(void *context, const uint8_t id[NODE_ID_LEN], uint64_t index, struct bytes message,
                        struct bytes stream)
{
    struct cluster *c = context;
    struct peer *peer = peers_find(c, id);
    (void)index; /* it stands in the message */
    if (peer == NULL || node_is_shutting_down(c))
        return;
    take_raft(c, peer, message, stream);
}

static void on_snapshot_sent(void *context, const uint8_t id[NODE_ID_LEN], uint64_t index, err_t err)
{
    struct cluster *c = context;
    (void)err; /* The next heartbeat shows whether it arrived. */
    raft_node_snapshot_in_transit(c->raft, node_raft_id(id), index, false);
}

static void on_up(void *context, const uint8_t id[NODE_ID_LEN])
{
    struct cluster *c = context;
    struct peer *peer = peers_find(c, id);
    if (peer != NULL) {
        peer->connected = true;
        peer->connected_ms = node_mono_ms(c);
        peer->closed_ms = 0;
        peer->level = 0;
        peer->has_heartbeat = false;
        peer->location = (struct location){0};
        peer->meter.peer_stamp = 0;
        raft_node_snapshot_in_transit(c->raft, peer->raft_id, 0, false);
        clone_on_accepted(c, peer);
        heartbeat_send(c, peer); /* before any Raft message */
    }
    c->peers.heartbeat_due_ms = c->services->key_request_due_ms = 0;
}

static void on_down(void *context, const uint8_t id[NODE_ID_LEN], enum transport_reason reason)
{
    struct cluster *c = context;
    struct peer *peer = peers_find(c, id);
    if (peer == NULL)
        return;
    peer->connected = false;
    peer->leads = false; /* its next process says so itself */
    peer->stopped = reason == REASON_STOPPED;
    if (reason == REASON_REMOVED)
        removal_request_on_dropped(c);
    removed_on_rejected(c, peer, reason);
    clone_on_rejected(c, peer, reason);
    /* So a process that was killed or stopped ends, and not one that is slow or cut off. */
    if (reason == REASON_HUNG_UP || reason == REASON_NETWORK || reason == REASON_STOPPED)
        leadership_on_peer_closed(c, peer);
}

static void on_refused(void *context, const uint8_t id[NODE_ID_LEN], enum transport_reason reason)
{
    struct cluster *c = context;
    const struct peer *peer = peers_find(c, id);
    if (peer == NULL)
        return;
    removed_on_rejected(c, peer, reason);
    clone_on_rejected(c, peer, reason);
}

static bool gives_way(void *context, const uint8_t id[NODE_ID_LEN])
{
    const struct peer *peer = peers_find(context, id);
    return promises_of(context, id).rolled_back || (peer != NULL && peer->location.unverified);
}

/* ---- certificates, opening ---- */

static void dispatch(void *c, struct bytes request, const char *remote, join_port_reply_fn answer,
                     void *context)
{
    if (bootstrap_is_message(request))
        reservations_on_query(c, request, answer, context);
    else if (fence_is_message(request))
        removed_on_fence_request(c, request, answer, context);
    else if (enrol_is_request(request))
        enrol_server_on_request(c, request, remote, answer, context);
    else
        join_server_on_request(c, request, remote, answer, context);
}

err_t connections_open(struct cluster *c)
{
    struct raft_transport_options options = {
        .loop = c->options.loop,
        .epoch = 1,
        .listen = c->options.listen,
        .clock = c->options.clock,
        .rng = c->options.rng,
        .handler = {c, on_up, on_down, on_message, on_snapshot, on_snapshot_sent, on_refused,
                    authority_check_peer, gives_way, location_on_called_back},
    };
    struct endpoint at = c->options.listen;
    char text[ADDR_TEXT_MAX];
    err_t err = own_cert_open_tls(c, &options.tls);
    if (err != E_OK) {
        cluster_log_failure(err == E_CRYPTO ? "cluster TLS" : "node certificate", err);
        c->open_error_logged = err == E_CRYPTO;
        return err;
    }
    err = raft_transport_open(&c->transport, &options);
    if (err == E_OK) {
        at.port++;
        err = join_port_listen(&c->services->join_server.port, c->options.loop, &at, dispatch, c);
    }
    if (err != E_OK) {
        event(SOCKET_ERROR, "bind", endpoint_format(&at, text), err_text(err));
        return err;
    }
    peer_list_refresh(c);
    peer_list_update_transport(c);
    return E_OK;
}

/* ---- time ---- */
