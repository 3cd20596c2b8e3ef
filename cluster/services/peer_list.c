#include "cluster/services/peer_list.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/peers_file.h"
#include "cluster/rollback/rollback.h"
#include "cluster/services/services.h"

enum { REQUEST_INTERVAL_MS = 1000 };

static void list_dial_targets(const struct cluster *c, struct transport_peer list[KS_NODE_MAX])
{
    for (size_t i = 0; i < c->peers.count; i++)
        list[i] = peers_dial_target(c->peers.list[i].id, c->peers.list[i].host, &c->peers.list[i].endpoint);
}

static void on_peers_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        fatal_stop(c, err, "cannot save the cluster peer list");
}

/* After a power failure, the state may be empty until a leader is heard, so the peers have their own file. */
static void save_if_changed(struct cluster *c, const struct peer *old, size_t count)
{
    struct transport_peer list[KS_NODE_MAX];
    bool same = count == c->peers.count;
    for (size_t i = 0; i < c->peers.count && same; i++)
        same = memcmp(old[i].id, c->peers.list[i].id, NODE_ID_LEN) == 0 &&
               endpoint_equal(&old[i].endpoint, &c->peers.list[i].endpoint) &&
               strcmp(old[i].host, c->peers.list[i].host) == 0;
    if (same)
        return;
    list_dial_targets(c, list);
    err_t err = peers_file_write(c->data_dir, files_begin(c), list, c->peers.count);
    on_peers_saved(c, files_commit(c, err, on_peers_saved));
}

void peer_list_update_transport(struct cluster *c)
{
    struct transport_peer list[KS_NODE_MAX];
    if (c->transport == NULL)
        return;
    list_dial_targets(c, list);
    err_t err = raft_transport_set_peers(c->transport, list, c->peers.count);
    if (err != E_OK)
        fatal_stop(c, err, "cannot update the cluster peer list");
}

/* A server that was in the old table keeps its state. */
static void add_peer(struct cluster *c, const struct peer *old, size_t old_count,
                     const struct node_record *row)
{
    if (node_is_self(c, row->id) || c->peers.count == KS_NODE_MAX)
        return;
    struct peer *peer = &c->peers.list[c->peers.count++];
    *peer = (struct peer){.raft_id = node_raft_id(row->id)};
    for (size_t i = 0; i < old_count; i++)
        if (memcmp(old[i].id, row->id, NODE_ID_LEN) == 0)
            *peer = old[i];
    memcpy(peer->id, row->id, NODE_ID_LEN);
    memcpy(peer->host, row->host, sizeof(peer->host));
    peer->endpoint = row->cluster;
}

/* After a power failure, the node table is that of the last snapshot, and may lack the leader. This server
 * therefore keeps its old peers and their addresses until it has been ready. An introduced peer is kept until
 * its row is applied, because a peer that is dropped concludes that it has been removed. */
static void reconcile_old_peer(struct cluster *c, const struct peer *old)
{
    char id[2 * SHOWN_LEN + 1], now[ADDR_TEXT_MAX], before[ADDR_TEXT_MAX];
    struct peer *peer = peers_find(c, old->id);
    if (peer == NULL) {
        bool is_kept = !c->was_ready || old->row_index > c->applied_index;
        if (is_kept && !node_is_self(c, old->id) && c->peers.count < KS_NODE_MAX)
            c->peers.list[c->peers.count++] = *old;
    } else if (!c->was_ready) {
        if (old->endpoint.addr.family != 0)
            peer->endpoint = old->endpoint;
        memcpy(peer->host, old->host, sizeof(peer->host));
    } else if (old->endpoint.addr.family != 0 && !endpoint_equal(&peer->endpoint, &old->endpoint)) {
        event(KS_MOVED, hex_text(id, peer->id, SHOWN_LEN), endpoint_format(&peer->endpoint, now),
              endpoint_format(&old->endpoint, before));
    }
}

void peer_list_refresh(struct cluster *c)
{
    struct peer old[KS_NODE_MAX];
    size_t count = c->peers.count;
    c->peers.stale = false;
    if (c->state.node_count == 0 || c->rollback->clone.confirmed || CLUSTER_IS(c, FENCED))
        return; /* A new server keeps the peers from its join reply. A clone or fenced server needs none. */
    memcpy(old, c->peers.list, sizeof(old));
    c->peers.count = 0;
    for (size_t i = 0; i < c->state.node_count; i++)
        add_peer(c, old, count, &c->state.nodes[i]);
    for (size_t i = 0; i < count; i++)
        reconcile_old_peer(c, &old[i]);
    own_address_save(c);
    promises_update_vote(c);
    save_if_changed(c, old, count);
    peer_list_update_transport(c);
}

void peer_list_clear(struct cluster *c)
{
    c->peers.count = 0;
    peer_list_update_transport(c);
}

void peer_list_tick(struct cluster *c)
{
    for (struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++) {
        if (peer->row_index != 0 && peer->row_index <= c->applied_index) {
            peer->row_index = 0; /* The node table decides from now on. */
            peers_mark_stale(c);
        }
    }
}

void peer_list_request_rows(struct cluster *c, uint64_t now_ms)
{
    if (peers_has_live_leader(c) || now_ms < c->services->node_request_due_ms)
        return;
    c->services->node_request_due_ms = now_ms + REQUEST_INTERVAL_MS;
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++)
        if (peer->connected && peer->applied_index > c->applied_index)
            peers_send(c, peer->id, MSG_NODE_REQUEST, (struct bytes){0});
}

void peer_list_on_request(struct cluster *c, const struct peer *from)
{
    for (size_t i = 0; i < c->state.node_count && ks_state_node(&c->state, from->id) != NULL; i++) {
        uint8_t buf[2 * sizeof(struct node_record)];
        struct writer w = writer_over(buf, sizeof(buf));
        write_u64(&w, c->applied_index);
        node_record_encode(&w, &c->state.nodes[i]);
        if (writer_end(&w) == E_OK)
            peers_send(c, from->id, MSG_NODE_ROW, writer_bytes(&w));
    }
}

void peer_list_on_row(struct cluster *c, struct bytes body)
{
    struct node_record row;
    struct reader r = reader_over(body);
    uint64_t index = read_u64(&r);
    struct bytes encoded = read_rest(&r);
    if (r.err != E_OK || index <= c->applied_index || peers_has_live_leader(c) ||
        node_record_decode(&row, encoded) != E_OK || peers_find(c, row.id) != NULL)
        return;
    size_t count = c->peers.count;
    add_peer(c, NULL, 0, &row);
    if (c->peers.count == count)
        return;
    c->peers.list[count].row_index = index; /* The node table will have this row by that log index. */
    save_if_changed(c, c->peers.list, count);
    peer_list_update_transport(c);
}
