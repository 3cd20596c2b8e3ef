#include "gm-agent/daemon/service.h"

#include <stdio.h>

#include "base/service_manager.h"

static void on_signal(uv_signal_t *handle, int number)
{
    const struct service *service = handle->data;
    /* Neither a request to reload nor a closed terminal is a reason to stop protecting the branch. */
    if (number == SIGHUP)
        event(CONFIG_LATER, "gm-agent.conf", "all settings");
    else
        service->on_stop(service->context, number);
}

err_t service_open(struct service *service, char *why, size_t why_size)
{
    static const int numbers[SERVICE_SIGNAL_COUNT] = {SIGTERM, SIGINT, SIGUSR2, SIGHUP};
    uv_timer_init(service->uv, &service->watchdog);
    for (size_t i = 0; i < SERVICE_SIGNAL_COUNT; i++) {
        uv_signal_init(service->uv, &service->signals[i]);
        service->signals[i].data = service;
        const int error = uv_signal_start(&service->signals[i], on_signal, numbers[i]);
        if (error != 0) {
            snprintf(why, why_size, "signals: %s", uv_strerror(error));
            return E_IO;
        }
    }
    return E_OK;
}

static void on_watchdog(uv_timer_t *timer)
{
    (void)timer;
    service_notify_alive();
}

void service_start(struct service *service)
{
    const uint64_t limit_us = service_watchdog_us();
    service_notify_ready();
    if (limit_us > 0) /* The interval is half of the limit. */
        uv_timer_start(&service->watchdog, on_watchdog, 0, (limit_us / 2000) + 1);
}

void service_update_status(struct service *service, const struct agent *agent)
{
    char server[ADDR_TEXT_MAX];
    const bool has_failed = agent->datapath.failed || agent->datapath.obstacle != NULL;
    if (agent->stats.registrations == service->registrations && has_failed == service->has_failed)
        return;
    service->registrations = agent->stats.registrations;
    service->has_failed = has_failed;
    if (has_failed)
        service_notify_status("Data path failed: %s",
                              agent->datapath.failed ? agent->datapath.why : agent->datapath.obstacle);
    else if (agent->keys.registered)
        service_notify_status("Registered with %s, group %s",
                              addr_format(&agent->keys.registered_with.addr, server),
                              agent->config->group_name);
}
