/* oracle_servers.c - health agrees with the facts, and removed or replaced servers stop acting. */
#include <string.h>

#include "cluster/log/backup_file.h"
#include "tests/sim/product/one_cluster/estate.h"

enum { HEALTH_LOOK_S = 5, ALL_MACHINES = (1 << SIM_SERVER_MAX) - 1, PROBLEM_TEXT_MAX = 700 };

static void track(const struct estate *e, uint64_t *since_ms, bool holds)
{
    *since_ms = !holds ? 0 : *since_ms != 0 ? *since_ms : e->sim->now_ms;
}

static bool has_lasted(const struct estate *e, uint64_t since_ms, uint64_t duration_ms)
{
    return since_ms != 0 && e->sim->now_ms >= since_ms + duration_ms;
}

/* The machines of a set that are ready and that this one can reach. */
static unsigned ready_peers(const struct estate *e, unsigned machine, unsigned set)
{
    EACH (i, set)
        if (!machines_connected(e, machine, i) || !e->sim->servers[i].ready)
            set &= ~(1U << i);
    return set;
}

static bool is_outvoted(const struct estate *e, unsigned machine)
{
    for (int c = 0; c < e->cluster_count; c++)
        if ((e->clusters[c]->predecessors >> e->machines[machine].cluster & 1) != 0 &&
            2 * count_of(branches_of(e, c)) > e->branch_count &&
            ready_peers(e, machine, machines_of(e, c)) != 0)
            return true;
    return false;
}

static bool has_rival(const struct estate *e, unsigned machine)
{
    const struct known_cluster *own = e->clusters[e->machines[machine].cluster];
    EACH (c, own->rehearsal ? 0 : own->predecessors)
        if (branches_of(e, (int)c) != 0 && ready_peers(e, machine, machines_of(e, (int)c)) != 0)
            return true;
    return false;
}

static void note_facts(struct estate *e, unsigned i)
{
    struct machine *m = &e->machines[i];
    unsigned peers = machines_of(e, m->cluster), reached = 0;
    EACH (j, ALL_MACHINES) {
        bool expected = (peers >> j & 1) != 0 && !e->machines[j].uncertain;
        bool rejects = e->sim->servers[j].config.ikev1_disabled;
        bool absent = machines_running(e, 1U << j) == 0 || net_is_cut(e->sim, (int)i, (int)j);
        track(e, &m->missing_ms[j], expected && (absent || rejects));
        reached |= machines_connected(e, i, j) ? peers & 1U << j : 0;
    }
    /* This errs on the product's side: any peer may complete a quorum while the membership changes. */
    if (!m->removed && (reached == peers || count_of(reached) > 1))
        m->confirmed_ms = e->sim->now_ms;
    track(e, &m->retired_ms, m->removed && ready_peers(e, i, peers) != 0);
    track(e, &m->outvoted_ms, is_outvoted(e, i));
    track(e, &m->rival_ms, has_rival(e, i));
}

void servers_note_facts(struct estate *e)
{
    EACH (i, ALL_MACHINES & ~machines_of(e, NONE))
        note_facts(e, i);
}

/* Returns why the server must not report healthy, or NULL. */
static const char *known_trouble(const struct estate *e, const struct machine *m)
{
    if (has_lasted(e, m->retired_ms, RETIRE_WITHIN_MS))
        return "it was removed";
    if (has_lasted(e, m->outvoted_ms, FENCE_WITHIN_MS))
        return "most members have moved to a successor";
    if (has_lasted(e, m->rival_ms, FENCE_WITHIN_MS))
        return "a replaced cluster serves members";
    EACH (j, ALL_MACHINES)
        if (has_lasted(e, m->missing_ms[j], NOTICE_WITHIN_MS))
            return e->sim->servers[j].config.ikev1_disabled ? "a server rejects all registrations"
                                                            : "a server is down or cut off";
    return NULL;
}

static bool reports_healthy(struct estate *e, unsigned machine, char problem[PROBLEM_TEXT_MAX])
{
    struct rest_call call = {.method = "GET", .path = "/v1/health", .server = &e->sim->servers[machine]};
    rest_start(&call);
    const char *state = json_string_value(json_object_get(call.response, "state"));
    EXPECT(e, "health", state != NULL, "server %u answers %u without a state", machine, call.status);
    bool healthy = strcmp(state, "healthy") == 0;
    const json_t *first = json_array_get(json_object_get(call.response, "problems"), 0);
    memset(problem, 0, PROBLEM_TEXT_MAX);
    if (first == NULL || json_dumpb(first, problem, PROBLEM_TEXT_MAX - 1, JSON_COMPACT) == 0)
        snprintf(problem, PROBLEM_TEXT_MAX, "%s", state);
    rest_close(&call);
    return healthy;
}

void servers_look(struct estate *e)
{
    char problem[PROBLEM_TEXT_MAX];
    servers_note_facts(e);
    EACH (i, ALL_MACHINES & ~machines_of(e, NONE)) {
        const struct machine *m = &e->machines[i];
        if ((e->sim->now_ms / LOOK_MS + i) % HEALTH_LOOK_S != 0 || machines_running(e, 1U << i) == 0)
            continue;
        const char *trouble = known_trouble(e, m);
        if (trouble != NULL) {
            EXPECT(e, "health", !reports_healthy(e, i, problem), "server %u reports healthy although %s", i,
                   trouble);
            tally("health checked while", trouble);
        } else if (e->undisturbed && m->cluster == e->current) {
            EXPECT(e, "undisturbed", reports_healthy(e, i, problem), "server %u reports %s", i, problem);
        }
    }
}

