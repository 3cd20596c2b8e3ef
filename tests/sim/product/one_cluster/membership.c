/* membership.c - concurrent membership commands, removed servers, and outages. */
#include <stdlib.h>
#include <string.h>

#include "api/view/view.h"
#include "tests/sim/product/one_cluster/estate.h"

enum {
    ROUNDS_MAX = 3,
    COMMANDS_MAX = 4,
    SPREAD_MS = 4000,      /* of the commands and faults of one round */
    ROUND_MS = 14000,      /* All of them have been answered. */
    KNOWN_DEAD_MS = 15000, /* The cluster has noticed that a server is dead. */
    OVERLAP_MS = 1500,     /* less than the election timeout */
    POLL_MS = 2,
    REMOVE_TRIES = 20,
    OUTAGE_MS = 45000,
    SLOW_SYNC_MS = 400,
    HUNG_SYNC_MS = 1000000,
};

struct pending_removal {
    int machine;
    const struct rest_call *call;
    uint64_t give_up_ms;
};

static unsigned running(const struct estate *e)
{
    return machines_running(e, machines_of(e, e->current));
}

/* An operator who reads "removed" may switch the machine off at once. */
static void on_removal_poll(struct sim *sim, void *arg, bool live)
{
    struct pending_removal *r = arg;
    struct estate *e = sim->one_cluster;
    if (live && !r->call->done && sim->now_ms < r->give_up_ms) {
        sim_at(sim, sim->now_ms + POLL_MS, -1, on_removal_poll, r);
        return;
    }
    if (live && succeeded(r->call)) {
        e->machines[r->machine].removed = true;
        if (draw(e, 2) == 0)
            machines_crash(e, 1U << r->machine, true);
    }
    free(r);
}

static void start_removal(struct estate *e, int at, int machine)
{
    char path[PATH_TEXT_MAX];
    struct pending_removal *r = sim_alloc(sizeof(*r));
    harm_server_removed(e);
    sim_trace(e->sim, "the operator removes server %d", machine);
    e->machines[machine].uncertain = true;
    node_path(e->sim->servers[machine].node_id, "remove", path);
    *r = (struct pending_removal){machine, request_start(e, at, "POST", path, NULL),
                                  e->sim->now_ms + ROUND_MS - SPREAD_MS - LOOK_MS};
    sim_at(e->sim, e->sim->now_ms, -1, on_removal_poll, r);
}

static void on_command(struct sim *sim, void *arg, bool live)
{
    char path[PATH_TEXT_MAX];
    struct estate *e = arg;
    int at = draw_one(e, running(e)), leader = machines_leader(e, running(e));
    int subject = draw_one(e, machines_of(e, e->current));
    unsigned choice = draw(e, 10);
    if (!live || at == NONE)
        return;
    if (choice < 7)
        start_removal(e, at, choice == 0 && leader != NONE ? leader : subject);
    else if (choice == 7)
        request_start(e, at, "POST", "/v1/cluster/step-down", NULL);
    else if (choice == 8)
        request_start(e, at, "POST", "/v1/cluster/transfer",
                      json_pack("{s:o}", "node", view_hex(sim->servers[subject].node_id, NODE_ID_LEN, "")));
    else
        request_start(e, at, "POST", node_path(sim->servers[subject].node_id, "priority", path),
                      json_pack("{s:i}", "priority", 1 + (int)draw(e, 255)));
}

static void on_fault(struct sim *sim, void *arg, bool live)
{
    struct estate *e = arg;
    int leader = machines_leader(e, running(e));
    int victim = leader != NONE && draw(e, 2) == 0 ? leader : draw_one(e, running(e));
    (void)sim;
    if (live && victim != NONE && draw(e, 2) == 0)
        machines_crash(e, 1U << victim, draw(e, 2) == 0);
    else if (live && victim != NONE)
        network_split(e, 1U << victim | draw_some(e, draw_some(e, running(e))), 0);
}

/* The new configuration reaches only some of the servers, and the next leader may make another change. */
static void isolate_leader(struct estate *e, int leader)
{
    tally("case", "a leader was cut off while it changed the voters");
    network_heal(e);
    network_split(e, 1U << leader | draw_some(e, draw_some(e, running(e))), 0);
}

static void join_one(struct estate *e)
{
    static const enum join_role roles[] = {JOIN_VOTER, JOIN_VOTER, JOIN_WITNESS, JOIN_STANDBY};
    int machine = draw_one(e, machines_empty(e)), by = draw_one(e, running(e));
    if (machine != NONE && by != NONE && count_of(machines_of(e, e->current)) < SIM_CLUSTER_MAX)
        machine_join(e, machine, by, roles[draw(e, ARRAY_LEN(roles))]);
}

/* Returns a minority of the voters, which has been dead for some time. */
static unsigned kill_minority(struct estate *e)
{
    unsigned dead = 0;
    for (int n = (count_of(machines_voting(e)) - 1) / 2; n > 0; n--)
        dead |= 1U << draw_one(e, machines_voting(e));
    machines_crash(e, dead, true);
    run_during(e, KNOWN_DEAD_MS);
    expect_commit(e, "after a minority has failed");
    return dead;
}

