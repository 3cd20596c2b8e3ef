#include "gm-agent/daemon/datapath_driver.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/loop_uv_poll.h"
#include "gm-agent/daemon/state_file.h"
#include "gm-agent/reconcile/forwarding.h"

bool datapath_driver_is_news(const struct datapath_driver *d, const struct agent_event *applied)
{
    const struct agent *agent = d->agent;
    const char *why = applied->why != NULL ? applied->why : err_text(applied->err);
    return applied->sids_lost || applied->obstacle != agent->datapath.obstacle ||
           (applied->err != E_OK) != agent->datapath.failed ||
           (applied->err != E_OK && strncmp(agent->datapath.why, why, AGENT_WHY_MAX - 1) != 0);
}

bool datapath_driver_take_snapshot(struct datapath_driver *d, bool *changed)
{
    const bool was_read = d->host_read;
    *changed = d->host_changed;
    d->host_read = d->host_changed = false;
    return was_read;
}

static void on_due(uv_timer_t *timer)
{
    const struct datapath_driver *d = timer->data;
    d->on_due(d->context);
}

void datapath_driver_schedule(struct datapath_driver *d)
{
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    const uint64_t due_ms = d->host_read ? 0 : reconciler_due_ms(d->reconciler);
    if (d->is_stopping)
        return;
    uv_update_time(d->uv);
    uv_timer_start(&d->timer, on_due, due_ms > now_ms ? due_ms - now_ms : 1, 0);
}

static void on_notification(uv_poll_t *poll, int status, int events)
{
    struct datapath_driver *d = poll->data;
    (void)events;
    reconciler_notified(d->reconciler);
    loop_uv_poll_again(poll, status, on_notification);
    if (!d->host_read)
        datapath_driver_schedule(d);
}

static void on_backend_ready(uv_poll_t *poll, int status, int events)
{
    struct datapath_driver *d = poll->data;
    struct datapath *backend = datapath_driver_backend(d);
    const bool was_stale = backend->stale;
    int fd;
    if ((status != 0 || (events & UV_READABLE) != 0) && uv_fileno((uv_handle_t *)poll, &fd) == 0)
        backend->ops->ready(backend, fd);
    loop_uv_poll_again(poll, status, on_backend_ready);
    if (backend->stale && !was_stale)
        datapath_driver_schedule(d);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle);
}

void datapath_driver_unwatch(struct datapath_driver *d)
{
    while (d->poll_count > 0)
        uv_close((uv_handle_t *)d->polls[--d->poll_count], on_closed);
    d->is_attached = false;
}

static void on_backend_closing(void *context)
{
    datapath_driver_unwatch(context);
}

/* Adds the descriptors that are not polled yet. */
static err_t watch_backend(struct datapath_driver *d)
{
    const struct datapath *backend = datapath_driver_backend(d);
    int fds[DATAPATH_FD_MAX];
    if (backend == NULL)
        return E_OK;
    for (size_t count = backend->ops->fds(backend, fds); d->poll_count < count;) {
        uv_poll_t *poll = calloc(1, sizeof(*poll));
        if (poll == NULL || uv_poll_init(d->uv, poll, fds[d->poll_count]) != 0) {
            free(poll);
            return E_IO;
        }
        poll->data = d;
        uv_poll_start(poll, UV_READABLE, on_backend_ready); /* This fails only for a closing handle. */
        d->polls[d->poll_count++] = poll;
    }
    return E_OK;
}

struct agent_event datapath_driver_apply(struct datapath_driver *d)
{
    struct datapath_state wanted;
    agent_datapath_state(d->agent, &wanted);
    struct reconcile_outcome outcome = reconciler_apply(d->reconciler, &wanted);
    if (watch_backend(d) != E_OK && outcome.err == E_OK) {
        outcome.err = E_IO;
        outcome.why = "cannot poll its sockets";
    }
    if (outcome.err == E_OK && !d->is_attached) {
        d->is_attached = true;
        event(GM_CM_ATTACH, d->agent->config->group_name);
    }
    if (outcome.err == E_OK && !d->was_applied) {
        d->was_applied = true;
        if (d->agent->config->datapath.backend != GM_BACKEND_NONE && forwarding_restore(d->config_path))
            event(DATAPATH_STATE, "guard",
                  "IP forwarding, which gm-agent close had disabled, is enabled again");
    }
    d->host_read = d->host_read || outcome.host_read;
    d->host_changed = d->host_changed || outcome.host_changed;
    datapath_driver_schedule(d);
    return (struct agent_event){.kind = AGENT_EVENT_APPLIED,
                                .err = outcome.err,
                                .why = outcome.why,
                                .obstacle = outcome.obstacle,
                                .sids_lost = outcome.sids_lost};
}

err_t datapath_driver_open(struct datapath_driver *d, char *why, size_t why_size)
{
    const char *text = NULL;
    int fds[HOST_MONITOR_FD_MAX];
    uv_timer_init(d->uv, &d->timer);
    d->timer.data = d;
    err_t err = reconciler_open(&d->agent->config->datapath, state_file_history(d->agent->config),
                                on_backend_closing, d, &d->reconciler, &text);
    const size_t count = err == E_OK ? reconciler_fds(d->reconciler, fds) : 0;
    for (size_t i = 0; i < count && err == E_OK; i++) {
        d->notifications[i].data = d;
        text = "cannot poll its sockets";
        if (uv_poll_init(d->uv, &d->notifications[i], fds[i]) != 0 ||
            uv_poll_start(&d->notifications[i], UV_READABLE, on_notification) != 0)
            err = E_IO;
    }
    if (err == E_OK)
        err = watch_backend(d);
    if (err != E_OK)
        snprintf(why, why_size, "data path: %s: %s", text != NULL ? text : "failed", err_text(err));
    return err;
}

enum gm_backend datapath_driver_choice(const struct datapath_driver *d)
{
    return reconciler_choice(d->reconciler)->backend;
}

struct datapath *datapath_driver_backend(const struct datapath_driver *d)
{
    return reconciler_backend(d->reconciler);
}

const struct datapath_counter *datapath_driver_counters(struct datapath_driver *d)
{
    reconciler_counters(d->reconciler, d->counters, &d->drops);
    drop_log_poll(&d->drop_log, &d->agent->config->datapath, datapath_driver_choice(d), &d->drops,
                  d->counters);
    return d->counters;
}

struct router_check datapath_driver_router_check(const struct datapath_driver *d)
{
    const struct agent *agent = d->agent;
    const bool stored = agent->keys.selector_count == 0;
    return (struct router_check){.config = &agent->config->datapath,
                                 .topology = reconciler_snapshot(d->reconciler),
                                 .acl = stored ? agent->learned.acl : agent->keys.selectors,
                                 .acl_count = stored ? agent->learned.acl_count : agent->keys.selector_count,
                                 .server = agent->keys.registered ? agent->keys.registered_with
                                                                  : agent->addresses.servers[0],
                                 .rekey_group = agent_rekey_group(agent).addr,
                                 .backend = datapath_driver_choice(d),
                                 .uses_cbc = !stored && agent->keys.sid_count == 0,
                                 .sends_cleartext = gm_keys_mode(&agent->keys) == GROUP_MODE_RECEIVE_ONLY,
                                 .lan_routes = reconciler_lan_routes(d->reconciler)};
}
