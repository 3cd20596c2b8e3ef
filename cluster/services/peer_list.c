#include "cluster/services/peer_list.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"
#include "cluster/node/peers_file.h"
#include "cluster/rollback/rollback.h"

static void list_peers(const struct cluster *c, struct transport_peer list[KS_NODE_MAX])
{
    for (size_t i = 0; i < c->peers.count; i++)
        list[i] = peers_dial_target(c->peers.list[i].id, c->peers.list[i].host, &c->peers.list[i].endpoint);
}

static void on_peers_saved(struct cluster *c, err_t err)
{
    if (err != E_OK)
        fatal_stop(c, err, "cannot save the cluster peer list");
}

/* On disk beside the state: after a power failure that is empty until a leader has said how far the log is
 * committed, and without peers nobody could. */
static void keep_peers(struct cluster *c, const struct peer *old, size_t count)
{
    struct transport_peer list[KS_NODE_MAX];
    bool same = count == c->peers.count;
    for (size_t i = 0; i < c->peers.count && same; i++)
        same = memcmp(old[i].id, c->peers.list[i].id, NODE_ID_LEN) == 0 &&
               endpoint_equal(&old[i].endpoint, &c->peers.list[i].endpoint) &&
               strcmp(old[i].host, c->peers.list[i].host) == 0;
    if (same)
        return;
    list_peers(c, list);
    err_t err = peers_file_write(c->data_dir, files_begin(c), list, c->peers.count);
    err = files_commit(c, err, on_peers_saved);
    if (err != E_OK)
        on_peers_saved(c, err);
}

void peer_list_update_transport(struct cluster *c)
{
    struct transport_peer list[KS_NODE_MAX];
    if (c->transport == NULL)
        return;
    list_peers(c, list);
    err_t err = raft_transport_set_peers(c->transport, list, c->peers.count);
    if (err != E_OK)
        fatal_stop(c, err, "cannot update the cluster peer list");
}

static void add_peer(struct cluster *c, const struct peer *old, size_t old_count,
                     const uint8_t id[NODE_ID_LEN], const char host[HOST_TEXT_MAX], const struct endpoint *at)
{
    if (node_is_self(c, id) || c->peers.count == KS_NODE_MAX)
        return;
    struct peer *peer = &c->peers.list[c->peers.count++];
    *peer = (struct peer){.raft_id = node_raft_id(id), .endpoint = *at};
    memcpy(peer->id, id, NODE_ID_LEN);
    for (size_t i = 0; i < old_count; i++) {
        if (memcmp(old[i].id, id, NODE_ID_LEN) == 0) {
            *peer = old[i];
            peer->endpoint = *at;
        }
    }
    memcpy(peer->host, host, sizeof(peer->host));
}

/* After a power failure a server begins at its last snapshot, whose node table may be older than the list on disk. Until a leader has said how
 * far the log is committed it takes nobody away and moves nobody: the leader may be one whom it does not know. */
static void add_unconfirmed(struct cluster *c, const struct peer *old, size_t old_count)
{
    for (size_t i = 0; i < old_count && !c->was_ready; i++) {
        struct peer *peer = peers_find(c, old[i].id);
        if (peer == NULL) {
            add_peer(c, old, old_count, old[i].id, old[i].host, &old[i].endpoint);
            continue;
        }
        if (old[i].endpoint.addr.family != 0)
            peer->endpoint = old[i].endpoint;
        memcpy(peer->host, old[i].host, sizeof(peer->host));
    }
}

/* Dropping such a peer earlier would tell it that it has been removed. */
static void add_introduced(struct cluster *c, const struct peer *old, size_t old_count)
{
    for (size_t i = 0; i < old_count; i++)
        if (old[i].row_index > c->applied_index && peers_find(c, old[i].id) == NULL)
            add_peer(c, old, old_count, old[i].id, old[i].host, &old[i].endpoint);
}

void peer_list_introduce(struct cluster *c, const struct node_record *row, uint64_t index)
{
    size_t count = c->peers.count;
    if (peers_find(c, row->id) != NULL)
        return;
    add_peer(c, NULL, 0, row->id, row->host, &row->cluster);
    if (c->peers.count == count)
        return;
    c->peers.list[count].row_index = index;
    keep_peers(c, c->peers.list, count);
    peer_list_update_transport(c);
}

static void tell_moved(struct cluster *c, const struct peer *old, size_t count)
{
    char id[2 * SHOWN_LEN + 1], now[ADDR_TEXT_MAX], before[ADDR_TEXT_MAX];
    for (size_t i = 0; i < count && c->was_ready; i++) {
        const struct peer *peer = peers_find(c, old[i].id);
        if (peer != NULL && old[i].endpoint.addr.family != 0 &&
            !endpoint_equal(&peer->endpoint, &old[i].endpoint))
            event(KS_MOVED, hex_text(id, peer->id, SHOWN_LEN), endpoint_format(&peer->endpoint, now),
                  endpoint_format(&old[i].endpoint, before));
    }
}

void peer_list_refresh(struct cluster *c)
{
    struct peer old[KS_NODE_MAX];
    size_t count = c->peers.count;
    c->peers.stale = false;
    if (c->state.node_count == 0 || c->rollback->clone.confirmed || CLUSTER_IS(c, FENCED))
        return; /* those of the join answer; none */
    memcpy(old, c->peers.list, sizeof(old));
    c->peers.count = 0;
    for (size_t i = 0; i < c->state.node_count; i++)
        add_peer(c, old, count, c->state.nodes[i].id, c->state.nodes[i].host, &c->state.nodes[i].cluster);
    add_unconfirmed(c, old, count);
    add_introduced(c, old, count);
    tell_moved(c, old, count);
    own_address_save(c);
    promises_update_vote(c);
    keep_peers(c, old, count);
    peer_list_update_transport(c);
}

void peer_list_clear(struct cluster *c)
{
    c->peers.count = 0;
    peer_list_update_transport(c);
}

void peer_list_tick(struct cluster *c)
{
    for (size_t i = 0; i < c->peers.count; i++) {
        struct peer *peer = &c->peers.list[i];
        if (peer->row_index != 0 && peer->row_index <= c->applied_index) {
            peer->row_index = 0; /* The node table decides from now on. */
            peers_mark_stale(c);
        }
    }
}