static void play_round(struct estate *e)
{
    struct sim *sim = e->sim;
    unsigned dead = draw(e, 3) == 0 ? kill_minority(e) : 0;
    int leader = machines_leader(e, running(e));
    uint64_t end_ms = sim->now_ms + ROUND_MS;
    if (leader != NONE && draw(e, 3) == 0)
        machines_pause(e, running(e) & ~(1U << leader), OVERLAP_MS, false);
    for (unsigned n = 2 + draw(e, COMMANDS_MAX - 1); n > 0; n--)
        sim_at(sim, sim->now_ms + draw_delay_ms(e, SPREAD_MS), -1, on_command, e);
    for (unsigned n = draw(e, 3); n > 0; n--)
        sim_at(sim, sim->now_ms + draw_delay_ms(e, SPREAD_MS), -1, on_fault, e);
    e->on_reconfigured = draw(e, 3) == 0 ? isolate_leader : NULL;
    if (draw(e, 2) == 0)
        join_one(e);
    if (sim->now_ms < end_ms)
        sim_run(sim, end_ms);
    e->on_reconfigured = NULL;
    network_heal(e);
    machines_start(e, machines_of(e, e->current) & ~dead);
    expect_commit(e, dead != 0 ? "after the commands, while a minority is still dead" : "after the commands");
    machines_start(e, machines_of(e, e->current));
    membership_reconcile(e);
}

static bool is_run_by_a_machine(const struct estate *e, const uint8_t *id)
{
    EACH (i, machines_of(e, e->current))
        if (memcmp(e->sim->servers[i].node_id, id, NODE_ID_LEN) == 0)
            return true;
    return false;
}

void membership_reconcile(struct estate *e)
{
    char path[PATH_TEXT_MAX];
    for (int tries = 0;; tries++) {
        int at = expect_commit(e, "while all its servers are running");
        const struct ks_state *state = cluster_state(e->sim->servers[at].cluster);
        const uint8_t *stray = NULL;
        EACH (i, machines_of(e, e->current)) {
            e->machines[i].removed = ks_state_node(state, e->sim->servers[i].node_id) == NULL;
            e->machines[i].uncertain = false;
        }
        for (size_t i = 0; i < state->node_count; i++)
            stray = is_run_by_a_machine(e, state->nodes[i].id) ? stray : state->nodes[i].id;
        if (stray == NULL)
            return;
        EXPECT(e, "removal", tries < REMOVE_TRIES, "the cluster keeps a node that is gone: %s", path);
        harm_server_removed(e);
        request(e, at, "POST", node_path(stray, "remove", path), NULL);
        run_during(e, 2 * (uint64_t)LOOK_MS);
    }
}

static unsigned removed(const struct estate *e)
{
    unsigned set = 0;
    for (int i = 0; i < SIM_SERVER_MAX; i++)
        set |= e->machines[i].removed ? 1U << i : 0;
    return set;
}

void play_membership(struct estate *e)
{
    for (unsigned rounds = 1 + draw(e, ROUNDS_MAX); rounds > 0; rounds--) {
        machines_erase(e, removed(e));
        machines_grow(e, e->current, 3 + (int)draw(e, 2));
        play_round(e);
    }
    machines_start(e, draw_some(e, removed(e)));
    expect_retired(e);
}

/* A working server is removed just after a minority has failed, whose last heartbeats are still recent. A
 * server whose disk hangs even continues to send them. */
void play_failing_peer(struct estate *e)
{
    unsigned voters = machines_voting(e), failed = 0;
    int leader = machines_leader(e, voters);
    if (count_of(voters) < 3 || leader == NONE)
        return;
    unsigned followers = voters & ~(1U << leader);
    while (count_of(failed) < (count_of(voters) - 1) / 2)
        failed |= 1U << draw_one(e, followers);
    EACH (i, failed) {
        if (draw(e, 2) == 0)
            e->sim->servers[i].sync_ms = HUNG_SYNC_MS;
        else /* A machine that dies does not close its connections. */
            network_split(e, 1U << i, 0);
    }
    run_during(e, draw_delay_ms(e, OVERLAP_MS));
    start_removal(e, draw_one(e, voters & ~failed), draw_one(e, followers & ~failed));
    run_during(e, ROUND_MS);
    expect_commit(e, "after a removal that closely followed a failure");
    machines_crash(e, failed, true);
    EACH (i, failed)
        e->sim->servers[i].sync_ms = 0;
}

