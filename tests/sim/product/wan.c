/* wan.c - runs with default timers on slow hardware. Odd seeds lose the primary while disks are slow. Even seeds
 * bring a follower back over a slow link, alternately from the log and from a snapshot. */
#include <stdlib.h>

#include "cluster/raft/first_word.h"
#include "cluster/state/ks_psk.h"
#include "tests/sim/product/sim.h"

enum {
    LOAD_GAP_MS = 40, /* Shorter than a heartbeat, so that every append waits for the disk. */
    FAILOVER_MS = 15000,
    FAILOVER_TERMS = 4,
    SETTLE_MS = 10000,
    STABLE_MS = 10000,
    KEYS = 2400,
    QUEUE_WAIT_MS = 50,
    SLOW_KBIT_S = 256,
    OVERHEAD_PERCENT = 130,
};

static struct sim_server *primary_of(struct sim *sim)
{
    for (unsigned i = 0; i < sim->server_count; i++)
        if (sim->servers[i].up && cluster_is_primary(sim->servers[i].cluster))
            return &sim->servers[i];
    return NULL;
}

static unsigned highest_term(const struct sim *sim)
{
    uint64_t term = 0;
    for (unsigned i = 0; i < sim->server_count; i++)
        if (sim->servers[i].up && raft_node_term(sim->servers[i].cluster->raft) > term)
            term = raft_node_term(sim->servers[i].cluster->raft);
    return (unsigned)term;
}

static void ignore(void *context, const struct apply_result *result)
{
    (void)context;
    (void)result;
}

static void set_key(struct sim_server *s, unsigned number)
{
    struct command command = {.type = CMD_PSK_SET, .time_ms = cluster_now_ms(s->cluster)};
    struct prefix peer = {addr_v4(10, 9, (uint8_t)(number >> 8), (uint8_t)number), 32};
    err_t err = ks_psk_seal(cluster_state(s->cluster), cluster_wrap_key(s->cluster), &s->rng, &peer,
                            secret_view(&s->sim->psk.secret), &command.u.psk_set.psk);
    if (err == E_OK)
        err = server_propose(s, &command, ignore, NULL);
    SIM_CHECK(s->sim, "liveness", err == E_OK, "the primary rejects a command: %s", err_text(err));
}

static void run_under_load(struct sim *sim, unsigned duration_ms)
{
    for (unsigned ms = 0; ms < duration_ms; ms += LOAD_GAP_MS) {
        struct sim_server *primary = primary_of(sim);
        if (primary != NULL)
            set_key(primary, 0);
        plant_timers(sim);
        sim_run(sim, sim->now_ms + LOAD_GAP_MS);
    }
}

static void check_stable(struct sim *sim)
{
    unsigned term = highest_term(sim), epoch = sim->epoch;
    unsigned long commits = sim->counts.commits;
    run_under_load(sim, STABLE_MS);
    SIM_CHECK(sim, "election", highest_term(sim) == term && sim->epoch == epoch,
              "term %u became %u and epoch %u became %u without a failure", term, highest_term(sim), epoch,
              sim->epoch);
    SIM_CHECK(sim, "election", sim->counts.commits - commits > STABLE_MS / LOAD_GAP_MS * 3 / 4,
              "only %lu commands were committed", sim->counts.commits - commits);
}

static void fail_over(struct sim *sim, struct sim_server *old)
{
    unsigned latency_ms = sim_chance(sim, 500) ? 0 : 20 + sim_below(sim, 280);
    for (unsigned step = 1; step <= 4; step++) {
        for (unsigned i = 0; i < sim->server_count; i++)
            sim->uplinks[i].latency_ms = latency_ms * step / 4;
        sim_run(sim, sim->now_ms + 2000);
    }
    for (unsigned i = 0; i < sim->server_count; i++)
        sim->servers[i].sync_ms = sim_chance(sim, 700) ? 500 : 250 * sim_below(sim, 2);
    if (sim_chance(sim, 500)) /* Otherwise the election is the first to meet the slow disks. */
        check_stable(sim);

    unsigned term = highest_term(sim), limit_ms = FAILOVER_MS + 40 * latency_ms, took_ms = 0;
    bool unnoticed = sim_chance(sim, 500);
    for (unsigned i = 0; i < sim->server_count; i++)
        sim->cut[old->index][i] = unnoticed;
    server_crash(old, false, UINT32_MAX);
    for (; primary_of(sim) == NULL && took_ms < limit_ms; took_ms += LOAD_GAP_MS)
        run_under_load(sim, LOAD_GAP_MS);
    sim_trace(sim, "failover took %u ms and %u terms at %u ms RTT", took_ms, highest_term(sim) - term,
              2 * latency_ms);
    SIM_CHECK(sim, "election", primary_of(sim) != NULL && highest_term(sim) <= term + FAILOVER_TERMS,
              "%u terms in %u ms", highest_term(sim) - term, took_ms);
    term = highest_term(sim);
    run_under_load(sim, SETTLE_MS);
    SIM_CHECK(sim, "election", highest_term(sim) <= term + 1,
              "the leadership transfer to the new primary took %u terms", highest_term(sim) - term);
    check_stable(sim);
}

