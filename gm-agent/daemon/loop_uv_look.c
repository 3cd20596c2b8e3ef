/* loop_uv_look.c - what says that this member may be behind: ESP under keys that are not here, and a network that has changed,
 * maybe because it is back. The agent decides what follows. */
#include <string.h>

#include "base/clock.h"
#include "base/event.h"
#include "gm-agent/daemon/loop_uv_parts.h"
#include "gm-agent/member/gm_reporter.h"

static void look_around(struct gm_loop *loop)
{
    loop_names_follow(loop);
    loop_address_follow(loop);
    loop_waits_tell(loop);
}

struct router_check loop_router_check(const struct gm_loop *loop, struct router_report *out)
{
    const struct agent *agent = &loop->agent;
    const bool stored = agent->keys.selector_count == 0;
    return (struct router_check){.config = &loop->config->datapath,
                                 .topology = reconciler_snapshot(loop->datapath.reconciler),
                                 .acl = stored ? agent->learned.acl : agent->keys.selectors,
                                 .acl_count = stored ? agent->learned.acl_count : agent->keys.selector_count,
                                 .server = agent->keys.registered ? agent->keys.registered_with
                                                                  : agent->addresses.servers[0],
                                 .rekey_group = agent_rekey_group(agent).addr,
                                 .backend = loop_selected_backend(loop),
                                 .uses_cbc = !stored && agent->keys.sid_count == 0,
                                 .sends_cleartext = gm_keys_mode(&agent->keys) == GROUP_MODE_RECEIVE_ONLY,
                                 .out = out};
}

void loop_router_look(struct gm_loop *loop)
{
    struct router_report now = {0};
    const struct router_check check = loop_router_check(loop, &now);
    loop->router_ms = clock_mono_ms(&clock_system) + LOOP_ROUTER_MS;
    router_look(&check);
    for (size_t i = 0; i < now.count; i++) {
        if (router_has_line(&loop->router, now.lines[i]))
            continue;
        event(GM_ROUTER, now.lines[i]);
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_REPORT, .why = now.lines[i]});
    }
    if (memcmp(now.lines, loop->router.lines, sizeof(now.lines)) != 0)
        loop_health_inspect(loop);
    memcpy(&loop->router, &now, sizeof(now));
}

/* Unexpected cleartext may be the Raft traffic of a new server that another member has learned of first. */
static void check_exemptions(struct gm_loop *loop, uint64_t count)
{
    struct loop_look *look = &loop->look;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (loop->agent.learned.clusters[0].count == 0 || now_ms < look->cleartext_next_ms)
        return;
    if (count == look->cleartext_seen)
        return;
    look->cleartext_seen = count;
    look->cleartext_next_ms = now_ms + GM_UNKNOWN_KEY_REPORT_GAP_MS;
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
}

static void on_time_sample(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    const struct datapath *backend = loop_backend(loop);
    struct datapath_replay replay;
    if (loop->stopping || loop->agent.time.window_ms == 0) {
        uv_timer_stop(timer);
        return;
    }
    if (backend == NULL || backend->ops->replay == NULL)
        return;
    const struct datapath_counter *counters = backend->ops->counters(backend);
    backend->ops->replay(backend, &replay);
    const unsigned doubts = time_watch_sample(&loop->look.time_watch, counters, replay.time, &clock_system);
    if (doubts != 0)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_TIME_IN_DOUBT, .doubts = doubts});
    if (replay.exhausted_spi != 0)
        loop_step(loop,
                  &(struct agent_event){.kind = AGENT_EVENT_KEY_EXHAUSTED, .spi = replay.exhausted_spi});
}

void loop_look_at_time(struct gm_loop *loop)
{
    uv_timer_t *timer = &loop->look.time_timer;
    if (loop->agent.time.window_ms != 0 && !loop->stopping && !uv_is_active((uv_handle_t *)timer))
        uv_timer_start(timer, on_time_sample, 0, TIME_WATCH_MS);
}

static void on_look(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    struct agent_event event = {.kind = AGENT_EVENT_UNKNOWN_SPI};
    look_around(loop);
    const struct datapath_counter *counters = loop_counters(loop); /* This also logs the kernel's drops. */
    check_exemptions(loop, counters[DP_NOT_IPSEC].count);
    loop_state_save(loop);
    if (clock_mono_ms(&clock_system) >= loop->router_ms)
        loop_router_look(loop);
    struct datapath *backend = loop_backend(loop);
    const struct datapath_ops *ops = backend != NULL ? backend->ops : NULL;
    const bool lacks = ops != NULL && ops->lacks != NULL && ops->lacks(backend, &event.spi);
    const bool needs_sids = ops != NULL && ops->needs_sids != NULL && ops->needs_sids(backend);
    if (lacks)
        loop_step(loop, &event);
    if (needs_sids)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_NEEDS_SIDS});
    loop_health_check(loop);
    loop_datapath_schedule(loop);
}

/* The address towards the key servers may be in a VRF that the snapshot omits. */
void loop_look_at_host(struct gm_loop *loop, bool changed)
{
    look_around(loop);
    if (!changed)
        return;
    uv_timer_start(&loop->look.timer, on_look, LOOP_LOOK_SOON_MS,
                   LOOP_LOOK_MS); /* A route follows its address. */
    loop_group_follow(loop, true);
    loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_NETWORK});
}

void loop_look_open(struct gm_loop *loop)
{
    struct loop_look *look = &loop->look;
    uv_timer_init(&loop->uv, &look->timer);
    uv_timer_init(&loop->uv, &look->time_timer);
    look->timer.data = look->time_timer.data = loop;
    /* The first one soon: our address may have changed since it was read, and before anybody watched. */
    uv_timer_start(&look->timer, on_look, LOOP_LOOK_SOON_MS, LOOP_LOOK_MS);
    loop->router_ms = clock_mono_ms(&clock_system) + LOOP_LOOK_MS;
}
