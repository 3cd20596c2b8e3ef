/* cluster_peer.c - the other key servers: who they are, what they send, what they are told. */
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "base/ignore.h"
#include "base/text/hex.h"
#include "base/trail/trail.h"
#include "cluster/certs/node_key.h"
#include "cluster/node/node.h"

enum {
    KEY_MESSAGE_LEN = 4 + KEYWRAP_KEY_LEN,
};

struct addr cluster_own_address(const struct cluster *c)
{
    return c->options.advertise.family != 0 ? c->options.advertise : c->options.listen.addr;
}

struct peer *cluster_peer(struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < c->peers.count; i++) {
        if (memcmp(c->peers.list[i].id, id, NODE_ID_LEN) == 0)
            return &c->peers.list[i];
    }
    return NULL;
}

bool cluster_peer_fresh(const struct cluster *c, const struct peer *peer)
{
    return peer->up && peer->heard_ms != 0 && cluster_mono_ms(c) - peer->heard_ms < cluster_dead_ms(c);
}

struct transport_peer cluster_transport_peer(const uint8_t id[NODE_ID_LEN], const char name[HOST_TEXT_MAX],
                                             const struct endpoint *at)
{
    struct transport_peer peer = {.port = at->port, .last_known = at->addr};
    memcpy(peer.id, id, NODE_ID_LEN);
    memcpy(peer.host, name, HOST_TEXT_MAX);
    if (name[0] == '\0')
        addr_format(&at->addr, peer.host);
    return peer;
}

static void list_peers(const struct cluster *c, struct transport_peer list[KS_NODE_MAX])
{
    for (size_t i = 0; i < c->peers.count; i++)
        list[i] = cluster_transport_peer(c->peers.list[i].id, c->peers.list[i].host, &c->peers.list[i].at);
}

static void on_peers_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        cluster_fatal(c, err, "cannot save the cluster peer list");
}

/* On disk beside the state: after a power failure that is empty until a leader has said how far the log is
 * committed, and without peers nobody could. */
static void keep_peers(struct cluster *c, const struct peer *old, size_t count)
{
    struct transport_peer list[KS_NODE_MAX];
    bool same = count == c->peers.count;
    for (size_t i = 0; i < c->peers.count && same; i++)
        same = memcmp(old[i].id, c->peers.list[i].id, NODE_ID_LEN) == 0 &&
               endpoint_equal(&old[i].at, &c->peers.list[i].at) &&
               strcmp(old[i].host, c->peers.list[i].host) == 0;
    if (same)
        return;
    list_peers(c, list);
    err_t err = cluster_peers_file_write(c->data_dir, cluster_files_begin(c), list, c->peers.count);
    err = cluster_files_commit(c, err, on_peers_saved);
    if (err != E_OK)
        on_peers_saved(c, err);
}

static void give_transport_peers(struct cluster *c)
{
    struct transport_peer list[KS_NODE_MAX];
    if (c->transport == NULL)
        return;
    list_peers(c, list);
    err_t err = raft_transport_set_peers(c->transport, list, c->peers.count);
    if (err != E_OK)
        cluster_fatal(c, err, "cannot update the cluster peer list");
}

static void add_peer(struct cluster *c, const struct peer *old, size_t old_count,
                     const uint8_t id[NODE_ID_LEN], const char host[HOST_TEXT_MAX], const struct endpoint *at)
{
    if (memcmp(id, c->node_id, NODE_ID_LEN) == 0 || c->peers.count == KS_NODE_MAX)
        return;
    struct peer *peer = &c->peers.list[c->peers.count++];
    *peer = (struct peer){.raft_id = node_raft_id(id), .at = *at};
    memcpy(peer->id, id, NODE_ID_LEN);
    for (size_t i = 0; i < old_count; i++) {
        if (memcmp(old[i].id, id, NODE_ID_LEN) == 0) {
            *peer = old[i];
            peer->at = *at;
        }
    }
    memcpy(peer->host, host, sizeof(peer->host));
}

/* After a power failure a server begins at its last snapshot, whose node table may be older than the list on disk. Until a leader has said how
 * far the log is committed it takes nobody away and moves nobody: the leader may be one whom it does not know. */
