#include "cluster/services/introductions.h"

#include "cluster/services/services.h"

enum { REQUEST_INTERVAL_MS = 1000 };

void introductions_tick(struct cluster *c, uint64_t now_ms)
{
    if (peers_has_live_leader(c) || now_ms < c->services->introductions_due_ms)
        return;
    c->services->introductions_due_ms = now_ms + REQUEST_INTERVAL_MS;
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++)
        if (peer->connected && peer->applied_index > c->applied_index)
            peers_send(c, peer->id, MSG_NODE_REQUEST, (struct bytes){0});
}

void introductions_on_request(struct cluster *c, const struct peer *from)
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

void introductions_on_row(struct cluster *c, struct bytes body)
{
    struct node_record row;
    struct reader r = reader_over(body);
    uint64_t index = read_u64(&r);
    struct bytes encoded = read_rest(&r);
    if (r.err == E_OK && index > c->applied_index && !peers_has_live_leader(c) &&
        node_record_decode(&row, encoded) == E_OK)
        peer_list_introduce(c, &row, index);
}
