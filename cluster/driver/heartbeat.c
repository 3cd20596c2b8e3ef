#include "cluster/driver/heartbeat.h"

#include <string.h>

#include "base/event.h"
#include "base/version.h"
#include "cluster/driver/driver.h"
#include "cluster/node/location.h"
#include "cluster/node/node.h"
#include "cluster/replication/term_gate.h"
#include "cluster/rollback/promises.h"
#include "cluster/services/services.h"

enum {
    /* Version 2 added the time, 3 the levels, 4 the build and promises, 5 latencies and snapshot progress,
     * 6 the verdict, and 7 the result of address verification. */
    HEALTH_VERSION = 7,
    MEASUREMENTS_LEN = 5 * 4,
    HEALTH_LEN = 2 + 8 + 8 + 8 + 32 + 8 + 4 + 4 + BUILD_VERSION_LEN + 2 * PROMISE_LEN + MEASUREMENTS_LEN + 2 +
                 VERDICT_LEN_MAX + 1,
    HEALTH_WELL = 1,
    HEALTH_LEADS = 2,
    HEALTH_TIME_SET = 4, /* trust in its clock */
    HEALTH_TIME_KEPT = 8,
    HEALTH_WENT_BACK = 16,
    HEALTH_MOVING = 64,
    HEALTH_LACKS_QUORUM = 128,
    NORMAL_LAG_MS = 2000,
    COME_MS = 15000, /* a server that is expected may take so long */
};

static void tell_groups(const struct cluster *c, const struct peer *peer, bool reach)
{
    char text[KS_NODE_TEXT_MAX];
    ks_state_node_text(&c->state, peer->id, &peer->endpoint.addr, text);
    for (size_t i = 0; i < c->state.group_count; i++) {
        if (reach)
            event(COOP_KS_REACH, text, c->state.groups[i]->record.config.name);
        else
            event(COOP_KS_UNREACH, text, c->state.groups[i]->record.config.name);
    }
}

/* A server that has just been heard of, or has said that it stops, has time to come: a join or a restart is nothing to worry about. */
void heartbeat_check_reachable(struct cluster *c, struct peer *peer)
{
    uint64_t now_ms = node_mono_ms(c);
    bool lost = !peers_is_alive(c, peer);
    if (!lost || peer->unreachable_ms == 0)
        peer->unreachable_ms = lost ? now_ms : 0;
    bool is_expected = peer->heard_ms == 0 || peer->stopped;
    if (lost == peer->unreachable_logged || (lost && is_expected && now_ms - peer->unreachable_ms < COME_MS))
        return;
    peer->unreachable_logged = lost;
    tell_groups(c, peer, !lost);
}

/* What it gave its word for, and what it remembers of the receiver's. */
static void tell(struct cluster *c, const struct peer *peer, struct writer w, struct bytes verdict)
{
    struct promise promise = {0};
    if (!CLUSTER_IS(c, ROLLED_BACK) && term_gate_is_open(c))
        raft_node_promised(c->raft, &promise);
    promise_encode(&w, &promise);
    promise = promises_of(c, peer->id).promise;
    promise_encode(&w, &promise);
    struct transport_peer_stats link = peers_leader_link(c);
    write_u32(&w, (uint32_t)node_mono_ms(c));
    write_u32(&w, timing_echo(&peer->meter, node_mono_ms(c)));
    write_u32(&w, disk_latency_sync_ms(c));
    write_u32(&w, (uint32_t)link.snapshot_received);
    write_u32(&w, (uint32_t)link.snapshot_total);
    write_u16(&w, (uint16_t)verdict.len);
    write_bytes(&w, verdict);
    write_u8(&w, location_report(c, peer));
    peers_send(c, peer->id, MSG_HEARTBEAT, writer_bytes(&w)); /* the next one will do */
}