static void add_unconfirmed(struct cluster *c, const struct peer *old, size_t old_count)
{
    for (size_t i = 0; i < old_count && !c->was_ready; i++) {
        struct peer *peer = cluster_peer(c, old[i].id);
        if (peer == NULL) {
            add_peer(c, old, old_count, old[i].id, old[i].host, &old[i].at);
            continue;
        }
        if (old[i].at.addr.family != 0)
            peer->at = old[i].at;
        memcpy(peer->host, old[i].host, sizeof(peer->host));
    }
}

/* Dropping such a peer earlier would tell it that it has been removed. */
static void add_introduced(struct cluster *c, const struct peer *old, size_t old_count)
{
    for (size_t i = 0; i < old_count; i++)
        if (old[i].row_index > c->applied_index && cluster_peer(c, old[i].id) == NULL)
            add_peer(c, old, old_count, old[i].id, old[i].host, &old[i].at);
}

void cluster_peers_introduce(struct cluster *c, const struct node_record *row, uint64_t index)
{
    size_t count = c->peers.count;
    if (cluster_peer(c, row->id) != NULL)
        return;
    add_peer(c, NULL, 0, row->id, row->host, &row->cluster);
    if (c->peers.count == count)
        return;
    c->peers.list[count].row_index = index;
    keep_peers(c, c->peers.list, count);
    give_transport_peers(c);
}

static void tell_moved(struct cluster *c, const struct peer *old, size_t count)
{
    char id[2 * SHOWN_LEN + 1], now[ADDR_TEXT_MAX], before[ADDR_TEXT_MAX];
    for (size_t i = 0; i < count && c->was_ready; i++) {
        const struct peer *peer = cluster_peer(c, old[i].id);
        if (peer != NULL && old[i].at.addr.family != 0 && !endpoint_equal(&peer->at, &old[i].at))
            event(KS_MOVED, hex_text(id, peer->id, SHOWN_LEN), endpoint_format(&peer->at, now),
                  endpoint_format(&old[i].at, before));
    }
}

void cluster_peers_changed(struct cluster *c)
{
    c->peers.stale = true;
}

void cluster_peers_forget_levels(struct cluster *c)
{
    for (size_t i = 0; i < c->peers.count; i++)
        c->peers.list[i].level = 0;
}

void cluster_peers_tell(struct cluster *c)
{
    c->peers.health_ms = 0;
}

void cluster_peers_refresh(struct cluster *c)
{
    struct peer old[KS_NODE_MAX];
    size_t count = c->peers.count;
    c->peers.stale = false;
    if (c->state.node_count == 0 || c->clone.confirmed || CLUSTER_IS(c, FENCED))
        return; /* those of the join answer; none */
    memcpy(old, c->peers.list, sizeof(old));
    c->peers.count = 0;
    for (size_t i = 0; i < c->state.node_count; i++)
        add_peer(c, old, count, c->state.nodes[i].id, c->state.nodes[i].host, &c->state.nodes[i].cluster);
    add_unconfirmed(c, old, count);
    add_introduced(c, old, count);
    tell_moved(c, old, count);
    clone_save_address(c);
    promises_update_vote(c);
    keep_peers(c, old, count);
    give_transport_peers(c);
}

void cluster_peers_leave(struct cluster *c)
{
    c->peers.count = 0;
    give_transport_peers(c);
}

/* ---- what is sent ---- */

const struct peer *cluster_peer_by_raft(const struct cluster *c, uint64_t raft_id)
{
    for (size_t i = 0; i < c->peers.count; i++) {
        if (c->peers.list[i].raft_id == raft_id)
            return &c->peers.list[i];
    }
    return NULL;
}

struct stream {
    uint8_t *data;
    struct bytes view;
};

static err_t stream_read(void *context, uint64_t offset, uint8_t *out, size_t len)
{
    const struct stream *s = context;
    if (offset > s->view.len || len > s->view.len - offset)
        return E_RANGE;
    memcpy(out, s->view.data + offset, len);
    return E_OK;
}

static void stream_close(void *context)
{
    struct stream *s = context;
    free(s->data);
    free(s);
}

