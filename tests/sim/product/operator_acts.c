/* operator_acts.c - what an operator does, one row each, and what happens to his machines meanwhile. */
#include <stdlib.h>

#include "cluster/cluster_admin.h"
#include "cluster/keys/schedule.h"
#include "tests/sim/product/check_traffic.h"
#include "tests/sim/product/operator.h"
#include "tests/sim/product/thief.h"

enum { POWER_CUT_MS_MIN = 5000, POWER_CUT_MS_MAX = 45000 };

static bool always(struct sim *sim)
{
    (void)sim;
    return true;
}

static bool has_primary(struct sim *sim)
{
    return operator_primary(sim) != NULL;
}

static bool is_split(struct sim *sim)
{
    return sim->now_ms < sim->split_until_ms;
}

/* One server can go, and the others are a quorum that all members reach. */
static bool can_spare(struct sim *sim)
{
    return operator_whole(sim) && !is_split(sim);
}

/* ---- policy ---- */

struct asked {
    struct sim *sim;
    struct group_config config;
};

static void on_edited(void *context, const struct apply_result *result)
{
    struct asked *a = context;
    struct sim_operator *op = a->sim->op;
    op->asking--;
    op->decided_ms = a->sim->now_ms;
    sim_trace(a->sim, "  answer: %s", err_text(result->err));
    /* Two servers may answer in another order than they were heard. */
    if (result->err == E_OK && result->group->record.policy_version >= op->policy_version) {
        op->policy = a->config;
        op->policy_version = result->group->record.policy_version;
    }
    op->unsure |= result->err == E_CANCELED || result->err == E_NO_QUORUM;
    free(a);
}

/* What is shown is taken, changed and given back. */
static void edit(struct sim *sim)
{
    struct sim_server *s = operator_server(sim);
    const struct ks_group *group =
        s != NULL ? ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP) : NULL;
    if (group == NULL)
        return;
    struct command command = {.type = CMD_GROUP_SET, .time_ms = cluster_now_ms(s->cluster)};
    struct asked *a = sim_alloc(sizeof(*a));
    a->sim = sim;
    a->config = group->record.config;
    operator_edit(sim, &a->config);
    command.u.group_set.config = &a->config;
    sim->op->asking++;
    sim->op->edits++;
    if (server_propose(s, &command, on_edited, a) == E_OK)
        return;
    sim->op->asking--;
    free(a);
}

/* ---- keys ---- */

static void on_keys(void *context, err_t err, const struct core_keys *keys)
{
    struct sim *sim = context;
    sim_trace(sim, "  answer: %s, rekey %u%s", err_text(err), keys != NULL ? keys->seq : 0,
              keys != NULL && keys->joined ? ", later" : "");
}

static void ask_keys(struct sim *sim, enum key_request kind)
{
    struct sim_server *s = operator_server(sim);
    err_t err =
        s != NULL ? core_ask_keys(s->core, SIM_GROUP, &(struct core_key_request){.what = kind}, on_keys, sim)
                  : E_STATE;
    if (err != E_OK)
        sim_trace(sim, "  answer: %s", err_text(err));
    else
        shell_turn_soon(s);
}

static void rekey(struct sim *sim)
{
    ask_keys(sim, REQUEST_REKEY);
}

static void replace(struct sim *sim)
{
    ask_keys(sim, REQUEST_REPLACE);
}

static void clear_members(struct sim *sim)
{
    ask_keys(sim, REQUEST_RESET);
}

/* Gm-agents come within GM_SPREAD_MS, who has missed the deletion behind its repeats. */
static void clear_members_now(struct sim *sim)
{
    enum { GAP_MS = 45000 };
    ask_keys(sim, REQUEST_RESET_NOW);
    sim->op->gap_until_ms = sim->now_ms + GAP_MS;
}

static void rotate(struct sim *sim)
{
    err_t err = core_signing_rotate(operator_primary(sim)->core, NULL, NULL);
    sim_trace(sim, "  answer: %s", err_text(err));
    shell_turn_soon(operator_primary(sim));
}

/* ---- servers ---- */

static void ignore(void *context, const struct apply_result *result)
{
    (void)context;
    (void)result;
}

static void step_down(struct sim *sim)
{
    struct sim_server *s = operator_primary(sim);
    err_t err = cluster_step_down(s->cluster, ignore, NULL);
    sim_trace(sim, "  server %d: %s", s->index, err_text(err));
    shell_turn_soon(s);
}

