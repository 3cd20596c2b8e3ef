/* startup.c - before there is a cluster: the loop turns, the API says what is awaited, signals count.
 * So an address that comes late, or an operator's word. */
#include <signal.h>
#include <stdio.h>
#include <systemd/sd-daemon.h>

#include "server/daemon/server_parts.h"

enum { LOOK_MS = 1000, WAITING_SIGNALS = 3 };

struct waiting {
    struct server *server;
    const char *why;
    uv_timer_t second;
    uv_signal_t signals[WAITING_SIGNALS];
    unsigned open; /* handles */
    bool is_second, stopped;
};

static void tell_health(const struct waiting *w)
{
    struct server *server = w->server;
    struct api_health health = {.live = true, .started_ms = server->started_wall_ms};
    snprintf(health.reason, sizeof(health.reason), "%s", w->why);
    pthread_mutex_lock(&server->health_lock);
    server->health = health;
    server->health_mono_ms = clock_mono_ms(&clock_system);
    server->health_cluster_ms = clock_wall_ms(&clock_system);
    pthread_mutex_unlock(&server->health_lock);
}

static void on_second(uv_timer_t *timer)
{
    struct waiting *w = timer->data;
    tell_health(w);
    server_name_refresh(w->server);
    server_watchdog(w->server);
    w->is_second = true;
}

static void on_signal(uv_signal_t *handle, int number)
{
    struct waiting *w = handle->data;
    if (number == SIGHUP)
        server_reload(w->server);
    else
        w->stopped = true;
}

static void on_closed(uv_handle_t *handle)
{
    ((struct waiting *)handle->data)->open--;
}

static void turn(struct waiting *w, server_here_fn is_here)
{
    static const int signals[WAITING_SIGNALS] = {SIGTERM, SIGINT, SIGHUP};
    uv_loop_t *loop = &w->server->loop;
    uv_timer_init(loop, &w->second);
    w->second.data = w;
    uv_timer_start(&w->second, on_second, LOOK_MS, LOOK_MS);
    for (size_t i = 0; i < WAITING_SIGNALS; i++) {
        uv_signal_init(loop, &w->signals[i]);
        w->signals[i].data = w;
        uv_signal_start(&w->signals[i], on_signal, signals[i]);
    }
    w->open = 1 + WAITING_SIGNALS;
    server_notify_ready(w->server);
    sd_notifyf(0, "STATUS=%s", w->why);
    while (!w->stopped && !is_here(w->server, w->is_second)) {
        w->is_second = false;
        uv_run(loop, UV_RUN_ONCE);
    }
    uv_close((uv_handle_t *)&w->second, on_closed);
    for (size_t i = 0; i < WAITING_SIGNALS; i++)
        uv_close((uv_handle_t *)&w->signals[i], on_closed);
    while (w->open > 0)
        uv_run(loop, UV_RUN_ONCE);
}

err_t server_wait(struct server *server, server_here_fn is_here, const char *why)
{
    struct waiting w = {.server = server, .why = why};
    tell_health(&w);
    err_t err = server_api_open(server);
    if (err != E_OK)
        return err;
    turn(&w, is_here);
    if (w.stopped)
        event(STOPPED, "ksd", "signal received while waiting for a cluster");
    return w.stopped ? E_CANCELED : E_OK;
}