/* The newest snapshot may be newer than the one meant: then Raft asks again. */
static void send_snapshot(struct cluster *c, const struct peer *peer, const struct raft_node_message *message)
{
    struct snapshot_meta meta;
    char file[DISK_PATH_MAX];
    struct stream *s = calloc(1, sizeof(*s));
    if (s == NULL)
        return;
    err_t err = snapshot_load(c->wal_dir, &meta, &s->data, &s->view, file);
    if (err == E_OK && meta.index != message->snapshot_index)
        err = E_NOT_FOUND;
    struct snapshot_source source = {s, s->view.len, stream_read, stream_close};
    raft_node_snapshot_in_transit(c->node, peer->raft_id, message->snapshot_index, true);
    if (err == E_OK)
        err = raft_transport_send_snapshot(c->transport, peer->id, meta.index, message->body, &source);
    if (err != E_OK && err != E_EXISTS)
        raft_node_snapshot_in_transit(c->node, peer->raft_id, message->snapshot_index, false);
    if (err != E_OK)
        stream_close(s);
}

void cluster_send_raft(struct cluster *c, const struct raft_node_message *message)
{
    const struct peer *peer = cluster_peer_by_raft(c, message->to);
    if (c->transport == NULL || peer == NULL || !peer->up)
        return;
    if (message->with_snapshot)
        send_snapshot(c, peer, message);
    else
        IGNORE(raft_transport_send(c->transport, peer->id, MSG_RAFT,
                                   message->body)); /* Raft detects the loss. */
}

/* ---- what comes ---- */

struct transport_peer_stats cluster_leader_link(const struct cluster *c)
{
    struct transport_peer_stats link;
    const struct peer *leader = cluster_peer_by_raft(c, raft_node_leader(c->node));
    bool known = leader != NULL && leader->up && leader->introduced && !c->stopping &&
                 raft_transport_peer_stats(c->transport, leader->id, &link) == E_OK;
    return known ? link : (struct transport_peer_stats){0};
}

void cluster_leader_watch(struct cluster *c)
{
    struct raft_node_update update;
    struct transport_peer_stats link = cluster_leader_link(c);
    for (size_t i = 0; i < c->peers.count && link.receiving; i++) {
        struct peer *peer = &c->peers.list[i];
        if (peer->raft_id != raft_node_leader(c->node) || peer->last_byte_ms == link.heard_ms)
            continue;
        peer->last_byte_ms = link.heard_ms;
        peer->heard_ms = cluster_mono_ms(c);
        if (raft_node_receiving(c->node, peer->heard_ms, &update) == E_OK)
            cluster_take(c, &update);
    }
}

/* Only a node of the table is connected at all, by its certificate, and TLS hides the key from everybody
 * else. A server that is not ready cannot tell yet which certificate is whose (cluster_cert_belief). */