static void sample_commit(struct cluster *c)
{
    if (node_mono_ms(c) - c->driver->heartbeats.sampled_ms < NORMAL_LAG_MS)
        return;
    c->driver->heartbeats.sampled_ms = node_mono_ms(c);
    c->driver->heartbeats.old_commit = c->driver->heartbeats.recent_commit;
    c->driver->heartbeats.recent_commit = peers_leader_commit(c);
}

void heartbeat_send(struct cluster *c, const struct peer *only)
{
    static const uint8_t trust_flags[] = {
        [CLOCK_GUESS] = 0, [CLOCK_KEPT] = HEALTH_TIME_KEPT, [CLOCK_SET] = HEALTH_TIME_SET};
    uint8_t buf[HEALTH_LEN], verdict_buf[VERDICT_LEN_MAX];
    struct writer w = writer_over(buf, sizeof(buf)), verdict = writer_over(verdict_buf, sizeof(verdict_buf));
    peer_verdicts_write(c, &verdict, only != NULL);
    sample_commit(c);
    c->driver->heartbeats.sent_as_leader = node_is_established_leader(c);
    write_u8(&w, HEALTH_VERSION);
    write_u8(&w,
             (uint8_t)((leadership_is_healthy(c) ? HEALTH_WELL : 0) |
                       (c->driver->heartbeats.sent_as_leader ? HEALTH_LEADS : 0) |
                       (CLUSTER_IS(c, ROLLED_BACK) ? HEALTH_WENT_BACK : 0) |
                       (confirmed_leader_lacks_quorum(c) ? HEALTH_LACKS_QUORUM : 0) |
                       (own_address_is_moving(c) ? HEALTH_MOVING : 0) | trust_flags[c->time.clock.trust]));
    write_u64(&w, c->applied_index);
    write_u64(&w, raft_node_commit(c->raft));
    write_u64(&w, c->services->state_check.own.index);
    write_bytes(&w, BYTES_OF(c->services->state_check.own.hash));
    write_u64(&w, cluster_now_ms(c));
    write_u32(&w, c->build->level);
    write_u32(&w, c->state.level);
    static const uint8_t version[BUILD_VERSION_LEN] = {QUORATE_VERSION_OCTETS};
    write_bytes(&w, BYTES_OF(version));
    for (size_t i = 0; i < c->peers.count; i++)
        if (c->peers.list[i].connected && (only == NULL || only == &c->peers.list[i]))
            tell(c, &c->peers.list[i], w, writer_bytes(&verdict));
}

static void hear_time(struct cluster *c, const struct peer *peer, uint8_t flags, uint64_t time_ms)
{
    bool leader = peer->leads && peer->raft_id == raft_node_leader(c->raft);
    enum clock_trust trust = (flags & HEALTH_TIME_SET) != 0 || leader ? CLOCK_SET
                             : (flags & HEALTH_TIME_KEPT) != 0        ? CLOCK_KEPT
                                                                      : CLOCK_GUESS;
    if (leader)
        cluster_clock_follow(&c->time.clock, peer->raft_id, time_ms, peer->heard_ms, trust);
    else
        cluster_clock_on_peer_time(&c->time.clock, peer->raft_id, time_ms, peer->heard_ms, trust,
                                   peers_has_live_leader(c));
}

/* The echo is a time on this server's clock. The first heartbeat on a connection has none, and older builds
 * never send one. */
static uint64_t earliest_sent_ms(const struct peer *peer, bool sends_echoes, uint32_t echo)
{
    int32_t delay_ms = (int32_t)((uint32_t)peer->heard_ms - echo);
    if (echo == 0)
        return sends_echoes ? peer->connected_ms : peer->heard_ms;
    if (delay_ms <= 0)
        return peer->heard_ms;
    return (uint64_t)delay_ms < peer->heard_ms - peer->connected_ms ? peer->heard_ms - (uint64_t)delay_ms
                                                                    : peer->connected_ms;
}

