/* health_monitor.h - feeds samples to gm-agent/health, and runs its timer, its meter and its firewall inspections. */
#ifndef GM_AGENT_DAEMON_HEALTH_MONITOR_H
#define GM_AGENT_DAEMON_HEALTH_MONITOR_H

#include "gm-agent/daemon/sampler.h"

struct health_monitor {
    const struct sampler *sampler;
    void (*on_due)(void *context); /* The owner should call health_monitor_check. */
    void *context;
    struct host_health health;
    bool wants_meter;
    uv_timer_t timer;
};

void health_monitor_open(struct health_monitor *monitor);
/* Evaluates a new sample. The effects say what to report to the member. */
void health_monitor_check(struct health_monitor *monitor, struct host_sample *sample,
                          struct host_health_effects *effects);
void health_monitor_check_soon(struct health_monitor *monitor);
/* Repeats the fast host checks at once. If their findings have changed, an inspection follows. */
void health_monitor_refresh(struct health_monitor *monitor);
/* Requests an inspection of the firewall and the router's settings, after any that is in progress. */
void health_monitor_inspect(struct health_monitor *monitor);

#endif
