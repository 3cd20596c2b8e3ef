/* network.h - real agents and a real key server. While run() passes time, each reachable agent must accept
 * the TEK that each other one sends with. */
#ifndef TESTS_UNIT_SERVER_GROUP_NETWORK_H
#define TESTS_UNIT_SERVER_GROUP_NETWORK_H

#include "cluster/keys/timeline.h"
#include "gm-agent/member/agent.h"
#include "proto/wire/vendor_id.h"
#include "tests/unit/server/member.h"

enum { AGENTS = 4, TICK_MS = 50, FAST_MS = 5000, DEADLINE_MS = 120000 };

struct test_site {
    struct gm_config config;
    struct agent agent;
    uint64_t wake_ms;
    bool offline; /* or removed: it keeps its keys and hears nothing */
};

struct network {
    struct rig *rig;
    struct test_site sites[AGENTS];
};

static inline err_t accept_policy(const struct group_policy *policy, const char **why)
{
    (void)policy;
    (void)why;
    return E_OK;
}

static inline void step(struct rig *rig, struct test_site *site, struct agent_event event)
{
    static struct agent_effects effects;
    struct mm_job job;
    struct agent_event job_done = {.kind = AGENT_EVENT_JOB_DONE};
    for (bool more = true; more;) {
        event.now_s = rig_wall(rig) / 1000;
        agent_step(&site->agent, &event, rig->mono_ms, &effects);
        for (size_t i = 0; i < effects.send_count && !site->offline; i++)
            rig_in(rig, &site->config.local, (struct bytes){effects.sends[i].data, effects.sends[i].len});
        if (effects.compute) {
            job = effects.job;
            mm_job_run(&job);
            job_done.job = &job;
            job_done.job_id = effects.job_id;
        }
        more = effects.apply || job_done.job != NULL;
        event = effects.apply ? (struct agent_event){.kind = AGENT_EVENT_APPLIED} : job_done;
        job_done.job = effects.apply ? job_done.job : NULL;
    }
    site->wake_ms = effects.wake_at_ms;
}

static inline bool accepts(const struct test_site *site, uint32_t spi)
{
    for (size_t i = 0; i < site->agent.keys.teks.count; i++)
        if (site->agent.keys.teks.entries[i].tek.spi == spi)
            return true;
    return false;
}

static inline void tick(struct network *n)
{
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct agent_event event = {.kind = AGENT_EVENT_DATAGRAM, .from = n->rig->config.listen};
    rig_pass(n->rig, TICK_MS);
    for (struct test_site *site = n->sites; site < n->sites + AGENTS; site++) {
        while (rig_out(n->rig, &site->config.local, buffer, &event.datagram))
            if (!site->offline)
                step(n->rig, site, event);
        if (site->wake_ms <= n->rig->mono_ms)
            step(n->rig, site, (struct agent_event){.kind = AGENT_EVENT_TIMER});
    }
}

static inline void run(struct network *n, uint64_t ms)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += TICK_MS) {
        tick(n);
        for (const struct test_site *from = n->sites; from < n->sites + AGENTS; from++)
            for (const struct test_site *to = n->sites; to < n->sites + AGENTS; to++)
                assert_true(from->offline || to->offline || accepts(to, from->agent.keys.teks.out_spi));
    }
}

static inline bool shares_a_key(const struct network *n, const struct test_site *removed)
{
    for (const struct test_site *site = n->sites; site < n->sites + AGENTS; site++)
        for (size_t i = 0; i < removed->agent.keys.teks.count && !site->offline; i++)
            if (accepts(site, removed->agent.keys.teks.entries[i].tek.spi))
                return true;
    return false;
}

/* Returns the time until no reachable agent has a TEK of that site. */
static inline uint64_t await_cut_off(struct network *n, size_t removed)
{
    uint64_t start_ms = n->rig->mono_ms;
    while (shares_a_key(n, &n->sites[removed]) && n->rig->mono_ms - start_ms <= DEADLINE_MS)
        run(n, TICK_MS);
    return n->rig->mono_ms - start_ms;
}

static inline struct eviction_progress progress(struct network *n)
{
    return timeline_eviction_progress(rig_g1(n->rig), rig_wall(n->rig));
}