/* Fields that an older build does not send read as zeros. */
static void hear_measurements(struct peer *peer, struct bytes fields)
{
    struct reader r = reader_over(fields);
    uint32_t stamp = read_u32(&r), echo = read_u32(&r), sync_ms = read_u32(&r);
    timing_on_heartbeat(&peer->meter, peer->heard_ms, stamp, echo);
    peer->confirmation.sent_ms = earliest_sent_ms(peer, fields.len > 0, echo);
    peer->sync_ms = sync_ms < SYNC_MS_MAX ? sync_ms : SYNC_MS_MAX;
    peer->snapshot_received = read_u32(&r);
    peer->snapshot_total = read_u32(&r);
}

static void cluster_level_hear(struct cluster *c, struct peer *peer, uint32_t level, uint32_t cluster_level)
{
    peer->level = level;
    if (cluster_level <= c->build->level)
        return;
    c->level_heard = cluster_level;
    fatal_stop(c, E_OLD_BUILD, "this build is below the cluster's level");
}

void heartbeat_on_message(struct cluster *c, struct peer *peer, struct bytes body)
{
    struct reader r = reader_over(body);
    uint8_t version = read_u8(&r), flags = read_u8(&r);
    uint64_t applied = read_u64(&r), commit = read_u64(&r);
    struct state_mark mark = {.index = read_u64(&r)};
    read_into(&r, mark.hash, sizeof(mark.hash));
    uint64_t time_ms = version >= 2 ? read_u64(&r) : 0;
    uint32_t level = version >= 3 ? read_u32(&r) : 1, cluster_level = version >= 3 ? read_u32(&r) : 1;
    uint8_t build[BUILD_VERSION_LEN] = {0};
    struct promise theirs = {0}, ours = {0};
    if (version >= 4) {
        read_into(&r, build, sizeof(build));
        promise_decode(&r, &theirs);
        promise_decode(&r, &ours);
    }
    struct bytes measurements = read_bytes(&r, version >= 5 ? MEASUREMENTS_LEN : 0);
    struct bytes verdict = read_bytes(&r, version >= 6 ? read_u16(&r) : 0);
    uint8_t location = version >= 7 ? read_u8(&r) : 0;
    if (version > HEALTH_VERSION)
        read_rest(&r); /* a newer build tells more */
    if (reader_end(&r) != E_OK || version < 1)
        return;
    peer->heard_ms = node_mono_ms(c);
    hear_measurements(peer, measurements);
    peer_verdicts_hear(c, peer, version >= 6 ? &verdict : NULL);
    peer->applied_index = applied;
    memcpy(peer->version, build, sizeof(build));
    peer->commit_index = commit;
    peer->leads = (flags & HEALTH_LEADS) != 0;
    peer->rolled_back = (flags & HEALTH_WENT_BACK) != 0;
    peer->has_heartbeat = true;
    location_on_heartbeat(c, peer, level);
    location_on_report(c, peer, location);
    peer->location.moving = (flags & HEALTH_MOVING) != 0;
    bool suspect = location_is_suspect(c, peer);
    if (suspect && (!peer->location.moving || theirs.entry_index > raft_node_commit(c->raft)))
        theirs = (struct promise){0}; /* Nothing relies on it, and the original has not promised it. */
    peer->confirmation.term = suspect ? 0 : version >= 4 ? theirs.term : raft_node_term(c->raft);
    peer->confirmation.lacks_quorum = (flags & HEALTH_LACKS_QUORUM) != 0;
    promises_on_heartbeat(c, peer, &theirs, &ours);
    cluster_level_hear(c, peer, level, cluster_level);
    if (node_has_failed(c))
        return;
    if (version >= 2)
        hear_time(c, peer, flags, time_ms);
    if ((flags & HEALTH_WELL) != 0 && !suspect)
        peer->healthy_ms = peer->heard_ms;
    heartbeat_check_reachable(c, peer);
    bool news = peer->mark.index != mark.index;
    peer->mark = mark;
    if (news)
        state_check_compare(c);
}