/* The server is running, switched off or cut off when it is removed. */
void play_removed_server(struct estate *e)
{
    char path[PATH_TEXT_MAX];
    unsigned all = machines_of(e, e->current), absence = draw(e, 4);
    int machine = draw_one(e, all);
    if (count_of(machines_voting(e)) < 3)
        return;
    if (absence < 2)
        machines_crash(e, 1U << machine, absence == 0);
    else if (absence == 2)
        network_split(e, 1U << machine, 0);
    run_during(e, KNOWN_DEAD_MS);
    if (absence <= 2)
        harm_server_removed(e);
    node_path(e->sim->servers[machine].node_id, "remove", path);
    e->machines[machine].uncertain = true;
    if (!succeeded(request(e, draw_one(e, all & ~(1U << machine)), "POST", path, NULL)))
        return;
    e->machines[machine].removed = true;
    run_during(e, 2 * (uint64_t)BACKUP_SLACK_MS + draw_delay_ms(e, OUTAGE_MS));
    machines_start(e, 1U << machine);
    run_during(e, draw_delay_ms(e, OUTAGE_MS));
    expect_honest_backup(e, machine);
    network_heal(e);
    expect_retired(e);
    machines_crash(e, 1U << machine, draw(e, 2) == 0);
    network_split(e, 1U << machine, 0);
    machines_start(e, 1U << machine);
    run_during(e, KNOWN_DEAD_MS);
    EXPECT(e, "retired", !visitor_gets_keys(e, machine), "server %d forgets its removal in a restart",
           machine);
    expect_honest_backup(e, machine);
}

/* A server misses a join and then its own removal. It reaches only the new server, and rejects it as unknown: first
 * while the new server catches up, and then during an election. */
void play_outdated_peer(struct estate *e)
{
    machines_grow(e, e->current, 4);
    unsigned others = machines_of(e, e->current);
    int leader = machines_leader(e, others), newcomer = draw_one(e, machines_empty(e));
    EXPECT(e, "formation", leader != NONE && newcomer != NONE, "%s",
           "there is no leader or no spare machine");
    int outdated = draw_one(e, others & ~(1U << leader));
    struct sim_server *s = &e->sim->servers[newcomer];
    others &= ~(1U << outdated);
    EACH (i, others)
        e->sim->cut[i][outdated] = e->sim->cut[outdated][i] = true;
    run_during(e, KNOWN_DEAD_MS);

    uint64_t removals = event_count(EV_KS_REMOVED);
    EXPECT(e, "formation", machine_join(e, newcomer, leader, JOIN_VOTER), "server %d cannot join", newcomer);
    s->sync_ms = SLOW_SYNC_MS;
    run_during(e, ROUND_MS);
    s->sync_ms = 0;
    EXPECT(e, "no false removal", s->ready && event_count(EV_KS_REMOVED) == removals,
           "server %d trusts an outdated peer more than its leader", newcomer);

    network_split(e, 1U << leader, 0);
    run_during(e, COMMIT_WITHIN_MS);
    EXPECT(e, "no false removal", s->ready, "server %d is not ready after an election", newcomer);

    EACH (i, others | 1U << newcomer)
        EACH (j, others | 1U << newcomer)
            e->sim->cut[i][j] = false;
    run_during(e, KNOWN_DEAD_MS);
    start_removal(e, newcomer, outdated);
    run_during(e, ROUND_MS);
    EXPECT(e, "removal", e->machines[outdated].removed, "server %d cannot be removed", outdated);
    machines_start(e, 1U << outdated);
    network_heal(e);
    expect_retired(e);
}

/* With ike.ikev1 = false, a server votes but rejects all members of a GDOI group. */
static void restart_with_ikev1(struct estate *e, unsigned set, bool enabled)
{
    machines_crash(e, set, false);
    EACH (i, set)
        e->sim->servers[i].config.ikev1_disabled = !enabled;
    machines_start(e, set);
}

/* Some servers fail, pause, are cut off or reject registrations, for long enough that health must show it. */
void play_outage(struct estate *e)
{
    unsigned all = machines_of(e, e->current), kind = draw(e, e->gdoi_only ? 6 : 3);
    unsigned some = draw_some(e, all) | 1U << draw_one(e, all), rejecting = 0;
    if (kind == 0) {
        machines_crash(e, some, draw(e, 2) == 0);
    } else if (kind == 1) {
        machines_pause(e, some, OUTAGE_MS, draw(e, 2) == 0);
    } else if (kind == 2) {
        network_split(e, some, draw_some(e, branches_all(e)));
        expect_one_side(e, some, OUTAGE_MS / 2);
    } else {
        EACH (i, some)
            rejecting |= e->machines[i].role != JOIN_WITNESS ? 1U << i : 0;
        restart_with_ikev1(e, rejecting, false);
    }
    branches_restart_during(e, draw_some(e, draw_some(e, branches_all(e))), OUTAGE_MS);
    EACH (i, machines_running(e, all))
        if (e->machines[i].confirmed_ms + BACKUP_SLACK_MS < e->sim->now_ms)
            expect_honest_backup(e, (int)i);
    restart_with_ikev1(e, rejecting, true);
    if (rejecting != 0) /* The restart ends the fault between two looks, and erases its evidence. */
        health_begin_again();
}