/* Sets *sound to false if a machine gives the cluster cause for an alarm. */
static unsigned serving_machines(const struct estate *e, bool *sound)
{
    unsigned own = machines_of(e, e->current), serving = 0;
    EACH (i, own) {
        const struct sim_server *s = &e->sim->servers[i];
        if (ready_peers(e, i, 1U << i) != 0 && !e->machines[i].uncertain && !s->core->standby)
            serving |= 1U << i;
        *sound &= ready_peers(e, i, own) == own && !s->config.ikev1_disabled;
    }
    *sound &= serving == own && machines_of(e, NONE) == (ALL_MACHINES & ~own);
    return e->clusters[e->current]->forked ? 0 : serving;
}

void servers_compare_health(struct estate *e)
{
    struct known_cluster *cluster = e->clusters[e->current];
    struct health_facts facts = {.step = e->scenario, .sound = true, .router_count = e->branch_count};
    if (e->judged != e->current)
        health_begin_again();
    e->judged = e->current;
    facts.frozen = e->sim->now_ms < e->frozen_until_ms;
    facts.serving = serving_machines(e, &facts.sound);
    EACH (i, branches_all(e)) {
        struct branch *b = &e->branches[i];
        unsigned peers = 0;
        EACH (j, branches_all(e))
            peers |= net_is_cut(e->sim, sim_member_end((int)i), sim_member_end((int)j)) ? 0 : 1U << j;
        EACH (j, facts.serving)
            cluster->members |= health_is_member(&e->sim->servers[j], &b->host) ? 1U << i : 0;
        facts.routers[i] = (struct router_facts){.host = &b->host,
                                                 .site = (int)i,
                                                 .role = ROUTER_AUTHORIZED,
                                                 .known = (cluster->members >> i & 1) != 0,
                                                 .refuses = (b->left >> e->current & 1) != 0,
                                                 .elsewhere = b->cluster != e->current,
                                                 .misdated = e->has_wrong_clocks,
                                                 .peers = peers,
                                                 .untimely = keys_untimely(b)};
    }
    health_look(e->sim, &facts);
}

void expect_healthy(struct estate *e)
{
    char problem[PROBLEM_TEXT_MAX];
    for (uint64_t end_ms = e->sim->now_ms + HEALTHY_WITHIN_MS;;
         run_during(e, (uint64_t)HEALTH_LOOK_S * LOOK_MS)) {
        int troubled = NONE;
        EACH (i, machines_of(e, e->current)) {
            EXPECT(e, "health", machines_running(e, 1U << i) != 0, "server %u has stopped", i);
            if (troubled == NONE && !reports_healthy(e, i, problem))
                troubled = (int)i;
        }
        if (troubled == NONE)
            return;
        sim_trace(e->sim, "server %d: reports %s", troubled, problem);
        EXPECT(e, "health", e->sim->now_ms < end_ms, "%d s after the last fault, server %d reports %s",
               HEALTHY_WITHIN_MS / 1000, troubled, problem);
    }
}

/* The time in the backup's header is the one that ksd --restore shows. */
void expect_honest_backup(struct estate *e, int machine)
{
    struct backup_head head;
    const struct rest_call *call = request(e, machine, "POST", "/v1/cluster/backup", NULL);
    tally("case", succeeded(call) ? "a server without quorum wrote a backup" : "a backup was refused");
    if (!succeeded(call))
        return;
    err_t err = backup_check((struct bytes){call->file, call->file_len}, &head);
    EXPECT(e, "backup", err == E_OK, "server %d writes a damaged one: %s", machine, err_text(err));
    servers_note_facts(e); /* The quorum may have returned since the last periodic check. */
    long long ahead_ms = (long long)(head.wall_ms - sim_epoch_ms - e->machines[machine].confirmed_ms);
    EXPECT(e, "backup", ahead_ms <= BACKUP_SLACK_MS,
           "server %d dates it %lld ms after a quorum last confirmed its state", machine, ahead_ms);
}

void expect_retired(struct estate *e)
{
    run_during(e, LOOK_MS);
    EACH (i, ALL_MACHINES) {
        const struct machine *m = &e->machines[i];
        const uint64_t *since_ms = m->removed ? &m->retired_ms : &m->outvoted_ms;
        uint64_t within_ms = m->removed ? RETIRE_WITHIN_MS : FENCE_WITHIN_MS;
        while (*since_ms != 0 && !has_lasted(e, *since_ms, within_ms))
            run_during(e, LOOK_MS);
        if (*since_ms == 0)
            continue;
        const char *cause = m->removed ? "its removal" : "most members moved to a successor";
        EXPECT(e, "retired", !visitor_gets_keys(e, (int)i), "server %u still serves keys %llu s after %s", i,
               (unsigned long long)within_ms / 1000, cause);
        tally("service checked after", cause);
        if (m->removed)
            expect_honest_backup(e, (int)i);
    }
}
