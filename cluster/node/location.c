#include "cluster/rollback/location.h"

#include <string.h>

#include "base/event.h"
#include "base/ignore.h"
#include "base/text/hex.h"
#include "cluster/node/node.h"

enum {
    CALL_INTERVAL_MS = 1000,
    LOG_AFTER_MS = 10000, /* A server that has moved commits its new address sooner. */
    DOUBTED_AFTER_MS = 3 * CALL_INTERVAL_MS,
    REPORT_UNVERIFIED = 1,
    REPORT_CANNOT_LEAD = 2,
};

/* Two voters must both agree, and each has one connection per node ID, so they cannot form two majorities. */
static bool is_needed(const struct cluster *c)
{
    return raft_node_voters(c->node) > 2;
}

static bool is_enforced(const struct cluster *c)
{
    return is_needed(c) && (!c->state.initialised || c->state.level >= CALLBACK_LEVEL);
}

static void log_unverified(const struct cluster *c, const struct peer *peer, const char *host)
{
    char id[2 * SHOWN_LEN + 1], remote[ADDR_TEXT_MAX] = "an unknown address";
    struct addr at;
    if (raft_transport_peer_at(c->transport, peer->id, &at) == E_OK)
        addr_format(&at, remote);
    event(KS_UNVERIFIED, hex_text(id, peer->id, SHOWN_LEN), remote, host, (unsigned)peer->at.port);
}

void location_on_heartbeat(struct cluster *c, struct peer *peer, uint32_t build_level)
{
    struct location *l = &peer->location;
    struct transport_peer_stats link;
    struct transport_peer listed = cluster_transport_peer(peer->id, peer->host, &peer->at);
    uint64_t now_ms = cluster_mono_ms(c);
    if (strcmp(l->called.host, listed.host) != 0 || l->called.port != listed.port)
        *l = (struct location){.called = listed};
    bool at_listed_host =
        raft_transport_peer_stats(c->transport, peer->id, &link) == E_OK && link.at_listed_host;
    if (!l->unverified)
        l->unverified_since_ms = now_ms;
    l->unverified = build_level >= CALLBACK_LEVEL && !at_listed_host && !l->answered;
    if (!l->unverified || now_ms < l->next_call_ms)
        return;
    l->next_call_ms = now_ms + CALL_INTERVAL_MS;
    raft_transport_call_back(c->transport, peer->id);
    if (!l->logged && is_needed(c) && now_ms - l->unverified_since_ms >= LOG_AFTER_MS) {
        l->logged = true;
        log_unverified(c, peer, listed.host);
    }
}

void location_on_called_back(void *cluster, const uint8_t id[NODE_ID_LEN])
{
    struct cluster *c = cluster;
    IGNORE(raft_transport_send(c->transport, id, MSG_CALLED_BACK, (struct bytes){0})); /* It calls again. */
}

void location_on_answer(struct peer *peer)
{
    peer->location.answered = true;
    peer->location.unverified = false;
}

static bool differs(const struct cluster *c, const char *name, const struct endpoint *at)
{
    struct addr own = cluster_own_address(c);
    return strcmp(name, c->options.name) != 0 || at->port != c->options.listen.port ||
           (name[0] == '\0' && !addr_equal(&at->addr, &own));
}

/* After a power failure, the files of clone.c are more recent than the state. */
bool location_is_moving(const struct cluster *c)
{
    const struct node_record *row = ks_state_node(&c->state, c->node_id);
    if (!c->was_ready && c->clone.endpoint.port != 0)
        return differs(c, c->clone.name, &c->clone.endpoint);
    return row == NULL || differs(c, row->host, &row->cluster);
}

bool location_is_suspect(const struct cluster *c, const struct peer *peer)
{
    return peer->location.unverified && is_enforced(c);
}

static bool is_connected_voter(const struct cluster *c, const struct peer *peer)
{
    return raft_node_is_other_voter(c->node, peer->raft_id) && cluster_peer_fresh(c, peer);
}

static bool is_mutually_verified(const struct peer *peer)
{
    return !peer->location.unverified && peer->location.doubted_since_ms == 0;
}

static bool could_be_elected(const struct cluster *c)
{
    unsigned votes = 1;
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++)
        votes += is_connected_voter(c, peer) && is_mutually_verified(peer);
    return !is_enforced(c) || votes > raft_node_voters(c->node) / 2;
}

uint8_t location_report(const struct cluster *c, const struct peer *to)
{
    return (uint8_t)((to->location.unverified ? REPORT_UNVERIFIED : 0) |
                     (could_be_elected(c) ? 0 : REPORT_CANNOT_LEAD));
}

void location_on_report(const struct cluster *c, struct peer *peer, uint8_t report)
{
    struct location *l = &peer->location;
    l->cannot_lead = (report & REPORT_CANNOT_LEAD) != 0;
    if ((report & REPORT_UNVERIFIED) == 0)
        l->doubted_since_ms = 0;
    else if (l->doubted_since_ms == 0)
        l->doubted_since_ms = cluster_mono_ms(c);
}

bool location_is_doubted(const struct cluster *c)
{
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++)
        if (peer->location.doubted_since_ms != 0 && is_connected_voter(c, peer) &&
            cluster_mono_ms(c) - peer->location.doubted_since_ms >= DOUBTED_AFTER_MS)
            return is_needed(c);
    return false;
}

bool location_is_pending(const struct cluster *c)
{
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++)
        if (is_connected_voter(c, peer) && !is_mutually_verified(peer))
            return is_needed(c);
    return false;
}

bool location_can_lead(const struct cluster *c, const struct peer *peer)
{
    return !location_is_suspect(c, peer) && !peer->location.cannot_lead;
}

bool location_may_set_row(const struct cluster *c, const uint8_t id[NODE_ID_LEN])
{
    const struct peer *peer = cluster_peer_by_raft(c, node_raft_id(id));
    return peer != NULL && peer->introduced && (peer->location.moving || !location_is_suspect(c, peer));
}

static bool leads_without_suspects(const struct cluster *c)
{
    unsigned answering = 1;
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        answering += raft_node_is_other_voter(c->node, peer->raft_id) && !location_is_suspect(c, peer) &&
                     peer->answered_ms != 0 &&
                     cluster_mono_ms(c) - peer->answered_ms < cluster_election_ms(c) / 2;
    }
    return answering > raft_node_voters(c->node) / 2;
}

bool location_admits(const struct cluster *c, const struct peer *peer, struct bytes message,
                     const struct promise *promise)
{
    if (!location_is_suspect(c, peer))
        return true;
    switch (raft_node_purpose_of(message)) {
    case RAFT_FOR_ELECTING:
        return false;
    case RAFT_FOR_FOLLOWING: /* It must neither commit an entry nor keep the leader in office. */
        return peer->location.moving && promise->entry_index <= raft_node_commit(c->node) &&
               leads_without_suspects(c);
    default: /* Its voters have verified it, at an address that this server may not have applied yet. */
        return true;
    }
}
