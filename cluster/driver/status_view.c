/* status_view.c - implements the parts of cluster_status.h that read the state of every module. */
#include <string.h>

#include "base/version.h"
#include "cluster/driver/driver.h"

void cluster_status(const struct cluster *c, struct cluster_status *out)
{
    const struct history *history = &c->rollback->history;
    *out = (struct cluster_status){
        .role = raft_node_role(c->raft),
        .term = raft_node_term(c->raft),
        .leader = raft_node_leader(c->raft),
        .commit_index = raft_node_commit(c->raft),
        .applied_index = c->applied_index,
        .last_index = raft_node_last(c->raft),
        .snapshot_index = c->replication->snapshots.index,
        .wal_bytes = c->replication->log.wal_bytes,
        .voters = raft_node_voters(c->raft),
        .coop_epoch = c->state.cluster.coop_epoch,
        .join_refused = c->services->join_server.refused,
        .mark = c->services->state_check.own,
        .divergences = c->services->state_check.divergences,
        .diverged = CLUSTER_IS(c, DIVERGED),
        .removed = CLUSTER_IS(c, REMOVED),
        .raft_suspended = (c->conditions & RAFT_SUSPENDED) != 0,
        .disk_slow = c->latency.stalled,
        .election_ms = timing_election_ms(c),
        .dead_ms = timing_dead_ms(c),
        .rolled_back_from = history->rolled_back ? history->marked.index : 0,
        .rolled_back_to = history->rolled_back ? history->found.index : 0,
        .level = c->state.level,
        .level_refused = c->level_refused,
    };
}

/* True if this server misses more voters than some peer misses key servers. Peers include standbys in their
 * count, so a peer that also lacks a standby can hide a missing connection. */
static bool lacks_a_connection(const struct cluster *c)
{
    unsigned unreachable = 0, fewest = UINT8_MAX;
    for (const struct peer *peer = c->peers.list; peer < c->peers.list + c->peers.count; peer++) {
        const struct peer_verdict *report = cluster_peer_verdict(c, peer->id);
        if (report == NULL || !peers_is_alive(c, peer))
            unreachable += raft_node_member(c->raft, peer->raft_id) == MEMBER_VOTER;
        else if (report->source == VERDICT_RECEIVED)
            fewest = MIN(fewest, report->verdict.unreachable);
    }
    return unreachable > fewest;
}

/* A server that follows the leader can still be useless to the others once that leader stops. */
const char *cluster_voting_obstacle(const struct cluster *c)
{
    if (!cluster_ready(c))
        return "it is not up to date and in contact with a leader";
    if (membership_has_predecessor(c, node_own_row(c)))
        return "the server that it replaces is still in the cluster; see ksctl status";
    if (raft_node_member(c->raft, c->raft_id) != MEMBER_VOTER)
        return "it is a standby, or has not been promoted to voter yet";
    if (own_address_is_suspect(c))
        return "it is not at its committed address or name";
    if (lacks_a_connection(c))
        return "it has no connection to a voter that another server reaches";
    return location_is_established(c) ? NULL
                                      : "it and another key server have not verified each other's address";
}

/* A busy cluster always has entries in flight, so a server lags only if it is below an older commit index. */
static struct catch_up catch_up_of(const struct cluster *c, uint64_t applied_index,
                                   uint64_t snapshot_received, uint64_t snapshot_total)
{
    if (applied_index >= c->driver->heartbeats.old_commit && snapshot_total == 0)
        return (struct catch_up){0};
    uint64_t missing = MAX(peers_leader_commit(c), applied_index) - applied_index;
    return (struct catch_up){missing, snapshot_received, snapshot_total};
}

static void describe_self(const struct cluster *c, struct cluster_peer_status *out)
{
    struct transport_peer_stats link = peers_leader_link(c);
    out->connected = true;
    out->primary = cluster_is_primary(c);
    out->rolled_back = CLUSTER_IS(c, ROLLED_BACK);
    out->heard_ms = 0;
    out->level = c->build->level;
    memcpy(out->version, (const uint8_t[]){QUORATE_VERSION_OCTETS}, BUILD_VERSION_LEN);
    out->sync_ms = disk_latency_sync_ms(c);
    out->catch_up = catch_up_of(c, c->applied_index, link.snapshot_received, link.snapshot_total);
    out->clock_known = clock_check_offset(c, NULL, &out->clock_ahead_ms);
}

static void describe_peer(const struct cluster *c, const struct peer *peer, struct cluster_peer_status *out)
{
    out->connected = peer->connected;
    out->unverified = peer->connected && location_is_suspect(c, peer);
    out->rolled_back = peer->rolled_back;
    if (peer->heard_ms != 0)
        out->heard_ms = node_mono_ms(c) - peer->heard_ms;
    out->applied_index = peer->applied_index;
    out->level = peer->level;
    memcpy(out->version, peer->version, sizeof(peer->version));
    if (c->transport == NULL || raft_transport_peer_stats(c->transport, peer->id, &out->link) != E_OK)
        out->link = (struct transport_peer_stats){0}; /* The peer is being added or removed. */
    if (peer->meter.count > 0) /* The transport's keepalives measure only idle connections. */
        out->link.rtt_ms = peer->meter.rtt_ms;
    if (peer->connected && peer->has_heartbeat && !peer->rolled_back) {
        out->sync_ms = peer->sync_ms;
        out->catch_up = catch_up_of(c, peer->applied_index, peer->snapshot_received, peer->snapshot_total);
    }
    out->clock_known = clock_check_offset(c, peer, &out->clock_ahead_ms);
    const struct peer_verdict *report = cluster_peer_verdict(c, peer->id);
    if (report == NULL)
        return;
    out->verdict_source = report->source;
    out->verdict = report->verdict;
    out->verdict_age_ms = node_mono_ms(c) - report->made_ms;
}

size_t cluster_peers(const struct cluster *c, struct cluster_peer_status out[KS_NODE_MAX])
{
    for (size_t i = 0; i < c->state.node_count; i++) {
        const struct node_record *row = &c->state.nodes[i];
        const struct peer *peer = peers_find(c, row->id);
        out[i] = (struct cluster_peer_status){
            .node = *row,
            .self = node_is_self(c, row->id),
            .leader = node_raft_id(row->id) == raft_node_leader(c->raft),
            .voter = raft_node_member(c->raft, node_raft_id(row->id)) == MEMBER_VOTER,
            .primary = memcmp(row->id, c->state.cluster.primary_id, NODE_ID_LEN) == 0,
            .heard_ms = UINT64_MAX,
            .applied_index = c->applied_index,
        };
        if (out[i].self)
            describe_self(c, &out[i]);
        else if (peer != NULL)
            describe_peer(c, peer, &out[i]);
    }
    return c->state.node_count;
}
