#include "cluster/node/peers.h"

#include <string.h>

#include "base/ignore.h"
#include "cluster/node/node.h"

struct peer *peers_find(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < c->peers.count; i++)
        if (memcmp(c->peers.list[i].id, id, NODE_ID_LEN) == 0)
            return (struct peer *)&c->peers.list[i]; /* Callers may modify the peer, so const is dropped. */
    return NULL;
}

const struct peer *peers_find_by_raft_id(const struct cluster *c, uint64_t raft_id)
{
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].raft_id == raft_id)
            return &c->peers.list[i];
    return NULL;
}

const struct peer *peers_leader(const struct cluster *c)
{
    return peers_find_by_raft_id(c, raft_node_leader(c->raft));
}

bool peers_is_alive(const struct cluster *c, const struct peer *peer)
{
    return peer->connected && peer->heard_ms != 0 && node_mono_ms(c) - peer->heard_ms < timing_dead_ms(c);
}

struct transport_peer peers_dial_target(const uint8_t id[NODE_ID_LEN], const char name[HOST_TEXT_MAX],
                                        const struct endpoint *at)
{
    struct transport_peer peer = {.port = at->port, .last_known = at->addr};
    memcpy(peer.id, id, NODE_ID_LEN);
    memcpy(peer.host, name, HOST_TEXT_MAX);
    if (name[0] == '\0')
        addr_format(&at->addr, peer.host);
    return peer;
}

void peers_mark_stale(struct cluster *c)
{
    c->peers.stale = true;
}

void peers_forget_levels(struct cluster *c)
{
    for (size_t i = 0; i < c->peers.count; i++)
        c->peers.list[i].level = 0;
}

void peers_request_heartbeat(struct cluster *c)
{
    c->heartbeat_due_ms = 0;
}

struct transport_peer_stats peers_leader_link(const struct cluster *c)
{
    struct transport_peer_stats link;
    const struct peer *leader = peers_leader(c);
    bool known = leader != NULL && leader->connected && leader->has_heartbeat && c->phase < NODE_STOPPING &&
                 raft_transport_peer_stats(c->transport, leader->id, &link) == E_OK;
    return known ? link : (struct transport_peer_stats){0};
}

uint64_t peers_leader_commit(const struct cluster *c)
{
    const struct peer *leader = peers_leader(c);
    return leader != NULL ? leader->commit_index : raft_node_commit(c->raft);
}

/* A libraft leader steps down when it has not heard from a majority for one election timeout. */
bool peers_has_live_leader(const struct cluster *c)
{
    const struct peer *leader = peers_leader(c);
    return node_is_leader(c) || (leader != NULL && peers_is_alive(c, leader));
}

bool cluster_is_connected(const struct cluster *c, const uint8_t node_id[NODE_ID_LEN])
{
    const struct peer *peer = peers_find(c, node_id);
    return peer != NULL ? peer->connected : node_is_self(c, node_id);
}

void peers_send(struct cluster *c, const uint8_t id[NODE_ID_LEN], enum peer_message kind, struct bytes body)
{
    IGNORE(raft_transport_send(c->transport, id, (uint8_t)kind, body));
}
