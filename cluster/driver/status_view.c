#include <string.h>

#include "base/version.h"
#include "cluster/node/node.h"

const struct ks_state *cluster_state(const struct cluster *c)
{
    return &c->state;
}

const struct wrap_key *cluster_wrap_key(const struct cluster *c)
{
    return c->wrap;
}

struct store *cluster_store(const struct cluster *c)
{
    return c->store;
}

const uint8_t *cluster_node_id(const struct cluster *c)
{
    return c->node_id;
}

bool cluster_role(const struct cluster *c, enum node_role *out)
{
    const struct node_record *self = ks_state_node(&c->state, c->node_id);
    *out = self != NULL ? self->role : NODE_VOTER;
    return self != NULL || !c->joined;
}

/* Nothing of a rekey is on the wire before it is committed; this here ends the repeating of older ones when
 * contact with the quorum is lost. */
bool cluster_is_primary(const struct cluster *c)
{
    return cluster_ready(c) && cluster_in_contact(c) &&
           memcmp(c->state.cluster.primary_id, c->node_id, NODE_ID_LEN) == 0;
}

/* Then there is a quorum, and a server that is not ready lacks what was decided without it. */
static bool hears_who_leads(const struct cluster *c)
{
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].leads && cluster_peer_fresh(c, &c->peers.list[i]))
            return true;
    return false;
}

enum ks_contact cluster_contact(const struct cluster *c)
{
    condition_set conditions = cluster_conditions(c);
    if (!cluster_in_contact(c)) /* The process may have been suspended since the last update. */
        conditions |= CONDITION_BIT(NO_QUORUM);
    enum service service = readiness_of(conditions).service;
    if (service != SERVE_ALL)
        return service == SERVE_COMMITTED && !hears_who_leads(c) ? CONTACT_MINORITY : CONTACT_NONE;
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct node_record *node = ks_state_node(&c->state, c->peers.list[i].id);
        if (node != NULL && node->role != NODE_WITNESS && !cluster_peer_fresh(c, &c->peers.list[i]))
            return CONTACT_SPLIT;
    }
    return CONTACT_WHOLE;
}

uint64_t cluster_time_at(const struct cluster *c, uint64_t mono_ms)
{
    uint64_t now = cluster_clock_now(&c->time.clock, mono_ms);
    return now > c->state.cluster.time_ms ? now : c->state.cluster.time_ms;
}

uint64_t cluster_now_ms(const struct cluster *c)
{
    return cluster_time_at(c, cluster_mono_ms(c));
}

void cluster_status(const struct cluster *c, struct cluster_status *out)
{
    *out = (struct cluster_status){
        .role = raft_node_role(c->node),
        .term = raft_node_term(c->node),
        .commit_index = raft_node_commit(c->node),
        .applied_index = c->applied_index,
        .last_index = raft_node_last(c->node),
        .snapshot_index = c->writer.snapshot_index,
        .wal_bytes = c->writer.octets,
        .voters = raft_node_voters(c->node),
        .coop_epoch = c->state.cluster.coop_epoch,
        .leader = raft_node_leader(c->node),
        .joins = c->transport != NULL,
        .join_refused = c->door.refused,
        .mark = c->marks.own,
        .diverged = CLUSTER_IS(c, DIVERGED),
        .went_back_from = c->history.rolled_back ? c->history.marked.index : 0,
        .went_back_to = c->history.rolled_back ? c->history.found.index : 0,
        .removed = CLUSTER_IS(c, REMOVED),
        .silent = (c->conditions & RAFT_SUSPENDED) != 0,
        .divergences = c->marks.divergences,
        .disk_slow = c->writer.slow,
        .election_ms = cluster_election_ms(c),
        .dead_ms = cluster_dead_ms(c),
        .level = c->state.level,
        .level_refused = c->levels.refused,
    };
}

static struct catch_up catch_up_of(const struct cluster *c, uint64_t applied, uint64_t received, uint64_t total)
{
    uint64_t commit = cluster_leader_commit(c), entries = commit > applied ? commit - applied : 0;
    /* Lag is judged by age, because a busy cluster always has many entries in flight. */
    return applied < c->peers.old_commit || total != 0 ? (struct catch_up){entries, received, total}
                                                       : (struct catch_up){0};
}

bool cluster_is_connected(const struct cluster *c, const uint8_t node_id[NODE_ID_LEN])
{
    for (size_t i = 0; i < c->peers.count; i++)
        if (memcmp(c->peers.list[i].id, node_id, NODE_ID_LEN) == 0)
            return c->peers.list[i].up;
    return memcmp(c->node_id, node_id, NODE_ID_LEN) == 0;
}

size_t cluster_peers(const struct cluster *c, struct cluster_peer_status out[KS_NODE_MAX])
{
    uint64_t now_ms = cluster_mono_ms(c);
    for (size_t i = 0; i < c->state.node_count; i++) {
        const struct node_record *node = &c->state.nodes[i];
        out[i] = (struct cluster_peer_status){
            .node = *node,
            .self = memcmp(node->id, c->node_id, NODE_ID_LEN) == 0,
            .primary = memcmp(node->id, c->state.cluster.primary_id, NODE_ID_LEN) == 0,
            .leader = node_raft_id(node->id) == raft_node_leader(c->node),
            .heard_ms = UINT64_MAX,
            .applied_index = c->applied_index,
        };
        if (out[i].self) {
            struct transport_peer_stats link = cluster_leader_link(c);
            out[i].catch_up = catch_up_of(c, c->applied_index, link.snapshot_received, link.snapshot_total);
            out[i].sync_ms = cluster_sync_ms(c);
            out[i].connected = true;
            out[i].primary = cluster_is_primary(c);
            memcpy(out[i].version, (const uint8_t[]){QUORATE_VERSION_OCTETS}, BUILD_VERSION_LEN);
            out[i].rolled_back = CLUSTER_IS(c, ROLLED_BACK);
            out[i].heard_ms = 0;
            out[i].level = c->levels.build->level;
            out[i].clock_known = cluster_wall_ahead(c, NULL, &out[i].clock_ahead_ms);
        }
        for (size_t j = 0; j < c->peers.count; j++) {
            const struct peer *peer = &c->peers.list[j];
            if (memcmp(peer->id, node->id, NODE_ID_LEN) != 0)
                continue;
            out[i].connected = peer->up;
            out[i].applied_index = peer->applied;
            out[i].level = peer->level;
            memcpy(out[i].version, peer->version, sizeof(peer->version));
            out[i].rolled_back = peer->rolled_back;
            out[i].unverified = peer->up && location_is_suspect(c, peer);
            out[i].clock_known = cluster_wall_ahead(c, peer, &out[i].clock_ahead_ms);
            if (c->transport == NULL || raft_transport_peer_stats(c->transport, peer->id, &out[i].link) != E_OK)
                out[i].link = (struct transport_peer_stats){0}; /* it is new, or gone in a moment */
            if (peer->meter.count > 0) /* Keepalives measure only idle connections. */
                out[i].link.rtt_ms = peer->meter.rtt_ms;
            if (peer->up && peer->introduced && !peer->rolled_back) {
                out[i].sync_ms = peer->sync_ms;
                out[i].catch_up = catch_up_of(c, peer->applied, peer->snapshot_received, peer->snapshot_total);
            }
            if (peer->heard_ms != 0)
                out[i].heard_ms = now_ms - peer->heard_ms;
        }
    }
    return c->state.node_count;
}