static void restart_server(struct sim *sim)
{
    struct sim_server *s = operator_server(sim);
    uint64_t back_ms = 50 + operator_below(sim, 3000);
    if (operator_below(sim, 2) == 0)
        server_stop(s, back_ms);
    else
        server_crash(s, operator_below(sim, 3) == 0, back_ms);
}

/* Members can do without servers only while no change of keys is under way or due. */
static bool can_cut_power(struct sim *sim)
{
    const struct sim_server *s = operator_primary(sim);
    if (s == NULL || !can_spare(sim) || sim->op->asking != 0)
        return false;
    struct rekey_due due;
    const struct ks_group *group = ks_state_group_by_name(cluster_state(s->cluster), SIM_GROUP);
    uint64_t now_ms = cluster_now_ms(s->cluster);
    return !group->pushing && timeline_eviction_step(group, now_ms).step == EVICTION_NONE &&
           schedule_group(cluster_state(s->cluster), group, now_ms, &due) > now_ms + POWER_CUT_MS_MAX;
}

static void cut_power(struct sim *sim)
{
    uint64_t down_ms = POWER_CUT_MS_MIN + operator_below(sim, POWER_CUT_MS_MAX - 2 * POWER_CUT_MS_MIN);
    sim->op->power_cut_ms = sim->now_ms;
    sim->op->power_back_ms = sim->now_ms + down_ms + POWER_CUT_MS_MIN;
    for (struct sim_server *s = sim->servers; s < sim->servers + sim->server_count; s++) {
        int64_t wall_shift = s->wall_shift;
        if (s->gone)
            continue;
        server_crash(s, true, down_ms + operator_below(sim, POWER_CUT_MS_MIN));
        s->wall_shift = wall_shift;
    }
    sim->gikev2.death_ms = sim->op->power_back_ms;
}

/* After a power cut only the wall clocks date the keys, and a wrong one would expire them. */
static bool has_no_power_cuts(struct sim *sim)
{
    return !sim->power_cuts;
}

static bool can_lose_one(struct sim *sim)
{
    bool whole = can_spare(sim);
    for (unsigned i = 0; i < sim->server_count; i++)
        whole &= !sim->servers[i].gone;
    return whole;
}

static void on_removed(void *context, const struct apply_result *result)
{
    struct sim *sim = context;
    sim->op->removing = false;
    sim_trace(sim, "  answer: %s", err_text(result->err));
}

/* One that has no role, and the others are told that it does not come back. */
static void lose_server(struct sim *sim)
{
    struct sim_server *s = operator_server(sim), *primary = operator_primary(sim);
    if (s == primary || raft_node_is_leader(s->cluster->raft))
        return;
    server_lose(s);
    err_t err = cluster_node_remove(primary->cluster, s->node_id, on_removed, sim);
    sim->op->removing = err == E_OK;
    sim_trace(sim, "  its removal: %s", err_text(err));
    shell_turn_soon(primary);
}

static struct sim_server *gone(struct sim *sim)
{
    for (unsigned i = 0; i < sim->server_count; i++)
        if (sim->servers[i].gone)
            return &sim->servers[i];
    return NULL;
}

/* A removal revokes unused join tokens, so the operator awaits its answer (docs/maintain/replace-server.md). */
static bool lacks_one(struct sim *sim)
{
    return gone(sim) != NULL && !sim->op->removing && has_primary(sim);
}

static void join_server(struct sim *sim)
{
    struct sim_server *s = gone(sim);
    server_renew(s);
    sim_join(sim, s, operator_primary(sim));
}

void operator_repair(struct sim *sim)
{
    SIM_UNTIL(sim, !sim->op->removing);
    if (lacks_one(sim))
        join_server(sim);
}

/* Nobody hears it, and it hears nobody. */
static void cut_off(struct sim *sim)
{
    unsigned index = operator_below(sim, sim->server_count);
    sim->split_side = 1u << index;
    sim->split_until_ms = sim->now_ms + 1000 + operator_below(sim, 30000);
    sim->counts.cuts++;
    sim_trace(sim, "  server %u, until %llu", index, (unsigned long long)sim->split_until_ms);
}

static void step_clock(struct sim *sim)
{
    server_step_clock(&sim->servers[operator_below(sim, sim->server_count)]);
}

/* ---- members ---- */

static struct sim_member *some_member(struct sim *sim)
{
    return &sim->members[operator_below(sim, sim->member_count)];
}

static void restart_member(struct sim *sim)
{
    struct sim_member *m = some_member(sim);
    if (m->up)
        member_restart(m);
}

