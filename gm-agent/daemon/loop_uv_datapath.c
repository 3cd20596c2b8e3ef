/* loop_uv_datapath.c - runs the reconciler on the loop, and polls the backend's descriptors. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/loop_uv_poll.h"
#include "gm-agent/reconcile/forwarding.h"
#include "gm-agent/daemon/loop_uv_parts.h"
#include "gm-agent/daemon/state_file.h"

/* The member hears only of changes in the outcome. */
static bool is_news(const struct agent *agent, const struct agent_event *applied)
{
    const char *why = applied->why != NULL ? applied->why : err_text(applied->err);
    return applied->sids_lost || applied->obstacle != agent->datapath.obstacle ||
           (applied->err != E_OK) != agent->datapath.failed ||
           (applied->err != E_OK && strncmp(agent->datapath.why, why, AGENT_WHY_MAX - 1) != 0);
}

static void on_due(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    struct loop_datapath *dp = &loop->datapath;
    if (clock_mono_ms(&clock_system) >=
        loop->effects.wake_at_ms) /* Keys may have expired during a suspend. */
        loop_timer_step(loop);
    if (clock_mono_ms(&clock_system) >= reconciler_due_ms(dp->reconciler)) {
        const struct agent_event applied = loop_datapath_apply(loop);
        if (is_news(&loop->agent, &applied))
            loop_step(loop, &applied);
    }
    const bool read = dp->host_read, changed = dp->host_changed;
    dp->host_read = dp->host_changed = false;
    if (read)
        loop_look_at_host(loop, changed);
    loop_datapath_schedule(loop);
}

void loop_datapath_schedule(struct gm_loop *loop)
{
    struct loop_datapath *dp = &loop->datapath;
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    const uint64_t due_ms = dp->host_read ? 0 : reconciler_due_ms(dp->reconciler);
    if (loop->stopping)
        return;
    uv_update_time(&loop->uv);
    uv_timer_start(&dp->timer, on_due, due_ms > now_ms ? due_ms - now_ms : 1, 0);
}

static void on_notification(uv_poll_t *poll, int status, int events)
{
    struct gm_loop *loop = poll->data;
    (void)events;
    reconciler_notified(loop->datapath.reconciler);
    loop_uv_poll_again(poll, status, on_notification);
    if (!loop->datapath.host_read)
        loop_datapath_schedule(loop);
}

static void on_backend_ready(uv_poll_t *poll, int status, int events)
{
    struct gm_loop *loop = poll->data;
    struct datapath *backend = loop_backend(loop);
    const bool was_stale = backend->stale;
    int fd;
    if ((status != 0 || (events & UV_READABLE) != 0) && uv_fileno((uv_handle_t *)poll, &fd) == 0)
        backend->ops->ready(backend, fd);
    loop_uv_poll_again(poll, status, on_backend_ready);
    if (backend->stale && !was_stale)
        loop_datapath_schedule(loop);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle);
}

void loop_datapath_unwatch(void *context)
{
    struct loop_datapath *dp = &((struct gm_loop *)context)->datapath;
    while (dp->poll_count > 0)
        uv_close((uv_handle_t *)dp->polls[--dp->poll_count], on_closed);
    dp->attached = false;
}

/* Adds the descriptors that are not polled yet. */
static err_t watch_backend(struct gm_loop *loop)
{
    struct loop_datapath *dp = &loop->datapath;
    const struct datapath *backend = loop_backend(loop);
    int fds[DATAPATH_FD_MAX];
    if (backend == NULL)
        return E_OK;
    for (size_t count = backend->ops->fds(backend, fds); dp->poll_count < count;) {
        uv_poll_t *poll = calloc(1, sizeof(*poll));
        if (poll == NULL || uv_poll_init(&loop->uv, poll, fds[dp->poll_count]) != 0) {
            free(poll);
            return E_IO;
        }
        poll->data = loop;
        uv_poll_start(poll, UV_READABLE, on_backend_ready); /* This fails only for a closing handle. */
        dp->polls[dp->poll_count++] = poll;
    }
    return E_OK;
}

