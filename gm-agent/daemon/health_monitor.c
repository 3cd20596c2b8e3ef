#include "gm-agent/daemon/health_monitor.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "gm-agent/check/check.h"

/* The firewall is interpreted in the thread pool, on the constant configuration and copies of the loop's state. */
struct inspection {
    uv_work_t work;
    struct router_check check;
    struct topology topology;
    struct lan_routes lan_routes;
    struct selector acl[POLICY_SELECTOR_MAX];
    struct finding_list findings;
    uint64_t cpu_ms;
};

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
    check_run(&job->check, CHECK_WORKER, &job->findings);
    job->cpu_ms = thread_cpu_ms() - before_ms;
}

static void on_inspected(uv_work_t *work, int status)
{
    struct health_monitor *monitor = work->data;
    struct inspection *job = (struct inspection *)work;
    (void)status;
    host_health_on_inspected(&monitor->health, &job->findings, job->cpu_ms, clock_mono_ms(&clock_system));
    free(job);
    monitor->on_due(monitor->context);
}

static void start_inspection(struct health_monitor *monitor)
{
    const struct datapath_driver *driver = monitor->sampler->datapath;
    struct inspection *job = calloc(1, sizeof(*job));
    if (job == NULL) { /* The previous findings apply until the next inspection. */
        host_health_on_inspected(&monitor->health, &monitor->health.evidence.findings, 0, 0);
        return;
    }
    job->work.data = monitor;
    job->check = datapath_driver_router_check(driver);
    job->check.topology = memcpy(&job->topology, job->check.topology, sizeof(job->topology));
    const struct lan_routes *routes = job->check.lan_routes;
    job->check.lan_routes = routes != NULL ? memcpy(&job->lan_routes, routes, sizeof(*routes)) : NULL;
    job->check.acl = memcpy(job->acl, job->check.acl, job->check.acl_count * sizeof(job->acl[0]));
    uv_queue_work(driver->uv, &job->work, inspect, on_inspected); /* It fails only without a callback. */
}

static void on_timer(uv_timer_t *timer)
{
    const struct health_monitor *monitor = timer->data;
    monitor->on_due(monitor->context);
}

void health_monitor_check(struct health_monitor *monitor, struct host_sample *sample,
                          struct host_health_effects *effects)
{
    const struct datapath_driver *driver = monitor->sampler->datapath;
    struct status_view status;
    unsigned passages = 0;
    sampler_read_host(monitor->sampler, &status, sample);
    const bool is_metered = reconciler_meter(driver->reconciler, monitor->wants_meter, &passages);
    host_health_step(&monitor->health, sample, is_metered ? &passages : NULL, effects);
    uv_update_time(driver->uv);
    uv_timer_start(&monitor->timer, on_timer, effects->wake_at_ms - status.now_ms, 0);
    if (effects->meter != monitor->wants_meter) /* The next check starts or stops the meter. */
        health_monitor_check_soon(monitor);
    monitor->wants_meter = effects->meter;
    if (effects->inspect)
        start_inspection(monitor);
}

void health_monitor_check_soon(struct health_monitor *monitor)
{
    uv_timer_start(&monitor->timer, on_timer, 0, 0); /* It has no effect on a closing timer. */
}

void health_monitor_inspect(struct health_monitor *monitor)
{
    host_health_request_inspection(&monitor->health);
    health_monitor_check_soon(monitor);
}

void health_monitor_refresh(struct health_monitor *monitor)
{
    const struct router_check check = datapath_driver_router_check(monitor->sampler->datapath);
    struct finding_list findings;
    check_run(&check, CHECK_FAST, &findings);
    if (host_health_on_refreshed(&monitor->health, &findings))
        health_monitor_inspect(monitor);
}

void health_monitor_open(struct health_monitor *monitor)
{
    uv_timer_init(monitor->sampler->datapath->uv, &monitor->timer);
    monitor->timer.data = monitor;
}
