/* loop_uv_health.c - takes the samples for gm-agent/health, and carries out its effects. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/text/ip_traffic.h"
#include "gm-agent/daemon/loop_uv_parts.h"
#include "gm-agent/router/router_site.h"

/* The firewall is interpreted in the thread pool, on the constant configuration and copies of the loop's state. */
struct inspection {
    uv_work_t work;
    struct router_check check;
    struct topology topology;
    struct lan_routes lan_routes;
    struct selector acl[POLICY_SELECTOR_MAX];
    struct router_report report;
    uint64_t cpu_ms;
};

void loop_health_sample(struct gm_loop *loop, struct status_view *status, struct host_sample *out)
{
    const struct reconciler *reconciler = loop->datapath.reconciler;
    const struct datapath *backend = loop_backend(loop);
    const struct router_check check = loop_router_check(loop, NULL);
    const char *limitation = reconciler_limitation(reconciler);
    struct ip_traffic ip;
    loop_status_look(loop, status);
    *out = (struct host_sample){
        .agent = &loop->agent,
        .traffic = {.at_ms = status->now_ms, .drops = loop->datapath.drops},
        .wall_s = status->wall_ms / 1000,
        .topology = status->topology,
        .has_path =
            status->topology == NULL || router_has_a_way(check.config, check.backend, status->topology),
        .acl_digest = policy_terms_digest(
            check.acl, check.acl_count, check.sends_cleartext ? GROUP_MODE_RECEIVE_ONLY : GROUP_MODE_ENCRYPT),
        .probe = status->probe,
        .probe_answered = loop_probe_is_answered(loop),
        .sequence_lead_us = status->replay.lead_us,
        .missing = loop->waits[0] != '\0' ? loop->waits : NULL,
        .backend_fault = backend != NULL ? backend->fault : NULL,
        .state_file_error = loop->state.failed ? strerror(loop->state.last_error) : NULL,
        .handover_problem = loop->handover.problem,
        .limitation = limitation != NULL ? limitation : loop->health.weakness,
        .unguarded = reconciler_is_unguarded(reconciler),
        .multicast_join_failed = loop->group.failed,
    };
    memcpy(out->traffic.counters, status->counters, sizeof(out->traffic.counters));
    if (ip_traffic_read(&ip) == E_OK)
        out->traffic.fragments_lost = ip.reassembly_failures;
    if (check.acl_count != 0 && status->topology != NULL)
        router_networks_find(&check, reconciler_lan_routes(reconciler), &out->networks);
    for (size_t family = 0; family < SITE_FAMILIES && status->topology != NULL; family++)
        if (router_site_problem(&check, &out->networks, family, out->site_problem))
            break;
}

static uint64_t thread_cpu_ms(void)
{
    struct timespec used = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (1000 * (uint64_t)used.tv_sec) + ((uint64_t)used.tv_nsec / 1000000);
}

static void inspect(uv_work_t *work)
{
    struct inspection *job = (struct inspection *)work;
    const uint64_t before_ms = thread_cpu_ms();
    router_inspect(job->check);
    job->cpu_ms = thread_cpu_ms() - before_ms;
}

static void on_inspected(uv_work_t *work, int status)
{
    struct gm_loop *loop = work->data;
    struct inspection *job = (struct inspection *)work;
    (void)status;
    host_health_on_inspected(&loop->health.core, &job->report, job->cpu_ms, clock_mono_ms(&clock_system));
    free(job);
    loop_health_check(loop);
}

static void start_inspection(struct gm_loop *loop)
{
    struct inspection *job = calloc(1, sizeof(*job));
    if (job == NULL) { /* The previous findings apply until the next inspection. */
        host_health_on_inspected(&loop->health.core, &loop->health.core.evidence.findings, 0, 0);
        return;
    }
    job->work.data = loop;
    job->check = loop_router_check(loop, &job->report);
    job->check.topology = memcpy(&job->topology, job->check.topology, sizeof(job->topology));
    const struct lan_routes *routes = reconciler_lan_routes(loop->datapath.reconciler);
    job->check.lan_routes = routes != NULL ? memcpy(&job->lan_routes, routes, sizeof(*routes)) : NULL;
    job->check.acl = memcpy(job->acl, job->check.acl, job->check.acl_count * sizeof(job->acl[0]));
    uv_queue_work(&loop->uv, &job->work, inspect, on_inspected); /* It fails only without a callback. */
}

static void on_timer(uv_timer_t *timer)
{
    loop_health_check(timer->data);
}

void loop_health_check(struct gm_loop *loop)
{
    struct loop_health *health = &loop->health;
    struct status_view status;
    struct host_sample sample;
    struct host_health_effects effects;
    unsigned passages = 0;
    if (loop->stopping)
        return;
    loop_waits_tell(loop);
    loop_health_sample(loop, &status, &sample);
    const bool metered = reconciler_meter(loop->datapath.reconciler, health->wants_meter, &passages);
    host_health_step(&health->core, &sample, metered ? &passages : NULL, &effects);
    uv_update_time(&loop->uv);
    uv_timer_start(&health->timer, on_timer, effects.wake_at_ms - status.now_ms, 0);
    if (effects.meter != health->wants_meter) /* The next check starts or stops the meter. */
        loop_health_check_soon(loop);
    health->wants_meter = effects.meter;
    if (effects.inspect)
        start_inspection(loop);
    const struct router_check check = loop_router_check(loop, NULL);
    if (loop_site_update(loop, &check, &sample.networks))
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_SITE, .site = &loop->site});
    if (effects.report)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_HOST_CONDITION,
                                              .condition = &effects.worst,
                                              .covered = effects.covered});
}

void loop_health_check_soon(struct gm_loop *loop)
{
    if (!loop->stopping)
        uv_timer_start(&loop->health.timer, on_timer, 0, 0);
}

void loop_health_inspect(struct gm_loop *loop)
{
    host_health_request_inspection(&loop->health.core);
    loop_health_check_soon(loop);
}

void loop_health_open(struct gm_loop *loop)
{
    uv_timer_init(&loop->uv, &loop->health.timer);
    loop->health.timer.data = loop;
}