struct agent_event loop_datapath_apply(struct gm_loop *loop)
{
    struct loop_datapath *dp = &loop->datapath;
    struct datapath_state wanted;
    loop_handover_save(loop); /* It must mark an AES-GCM key before the backend can send with it. */
    agent_datapath_state(&loop->agent, &wanted);
    struct reconcile_outcome outcome = reconciler_apply(dp->reconciler, &wanted);
    if (watch_backend(loop) != E_OK && outcome.err == E_OK) {
        outcome.err = E_IO;
        outcome.why = "cannot poll its sockets";
    }
    if (outcome.err == E_OK && !dp->attached) {
        dp->attached = true;
        event(GM_CM_ATTACH, loop->config->group_name);
    }
    if (outcome.err == E_OK && !dp->was_applied) {
        dp->was_applied = true;
        if (loop->config->datapath.backend != GM_BACKEND_NONE && forwarding_restore(loop->config_path))
            event(DATAPATH_STATE, "guard",
                  "IP forwarding, which gm-agent close had disabled, is enabled again");
    }
    loop_look_at_time(loop);
    dp->host_read = dp->host_read || outcome.host_read;
    dp->host_changed = dp->host_changed || outcome.host_changed;
    loop_datapath_schedule(loop);
    return (struct agent_event){.kind = AGENT_EVENT_APPLIED,
                                .err = outcome.err,
                                .why = outcome.why,
                                .obstacle = outcome.obstacle,
                                .sids_lost = outcome.sids_lost};
}

err_t loop_datapath_open(struct gm_loop *loop, char *why, size_t why_size)
{
    struct loop_datapath *dp = &loop->datapath;
    const char *text = NULL;
    int fds[HOST_MONITOR_FD_MAX];
    uv_timer_init(&loop->uv, &dp->timer);
    dp->timer.data = loop;
    err_t err = reconciler_open(&loop->config->datapath, state_file_history(loop->config),
                                loop_datapath_unwatch, loop, &dp->reconciler, &text);
    const size_t count = err == E_OK ? reconciler_fds(dp->reconciler, fds) : 0;
    for (size_t i = 0; i < count && err == E_OK; i++) {
        dp->notifications[i].data = loop;
        text = "cannot poll its sockets";
        if (uv_poll_init(&loop->uv, &dp->notifications[i], fds[i]) != 0 ||
            uv_poll_start(&dp->notifications[i], UV_READABLE, on_notification) != 0)
            err = E_IO;
    }
    if (err == E_OK)
        err = watch_backend(loop);
    if (err != E_OK)
        snprintf(why, why_size, "data path: %s: %s", text != NULL ? text : "failed", err_text(err));
    return err;
}

void loop_datapath_close(struct gm_loop *loop)
{
    if (loop->ran) { /* A start that fails must not open the branch. */
        event(GM_CM_DETACH, loop->config->group_name);
        reconciler_stop(loop->datapath.reconciler, loop->hands_over);
        if (reconcile_phase_allows(reconciler_phase(loop->datapath.reconciler), RECONCILE_REMOVE_STATE))
            handover_file_remove(loop->config);
    }
    reconciler_free(loop->datapath.reconciler);
}

enum gm_backend loop_selected_backend(const struct gm_loop *loop)
{
    return reconciler_choice(loop->datapath.reconciler)->backend;
}

struct datapath *loop_backend(const struct gm_loop *loop)
{
    return reconciler_backend(loop->datapath.reconciler);
}

const struct datapath_counter *loop_counters(struct gm_loop *loop)
{
    struct loop_datapath *dp = &loop->datapath;
    reconciler_counters(dp->reconciler, dp->counters, &dp->drops);
    drop_log_poll(&dp->drop_log, &loop->config->datapath, loop_selected_backend(loop), &dp->drops,
                  dp->counters);
    return dp->counters;
}