static void on_key_ask(struct cluster *c, const struct peer *peer)
{
    uint8_t buf[KEY_MESSAGE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    if (!c->have_key || !cluster_ready(c) || ks_state_node(&c->state, peer->id) == NULL)
        return;
    write_u32(&w, c->wrap->version);
    write_bytes(&w, secret_view(&c->wrap->key));
    if (writer_end(&w) == E_OK &&
        raft_transport_send(c->transport, peer->id, MSG_KEY, writer_bytes(&w)) != E_OK)
        w.err = E_AGAIN; /* it asks again */
    secret_wipe(buf, sizeof(buf));
}

static void on_key_saved(struct cluster *c, err_t err)
{
    c->have_key = err == E_OK;
    if (err != E_OK)
        cluster_fatal(c, err, "cannot store the data key");
}

static void on_key(struct cluster *c, struct bytes body)
{
    struct secret node_key = {0};
    struct reader r = reader_over(body);
    if (c->have_key || cluster_file_is_pending(c, "data.key"))
        return;
    uint32_t version = read_u32(&r);
    struct bytes key = read_bytes(&r, KEYWRAP_KEY_LEN);
    if (reader_end(&r) != E_OK)
        return;
    c->wrap->version = version;
    c->wrap->key.len = KEYWRAP_KEY_LEN;
    memcpy(c->wrap->key.data, key.data, KEYWRAP_KEY_LEN);
    err_t err = node_key_open(c->options.node_key_file, c->disk, c->options.rng, false, &node_key);
    if (err == E_OK)
        err = data_key_store(c->data_dir, cluster_files_begin(c), c->options.rng, c->node_id, &node_key,
                             c->wrap);
    secret_close(&node_key);
    err = cluster_files_commit(c, err, on_key_saved);
    if (err != E_OK)
        on_key_saved(c, err);
}

static void take_raft(struct cluster *c, struct peer *peer, struct bytes body, struct bytes stream)
{
    struct raft_node_update update;
    struct promise promise;
    if (!peer->introduced)
        return; /* first it says what it remembers of us, and we of it */
    raft_node_promised_by(c->node, body, &promise);
    if (!location_admits(c, peer, body, &promise))
        return;
    promises_record(c, peer->id, &promise);
    err_t err = raft_node_receive(c->node, cluster_mono_ms(c), peer->raft_id, body, stream, &update);
    if (err == E_OK && cluster_leads(c))
        peer->answered_ms = cluster_mono_ms(c);
    if (err == E_OK)
        cluster_take(c, &update);
    else if (err != E_CORRUPT && err != E_LIMIT)
        cluster_fatal(c, err, "internal Raft error");
}

static void on_message(void *context, const uint8_t id[NODE_ID_LEN], uint8_t kind, struct bytes body)
{
    struct cluster *c = context;
    struct peer *peer = cluster_peer(c, id);
    if (peer == NULL || c->dead || c->stopping)
        return;
    trail(COOP, DETAIL, kind == MSG_HEALTH ? "ANN_RCVD" : "MSG_RCVD", NULL, NULL,
          "From key server %02X%02X%02X%02X: kind %u, %zu bytes", id[0], id[1], id[2], id[3], kind, body.len);
    switch (kind) {
    case MSG_RAFT:
        take_raft(c, peer, body, (struct bytes){0});
        break;
    case MSG_FORWARD:
        cluster_forward_take(c, id, body);
        break;
    case MSG_HEALTH:
        cluster_health_take(c, peer, body);
        break;
    case MSG_KEY_ASK:
        on_key_ask(c, peer);
        break;
    case MSG_KEY:
        on_key(c, body);
        break;
    case MSG_LEAD:
        cluster_lead_take(c, peer, body);
        break;
    case MSG_CERT_ASK:
        cluster_cert_ask_take(c, peer, body);
        break;
    case MSG_CERT:
        cluster_cert_take(c, peer, body);
        break;
    case MSG_CERT_DUE:
        cluster_cert_due_take(c);
        break;
    case MSG_JOIN_ASK:
        rejoin_on_request(c, peer);
        break;
    case MSG_JOIN_TOKEN:
        rejoin_on_token(c, peer, body);
        break;
    case MSG_CLOCK:
        cluster_wall_take(c, peer, body);
        break;
    case MSG_CALLED_BACK:
        location_on_answer(peer);
        break;
    case MSG_NODE_ASK:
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
    struct peer *peer = cluster_peer(c, id);
    (void)index; /* it stands in the message */
    if (peer == NULL || c->dead || c->stopping)
        return;
    take_raft(c, peer, message, stream);
}

static void on_snapshot_sent(void *context, const uint8_t id[NODE_ID_LEN], uint64_t index, err_t err)
{
    struct cluster *c = context;
    (void)err; /* The next heartbeat shows whether it arrived. */
    raft_node_snapshot_in_transit(c->node, node_raft_id(id), index, false);
}

static void on_up(void *context, const uint8_t id[NODE_ID_LEN])
{
    struct cluster *c = context;
    struct peer *peer = cluster_peer(c, id);
    if (peer != NULL) {
        peer->up = true;
        peer->up_ms = cluster_mono_ms(c);
        peer->gone_ms = 0;
        peer->level = 0;
        peer->introduced = false;
        peer->location = (struct location){0};
        peer->meter.peer_stamp = 0;
        raft_node_snapshot_in_transit(c->node, peer->raft_id, 0, false);
        clone_on_accepted(c, peer);
        cluster_health_send(c, peer); /* before any Raft message */
    }
    c->peers.health_ms = c->peers.key_ask_ms = 0;
}

static void on_down(void *context, const uint8_t id[NODE_ID_LEN], enum transport_reason reason)
{
    struct cluster *c = context;
    struct peer *peer = cluster_peer(c, id);
    if (peer == NULL)
        return;
    peer->up = false;
    peer->leads = false; /* its next process says so itself */
    peer->stopped = reason == REASON_STOPPED;
    if (reason == REASON_REMOVED)
        removal_requests_on_dropped(c);
    cluster_removed_hear(c, peer, reason);
    clone_on_rejected(c, peer, reason);
    /* So a process that was killed or stopped ends, and not one that is slow or cut off. */
    if (reason == REASON_HUNG_UP || reason == REASON_NETWORK || reason == REASON_STOPPED)
        cluster_peer_gone(c, peer);
}

static void on_refused(void *context, const uint8_t id[NODE_ID_LEN], enum transport_reason reason)
{
    struct cluster *c = context;
    const struct peer *peer = cluster_peer(c, id);
    if (peer == NULL)
        return;
    cluster_removed_hear(c, peer, reason);
    clone_on_rejected(c, peer, reason);
}

static bool gives_way(void *context, const uint8_t id[NODE_ID_LEN])
{
    const struct peer *peer = cluster_peer(context, id);
    return promises_of(context, id).rolled_back || (peer != NULL && peer->location.unverified);
}

/* ---- certificates, opening ---- */

bool cluster_has_certificate(const struct cluster *c)
{
    char path[DISK_PATH_MAX];
    struct cert *cert = NULL;
    bool has = disk_path(path, c->data_dir, "cluster.crt") == E_OK && cert_load(path, &cert) == E_OK;
    cert_free(cert);
    return has;
}

err_t cluster_transport_open(struct cluster *c)
{
    struct raft_transport_options options = {
        .loop = c->options.loop,
        .epoch = 1,
        .listen = c->options.listen,
        .clock = c->options.clock,
        .rng = c->options.rng,
        .handler = {c, on_up, on_down, on_message, on_snapshot, on_snapshot_sent, on_refused,
                    cluster_cert_belief, gives_way, location_on_called_back},
    };
    struct endpoint at = c->options.listen;
    char text[ADDR_TEXT_MAX];
    err_t err = cluster_open_tls(c, &options.tls);
    if (err != E_OK) {
        cluster_log_failure(err == E_CRYPTO ? "cluster TLS" : "node certificate", err);
        c->open_error_logged = err == E_CRYPTO;
        return err;
    }
    err = raft_transport_open(&c->transport, &options);
    if (err == E_OK) {
        at.port++;
        err = cluster_join_open(&c->door.port, c, c->options.loop, &at);
    }
    if (err != E_OK) {
        event(SOCKET_ERROR, "bind", endpoint_format(&at, text), err_text(err));
        return err;
    }
    cluster_peers_refresh(c);
    give_transport_peers(c);
    return E_OK;
}

/* ---- time ---- */

static void ask_key(struct cluster *c, uint64_t now_ms)
{
    if (c->have_key || now_ms < c->peers.key_ask_ms)
        return;
    c->peers.key_ask_ms = now_ms + KEY_ASK_MS;
    for (size_t i = 0; i < c->peers.count; i++) {
        if (c->peers.list[i].up &&
            raft_transport_send(c->transport, c->peers.list[i].id, MSG_KEY_ASK, (struct bytes){0}) != E_OK)
            continue;
    }
}

void cluster_peer_tick(struct cluster *c)
{
    uint64_t now_ms = cluster_mono_ms(c);
    if (c->transport == NULL || c->dead || c->stopping ||
        (now_ms < c->peers.health_ms && c->peers.told_leads == cluster_leads_and_knows(c)))
        return;
    c->peers.health_ms = now_ms + HEALTH_MS;
    cluster_health_send(c, NULL);
    clone_save_address(c);
    promises_update_vote(c);
    ask_key(c, now_ms);
    for (size_t i = 0; i < c->peers.count; i++) {
        struct peer *peer = &c->peers.list[i];
        cluster_reach_note(c, peer);
        if (peer->row_index != 0 && peer->row_index <= c->applied_index) {
            peer->row_index = 0; /* The node table decides from now on. */
            cluster_peers_changed(c);
        }
    }
    cluster_forward_tick(c, now_ms);
    cluster_lead_tick(c, now_ms);
    cluster_mark_tick(c, now_ms);
    cluster_cert_tick(c, now_ms);
    promises_tick(c, now_ms);
    rejoin_tick(c, now_ms);
    introductions_tick(c, now_ms);
    cluster_wall_tick(c, now_ms);
    unrecorded_tick(c, now_ms);
}
