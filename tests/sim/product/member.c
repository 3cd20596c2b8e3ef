/* member.c - one group member: the agent's core, and a data path that only notes what it was told. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/check_traffic.h"

static void step(struct sim_member *m, const struct agent_event *event);

static uint64_t mono(const struct sim_member *m)
{
    return m->sim->now_ms + (uint64_t)m->mono_shift;
}

struct computing {
    struct sim_member *member;
    struct mm_job job;
    uint64_t id;
};

static void on_computed(struct sim *sim, void *arg, bool live)
{
    struct computing *c = arg;
    (void)sim;
    if (live && c->member->router != NULL) {
        mm_job_run(&c->job);
        router_computed(c->member, &c->job, c->id);
    } else if (live) {
        mm_job_run(&c->job);
        step(c->member, &(struct agent_event){.kind = AGENT_EVENT_JOB_DONE, .job = &c->job, .job_id = c->id});
    } else {
        mm_job_close(&c->job);
    }
    free(c);
}

void member_compute(struct sim_member *m, const struct mm_job *job, uint64_t job_id)
{
    struct computing *c = sim_alloc(sizeof(*c));
    *c = (struct computing){m, *job, job_id};
    sim_at(m->sim, m->sim->now_ms + 1 + sim_below(m->sim, 5), sim_member_end(m->index), on_computed, c);
}

static void on_wake(struct sim *sim, void *arg, bool live)
{
    struct sim_member *m = arg;
    if (!live || m->wake_ms > sim->now_ms)
        return;
    m->wake_ms = UINT64_MAX;
    if (m->router != NULL)
        router_wake(m);
    else
        step(m, &(struct agent_event){.kind = AGENT_EVENT_TIMER});
}

void member_wake_at(struct sim_member *m, uint64_t at_ms)
{
    if (at_ms <= m->sim->now_ms)
        at_ms = m->sim->now_ms + 1;
    if (at_ms >= m->wake_ms)
        return;
    m->wake_ms = at_ms;
    sim_at(m->sim, at_ms, sim_member_end(m->index), on_wake, m);
}

static void arm(struct sim_member *m)
{
    uint64_t wake = m->effects.wake_at_ms, now = mono(m);
    if (wake != TIME_NEVER)
        member_wake_at(m, m->sim->now_ms + (wake > now ? wake - now : 1));
}

static void apply(struct sim_member *m)
{
    struct datapath_state state;
    bool refuses = !m->sim->calm && sim_chance(m->sim, 10);
    agent_datapath_state(&m->agent, &state);
    if (!refuses) {
        m->has_out = state.out != NULL;
        m->out_spi = state.out != NULL ? state.out->spi : 0;
        check_member_keys(m);
    }
    step(m, &(struct agent_event){.kind = AGENT_EVENT_APPLIED,
                                  .err = refuses ? E_IO : E_OK,
                                  .why = "the simulated kernel is busy"});
}

static void note_registration(struct sim_member *m)
{
    unsigned now = m->agent.stats.registrations;
    if (now == m->seen)
        return;
    m->registrations += now - m->seen;
    m->sim->counts.registrations += now - m->seen;
    m->seen = now;
    plant_registered(m);
    traffic_registered(m);
    if (m->config.gikev2)
        gikev2_registered(m);
    sim_trace(m->sim, "member %d: registered", m->index);
}

void member_send(struct sim_member *m, const struct endpoint *to, struct bytes datagram)
{
    int end = net_end_of(m->sim, &to->addr);
    if (end >= 0)
        net_send(m->sim, sim_member_end(m->index), end, datagram);
}

static void step(struct sim_member *m, const struct agent_event *event)
{
    plant_gikev2_member(m);
    agent_step(&m->agent, event, mono(m), &m->effects);
    bool wants = m->effects.apply;
    for (size_t i = 0; i < m->effects.send_count; i++) {
        struct agent_send *send = &m->effects.sends[i];
        member_send(m, &send->to, (struct bytes){send->data, send->len});
    }
    if (m->effects.compute) {
        member_compute(m, &m->effects.job, m->effects.job_id);
        memset(&m->effects.job, 0, sizeof(m->effects.job));
    }
    note_registration(m);
    if (wants)
        apply(m);
    arm(m);
}

/* As a branch lists them: who is near comes first, and nobody is waited for long. */
static void near_first(struct sim_member *m, unsigned first)
{
    struct sim *sim = m->sim;
    unsigned at = 0;
    for (unsigned i = 0; i < 2 * sim->server_count; i++) {
        unsigned server = (first + i) % sim->server_count;
        bool near = split_is_same_side(sim, (int)server, sim_member_end(m->index));
        if (near == (i < sim->server_count))
            m->config.servers[at++] = (struct endpoint){sim->servers[server].addr, GDOI_PORT};
    }
    m->config.request_timeout_s = 1;
    m->config.retry_max_s = 2;
}