static inline void await_step(struct network *n, enum eviction_step wanted)
{
    for (uint64_t passed_ms = 0; progress(n).step != wanted; passed_ms += TICK_MS) {
        assert_true(passed_ms < FAST_MS);
        run(n, TICK_MS);
    }
}

static inline void remove_site(struct network *n, size_t i)
{
    struct command command = {
        .type = CMD_MEMBER_BARRED,
        .time_ms = rig_wall(n->rig),
        .u.member_barred = {.group_id = rig_g1(n->rig)->record.id,
                            .identity = identity_from_addr(&n->sites[i].config.local.addr)}};
    n->sites[i].offline = true;
    rig_apply(n->rig, &command, NULL, NULL);
    assert_int_equal(progress(n).step, EVICTION_REQUESTED);
}

/* Without Quorate's vendor ID, the server sees a third-party router. */
static inline void register_router(struct rig *rig, struct rig_member *router)
{
    const struct bytes id = vendor_id_bytes(VENDOR_QUORATE);
    struct mm_effects effects;
    member_init(rig, router, 14, 50, RIG_PSK);
    struct writer w = writer_over(router->out, sizeof(router->out));
    assert_ok(main_mode_step(&router->mm, &(struct mm_event){.kind = MM_EVENT_START}, &w, &effects));
    uint8_t *found = memmem(router->out, writer_bytes(&w).len, id.data, id.len);
    assert_non_null(found);
    found[0] ^= 1;
    member_send(rig, router, writer_bytes(&w));
    while (!router->sa.established) {
        assert_true(member_get(rig, router));
        assert_ok(member_mm(rig, router, MM_EVENT_DATAGRAM, NULL));
    }
    assert_ok(member_pull(rig, router, 3333));
    assert_int_equal(rig_g1(rig)->limited_members, 1);
}

/* The caller may change the configurations before network_start(). */
static inline struct network *network_around(struct rig *rig)
{
    struct network *n = calloc(1, sizeof(*n));
    assert_non_null(n);
    n->rig = rig;
    core_ready(rig->core, true);
    rig_pass(rig, 2000);
    for (size_t i = 0; i < AGENTS; i++) {
        struct gm_config *c = &n->sites[i].config;
        *c = (struct gm_config){.group = identity_from_number(3333),
                                .local = {addr_v4(10, 1, 14, (uint8_t)(2 + i)), 848},
                                .servers = {rig->config.listen},
                                .server_count = 1,
                                .datapath.time_attribute = SAT_ATTR_REPLAY_DEFAULT,
                                .reregister_before_s = 60,
                                .retry_first_s = 2,
                                .retry_max_s = 60,
                                .request_timeout_s = 10,
                                .retransmit_ms = 500};
        assert_ok(secret_set(&c->psk, bytes_of_text(RIG_PSK)));
        assert_ok(ike_policy_add(&c->ike, "aes256-sha256-ecp256"));
        c->ike.lifetime_s = 86400;
    }
    return n;
}

static inline struct network *network_new(uint32_t level)
{
    struct rig *rig = rig_new_at(level);
    if (level >= DEFAULT_REPLAY_LEVEL) /* Some tests add a third-party router. */
        rig_opt_out_of_replay(&rig->groups[0]);
    return network_around(rig);
}

static inline struct network *network_start(struct network *n)
{
    struct rig *rig = n->rig;
    for (size_t i = 0; i < AGENTS; i++) {
        agent_init(&n->sites[i].agent, &n->sites[i].config, &rig->rng, accept_policy);
        step(rig, &n->sites[i], (struct agent_event){.kind = AGENT_EVENT_START});
    }
    for (int i = 0; i < 2000 / TICK_MS; i++)
        tick(n);
    assert_int_equal(rig_g1(rig)->members.count, AGENTS);
    assert_int_equal(progress(n).step, EVICTION_NONE);
    return n;
}

static inline struct network *network_open(uint32_t level)
{
    return network_start(network_new(level));
}

static inline void network_close(struct network *n)
{
    for (size_t i = 0; i < AGENTS; i++)
        agent_close(&n->sites[i].agent);
    rig_free(n->rig);
    free(n);
}

#endif