/* The size of what a follower with this last index lacks. */
static uint64_t missing_bytes(const struct cluster *leader, uint64_t last)
{
    uint64_t bytes = 0;
    if (last < raft_node_first(leader->raft)) {
        struct snapshot_meta meta;
        struct bytes stream;
        char file[DISK_PATH_MAX];
        uint8_t *data = NULL;
        if (snapshot_load(leader->wal_dir, &meta, &data, &stream, file) != E_OK)
            abort();
        free(data);
        bytes = stream.len;
        last = meta.index;
    }
    while (last < raft_node_last(leader->raft))
        bytes += raft_node_entry(leader->raft, ++last)->data.len;
    return bytes;
}

static bool reports_snapshot(const struct cluster *c)
{
    struct cluster_peer_status peers[KS_NODE_MAX];
    for (size_t i = cluster_peers(c, peers); i-- > 0;)
        if (peers[i].catch_up.snapshot_received > 0 && peers[i].catch_up.entries > 0)
            return true;
    return false;
}

static void catch_up(struct sim *sim, struct sim_server *leader, bool by_snapshot)
{
    struct sim_server *late = &sim->servers[sim->server_count - 1];
    uint64_t last = raft_node_last(late->cluster->raft);
    server_crash(late, false, UINT32_MAX);
    for (unsigned i = 1; i <= KEYS; i++) {
        /* The burst is faster than some disks, and a full queue asks its callers to wait. */
        for (unsigned ms = 0; ms < QUEUE_WAIT_MS && leader->cluster->pending.proposals.count == PROPOSAL_MAX;
             ms++)
            sim_run(sim, sim->now_ms + 1);
        set_key(leader, i);
        if (i % (by_snapshot ? 7 : 100) == 0)
            sim_run(sim, sim->now_ms + 3);
    }
    sim_run(sim, sim->now_ms + 1000);

    sim->uplinks[leader->index] =
        (struct sim_uplink){.kbit_s = SLOW_KBIT_S, .queue_ms = 100, .latency_ms = 20};
    late->sync_ms = 250 * sim_below(sim, 2);
    uint64_t data = missing_bytes(leader->cluster, last), goal = leader->cluster->applied_index;
    uint64_t before = link_sent_bytes(sim, leader->index, late->index), began_ms = sim->now_ms;
    unsigned term = highest_term(sim);
    bool reported = false;
    server_boot(late);
    if (sim->server_count == 3 &&
        sim_chance(sim, 500)) { /* The quorum then depends on the busy connection. */
        sim_run(sim, sim->now_ms + 1500);
        server_crash(&sim->servers[1], false, UINT32_MAX);
    }
    while (late->cluster->applied_index < goal &&
           sim->now_ms - began_ms < 3000 + 2 * data * 8 / SLOW_KBIT_S) {
        sim_run(sim, sim->now_ms + LOAD_GAP_MS);
        reported |= reports_snapshot(leader->cluster);
    }
    data += missing_bytes(leader->cluster, goal); /* what was written meanwhile */
    uint64_t sent = link_sent_bytes(sim, leader->index, late->index) - before;
    sim_trace(sim, "catch-up took %u ms and %u bytes for %u", (unsigned)(sim->now_ms - began_ms),
              (unsigned)sent, (unsigned)data);
    SIM_CHECK(sim, "catch-up", sent * 100 <= data * OVERHEAD_PERCENT, "%u bytes sent for %u", (unsigned)sent,
              (unsigned)data);
    SIM_CHECK(sim, "catch-up", late->cluster->applied_index >= goal, "not finished in twice the link's time");
    SIM_CHECK(sim, "catch-up", highest_term(sim) == term, "it caused an election");
    SIM_CHECK(sim, "catch-up", reported == by_snapshot, "wrong snapshot progress in the status");
}

void wan_run(struct sim *sim)
{
    sim_run(sim, sim->now_ms + FIRST_WORD_MS);
    struct sim_server *first = &sim->servers[0];
    SIM_CHECK(sim, "formation", primary_of(sim) == first, "the first server is not the primary");
    if (sim->seed % 2 == 1)
        fail_over(sim, first);
    else
        catch_up(sim, first, sim->seed % 4 == 0);
}