void member_init(struct sim *sim, int index)
{
    struct sim_member *m = &sim->members[index];
    *m = (struct sim_member){.sim = sim, .index = index, .lifetime = 1};
    m->addr = addr_v4(10, 1, 20, (uint8_t)(2 + index));
    struct gm_config *c = &m->config;
    *c = *settings_agent();
    memcpy(c->group_name, SIM_GROUP, sizeof(SIM_GROUP));
    c->group = identity_from_number(sim_group_number);
    c->local = (struct endpoint){m->addr, GDOI_PORT};
    secret_copy(&c->psk, &sim->psk.secret);
    c->datapath.backend = GM_BACKEND_NONE;
    if (settings_are(SETTINGS_VARIED)) {
        c->ike.lifetime_s = 600;
        if (sim->group.replay_attribute != 0)
            c->datapath.time_attribute = sim->group.replay_attribute;
    }
    if (sim_has_lab_timers(sim)) {
        settings_note("agent timers", "short");
        c->reregister_before_s = 5;
        c->retry_first_s = 1;
        c->retry_max_s = 4;
        c->request_timeout_s = 4;
        c->retransmit_ms = 300;
    }
    c->server_count = sim->server_count;
    unsigned first = sim_below(sim, sim->server_count);
    for (unsigned i = 0; i < sim->server_count; i++)
        c->servers[i] = (struct endpoint){sim->servers[(first + i) % sim->server_count].addr, GDOI_PORT};
    if (sim->quiet)
        near_first(m, first);
}

/* A new installation has only gm-agents. Otherwise, half of the members are third-party routers. */
static bool is_router(struct sim_member *m)
{
    uint64_t faces[] = {m->sim->seed, (uint64_t)m->index};
    bool is_drawn = (sim_hash(faces, sizeof(faces), 848) >> 8) % 2 == 0;
    if (m->sim->op == NULL || settings_are(SETTINGS_SHIPPED))
        return false;
    settings_note("members", "routers");
    return is_drawn && !m->config.gikev2 && !m->lacks_ppk;
}

const char *member_kind(const struct sim_member *m)
{
    if (m->config.gikev2)
        return "G-IKEv2";
    return m->router == NULL ? "gm-agent" : "router";
}

void member_start(struct sim_member *m)
{
    m->rng = rng_seeded_init(&m->seeded, sim_random(m->sim));
    m->mono_shift = (int64_t)sim_below(m->sim, 1000000);
    m->wake_ms = UINT64_MAX;
    m->seen = 0;
    m->has_out = false;
    m->up = true;
    m->holder = NULL;
    m->orphaned_ms = 0;
    m->began_ms = m->sim->now_ms;
    m->live = false;
    if (is_router(m)) {
        router_start(m);
        return;
    }
    agent_init(&m->agent, &m->config, &m->rng, datapath_user_check);
    step(m, &(struct agent_event){.kind = AGENT_EVENT_START});
}

static void on_start(struct sim *sim, void *arg, bool live)
{
    (void)sim;
    if (live)
        member_start(arg);
}

void member_restart(struct sim_member *m)
{
    sim_trace(m->sim, "member %d: restarts", m->index);
    member_close(m);
    m->lifetime++;
    sim_at(m->sim, m->sim->now_ms + 100 + sim_below(m->sim, 1000), sim_member_end(m->index), on_start, m);
}

void member_clear(struct sim_member *m)
{
    sim_trace(m->sim, "member %d: cleared", m->index);
    m->began_ms = m->sim->now_ms;
    m->live = false;
    if (m->router != NULL)
        router_clear(m);
    else
        step(m, &(struct agent_event){.kind = AGENT_EVENT_CLEAR});
}

void member_lose(struct sim_member *m, uint64_t for_ms, bool asleep)
{
    m->away_until_ms = m->sim->now_ms + for_ms;
    m->paused_until_ms = asleep ? m->away_until_ms : 0;
    sim_trace(m->sim, "member %d: %s until %llu", m->index, asleep ? "asleep" : "without a network",
              (unsigned long long)m->away_until_ms);
}

void member_datagram(struct sim_member *m, const struct addr *from, bool cast, struct bytes datagram)
{
    struct endpoint source = {*from, GDOI_PORT};
    if (m->router != NULL)
        router_datagram(m, &source, datagram);
    else if (m->up)
        step(m, &(struct agent_event){.kind = AGENT_EVENT_DATAGRAM,
                                      .from = source,
                                      .group = cast ? sim_cast_group().addr : (struct addr){0},
                                      .datagram = datagram});
}

void member_unknown_spi(struct sim_member *m, uint32_t spi)
{
    if (m->router == NULL)
        step(m, &(struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = spi});
}

void member_keys(const struct sim_member *m, struct sim_keys *out)
{
    struct datapath_state state;
    *out = (struct sim_keys){0};
    if (m->router != NULL)
        router_keys(m, m->sim->now_ms, out);
    if (m->router != NULL || !m->up)
        return;
    agent_datapath_state(&m->agent, &state);
    for (size_t i = 0; i < state.in_count; i++)
        out->in[out->in_count++] = state.in[i]->spi;
    out->counts = state.out != NULL && tek_is_counter_mode(state.out);
    if (state.out == NULL || (out->counts && state.sid_count == 0))
        return;
    out->has_out = true;
    out->out = state.out->spi;
    out->sid = out->counts ? state.sids[0] : 0;
}

const struct rekey_listen *member_listen(const struct sim_member *m)
{
    if (m->router != NULL)
        return router_listen(m->router);
    return m->up ? &m->agent.keys.listen : NULL;
}

const struct registration *member_registration(const struct sim_member *m)
{
    return m->router != NULL ? router_registration(m->router) : &m->agent.ike.gdoi_attempt;
}

bool member_listens(const struct sim_member *m, const struct endpoint *group)
{
    struct endpoint joined = !m->up              ? (struct endpoint){0}
                             : m->router != NULL ? router_group(m->router)
                                                 : agent_rekey_group(&m->agent);
    return endpoint_equal(&joined, group);
}

void member_close(struct sim_member *m)
{
    if (m->up && m->router == NULL)
        agent_close(&m->agent);
    router_close(m);
    mm_job_close(&m->effects.job);
    m->up = false;
    m->has_out = false;
}