struct barred {
    struct sim_member *member;
    bool out;
};

static void bar(struct sim *sim, struct sim_member *m, bool out);

static void on_again(struct sim *sim, void *arg, bool live)
{
    struct barred *b = arg;
    if (live)
        bar(sim, b->member, b->out);
    free(b);
}

/* Without an answer he asks again. */
static void on_barred(void *context, const struct apply_result *result)
{
    enum { AGAIN_MS = 2000 };
    struct barred *b = context;
    struct sim_member *m = b->member;
    struct sim *sim = m->sim;
    bool done = result->err == E_OK || (!b->out && result->err == E_NOT_FOUND);
    sim_trace(sim, "  answer: %s", err_text(result->err));
    if (!done) {
        sim_at(sim, sim->now_ms + AGAIN_MS, -1, on_again, b);
        return;
    }
    m->unsure = false;
    if (b->out) {
        m->deadline_ms = traffic_revocation_deadline_ms(sim);
        thief_begin(m);
    } else {
        thief_end(m);
        m->live = false;
        if (m->up)
            member_clear(m);
    }
    free(b);
}

static void bar(struct sim *sim, struct sim_member *m, bool out)
{
    struct sim_server *s = operator_server(sim);
    struct barred *b = sim_alloc(sizeof(*b));
    *b = (struct barred){m, out};
    m->unsure = true;
    sim_trace(sim, "  member %d", m->index);
    struct command command = {.type = out ? CMD_MEMBER_BARRED : CMD_MEMBER_READMITTED};
    struct identity *identity =
        out ? &command.u.member_barred.identity : &command.u.member_readmitted.identity;
    *identity = identity_from_addr(&m->addr);
    command.u.member_barred.group_id = command.u.member_readmitted.group_id = sim->group_id;
    command.time_ms = s != NULL ? cluster_now_ms(s->cluster) : 0;
    err_t err = s != NULL ? server_propose(s, &command, on_barred, b) : E_NO_QUORUM;
    if (err != E_OK)
        on_barred(b, &(struct apply_result){.err = err});
}

static struct sim_member *somebody_out(struct sim *sim)
{
    for (unsigned i = 0; i < sim->member_count; i++)
        if (sim->members[i].thief != NULL || sim->members[i].unsure)
            return &sim->members[i];
    return NULL;
}

static bool nobody_out(struct sim *sim)
{
    return somebody_out(sim) == NULL;
}

static bool is_somebody_out(struct sim *sim)
{
    const struct sim_member *m = somebody_out(sim);
    return m != NULL && !m->unsure;
}

static void put_out(struct sim *sim)
{
    bar(sim, some_member(sim), true);
}

static void admit(struct sim *sim)
{
    bar(sim, somebody_out(sim), false);
}

static void clear_member(struct sim *sim)
{
    struct sim_member *m = some_member(sim);
    if (m->up)
        member_clear(m);
}

/* Its line is down, or the machine is asleep, which its clock counts. */
static void lose_member(struct sim *sim)
{
    struct sim_member *m = some_member(sim);
    uint64_t for_ms = 500 + operator_below(sim, operator_below(sim, 2) == 0 ? 2000 : 20000);
    bool asleep = operator_below(sim, 3) == 0;
    member_lose(m, for_ms, asleep);
}

const struct operator_act operator_acts[] = {
    {"edits the policy", 14, always, edit},
    {"edits a file", 8, always, operator_reload},
    {"rekey", 12, always, rekey},
    {"replaces the key now", 5, always, replace},
    {"clears all members", 3, always, clear_members},
    {"clears all members now", 1, always, clear_members_now},
    {"puts a member out", 6, nobody_out, put_out},
    {"lets it in again", 3, is_somebody_out, admit},
    {"rotates the signing key", 3, has_primary, rotate},
    {"steps a primary down", 3, can_spare, step_down},
    {"restarts a server", 6, can_spare, restart_server},
    {"loses a server for good", 3, can_lose_one, lose_server},
    {"has a new server join", 8, lacks_one, join_server},
    {"a server is cut off", 4, can_lose_one, cut_off},
    {"a server's wall clock jumps", 2, has_no_power_cuts, step_clock},
    {"restarts a member", 8, always, restart_member},
    {"clears a member", 4, always, clear_member},
    {"a member loses its network", 6, always, lose_member},
};
const struct operator_act operator_power_cut = {"all servers lose power", 0, can_cut_power, cut_power};
const size_t operator_act_count = ARRAY_LEN(operator_acts);
