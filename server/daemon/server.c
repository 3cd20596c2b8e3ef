#include "server/daemon/server.h"

#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/health/problem_log.h"
#include "base/heap.h"
#include "base/sandbox.h"
#include "base/service_manager.h"
#include "server/daemon/event_numbers.h"
#include "server/daemon/server_parts.h"
#include "server/daemon/signals.h"

enum { TICK_MS = 1000, HEAP_RELEASE_MS = 10000 };

/* ---- each loop iteration ---- */

static void on_wake(uv_timer_t *timer)
{
    (void)timer; /* on_prepare does the work. */
}

/* Runs the core's timers, and then sends everything that this iteration has queued in one batch. */
static void end_iteration(struct server *server)
{
    uint64_t now_ms = clock_mono_ms(&clock_system);
    if (core_wake_ms(server->core) <= now_ms) {
        core_tick(server->core);
        if (server->health.ready != readiness_of(server_conditions(server)).ready)
            server_health_update(server);
    }
    if (server->dispatcher.resume_due)
        server_dispatch_resume(server);
    server_command_poll(server);
    server_command_poll_reload(server);
    server_dispatch_flush(server);
    server_ike_flush(server);
    uint64_t wake_ms = server->dispatcher.resume_due ? now_ms : core_wake_ms(server->core);
    uv_update_time(&server->loop);
    uv_timer_start(&server->wake, on_wake, wake_ms > now_ms ? wake_ms - now_ms : 0, 0);
}

/* Runs before the loop polls for I/O. */
static void on_prepare(uv_prepare_t *prepare)
{
    struct server *server = prepare->data;
    struct timespec cpu = {0};
    if (server_is_running(server)) {
        end_iteration(server);
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
        loop_meter_turn(&server->meter, uv_hrtime() - uv_metrics_idle_time(&server->loop),
                        (uint64_t)cpu.tv_sec * 1000000000 + (uint64_t)cpu.tv_nsec);
    } else {
        server_command_poll_reload(server);
    }
    if (server->ready_due)
        uv_timer_start(&server->wake, on_wake, 0, 0);
}

/* Runs after the poll, so READY=1 proves that the loop works inside the sandbox. */
static void on_check(uv_check_t *check)
{
    struct server *server = check->data;
    server_ike_flush(server);
    if (server->ready_due)
        service_notify_ready();
    server->ready_due = false;
}

/* ---- each second ---- */

static void release_heap(void *server)
{
    (void)server;
    heap_release();
}

static void on_heap_released(void *argument)
{
    struct server *server = argument;
    server->heap_due_ms = clock_mono_ms(&clock_system) + HEAP_RELEASE_MS;
}

static void tick_running(struct server *server)
{
    server_role_check(server);
    if (server_is_stopping(server))
        return;
    if (server->udp != NULL) {
        core_lost(server->core, udp_lost(server->udp) - server->lost);
        server->lost = udp_lost(server->udp);
    }
    server->address_lost = server->udp != NULL && server_address_is_missing(&server->config->listen.addr);
    server_disk_space_tick(server);
    server_timer_status_tick(server);
    if (clock_mono_ms(&clock_system) >= server->heap_due_ms &&
        server_offload(server, release_heap, on_heap_released, server) == E_OK)
        server->heap_due_ms = UINT64_MAX;
    server_health_update(server);
    server_peers_update(server);
    server_health_watch_tick(server);
    server_dispatch_resume(server);
    server_web_look(server);
    server_audit_tick(server);
    event_numbers_keep(server->config->data_dir, &server->events_until);
}

static void on_tick(uv_timer_t *timer)
{
    struct server *server = timer->data;
    if (server->watchdog) /* This is often enough for a WatchdogSec of two seconds or more. */
        service_notify_alive();
    server_name_refresh(server);
    if (server_is_running(server))
        tick_running(server);
    else
        server_advance(server, ON_TICK);
}

void server_tick_now(struct server *server)
{
    uv_timer_start(&server->tick, on_tick, 0, TICK_MS);
}

/* ---- signals ---- */

static void on_signal(uv_poll_t *poll, int status, int events)
{
    struct server *server = poll->data;
    (void)status;
    (void)events;
    int number = signals_next(server->signal_fd);
    if (number == SIGHUP)
        server_reload(server);
    else if (number != 0 && !server_is_running(server))
        server_stop(server, "signal received while waiting for a cluster");
    else if (number != 0)
        server_stop(server, number == SIGTERM ? "SIGTERM" : "SIGINT");
}

void server_signals_hold(struct server *server, bool hold)
{
    if (hold)
        uv_poll_stop(&server->signals);
    else
        uv_poll_start(&server->signals, UV_READABLE, on_signal);
}

/* ---- opening ---- */

static void on_job(void *context, struct job *job)
{
    core_job_done(((struct server *)context)->core, job);
}

static err_t open_loop(struct server *server)
{
    crypto_pool_threads();
    sandbox_prepare();
    server->signal_fd = signals_open();
    server->loop_open = uv_loop_init(&server->loop) == 0;
    if (!server->loop_open)
        return E_IO;
    uv_loop_configure(&server->loop, UV_METRICS_IDLE_TIME);
    uv_timer_init(&server->loop, &server->wake);
    uv_timer_init(&server->loop, &server->tick);
    uv_prepare_init(&server->loop, &server->prepare);
    uv_check_init(&server->loop, &server->check);
    server->tick.data = server->prepare.data = server->check.data = server;
    if (server->signal_fd < 0 || uv_poll_init(&server->loop, &server->signals, server->signal_fd) != 0)
        return E_IO;
    server->signals.data = server;
    return E_OK;
}

static err_t open_inside_loop(struct server *server)
{
    bool bind_later =
        server_may_be_witness(server) || server_address_is_missing(server_first_address(server));
    err_t err = bind_later ? E_OK : server_ike_bind(server);
    if (err == E_OK)
        err = server_api_bind(server);
    if (err != E_OK)
        return err;
    server_reload_link_socket(server);
    err = sandbox_enter(bind_later ? SANDBOX_JOINER : SANDBOX_SERVER);
    if (err != E_OK) /* A kernel without seccomp is no reason to refuse service. */
        event(SANDBOX_OPEN, "ksd", err_text(err));
    err = crypto_pool_open(&server->pool, &server->loop, on_job, server);
    return err == E_OK ? server_core_open(server) : err;
}

err_t server_open(struct server **out, const struct server_options *options)
{
    *out = NULL;
    struct server *server = calloc(1, sizeof(*server));
    if (server == NULL)
        return E_NO_MEMORY;
    server->options = *options;
    server->config = options->config;
    secret_copy(&server->bootstrap_secret, &server->config->bootstrap_secret);
    server->watchdog = service_watchdog_us() > 0;
    server->started_wall_ms = clock_wall_ms(&clock_system);
    pthread_mutex_init(&server->health_lock, NULL);
    err_t err = open_loop(server);
    if (err == E_OK)
        err = open_inside_loop(server);
    if (err == E_OK)
        *out = server;
    else
        server_free(server);
    return err;
}

err_t server_run(struct server *server)
{
    server_signals_hold(server, false);
    uv_prepare_start(&server->prepare, on_prepare);
    uv_check_start(&server->check, on_check);
    server_tick_now(server);
    uv_run(&server->loop, UV_RUN_DEFAULT);
    return server->result;
}

/* ---- closing ---- */

/* The loop ends once the handles have closed and the cluster has finished its writes. */
void server_shut_down(struct server *server)
{
    server_name_close(server);
    server_join_close(server);
    server_bootstrap_close(server);
    fencing_close(&server->fencing);
    if (server->cluster != NULL)
        gikev2_stop(server->core);
    server_ike_flush(server);
    server_ike_unwatch(server);
    server_api_close(server);
    if (server->pool != NULL)
        crypto_pool_stop(server->pool);
    uv_close((uv_handle_t *)&server->wake, NULL);
    uv_close((uv_handle_t *)&server->tick, NULL);
    uv_close((uv_handle_t *)&server->prepare, NULL);
    uv_close((uv_handle_t *)&server->check, NULL);
    if (server->signals.data != NULL)
        uv_close((uv_handle_t *)&server->signals, NULL);
    if (server->cluster != NULL)
        cluster_stop(server->cluster, NULL, NULL);
}

void server_free(struct server *server)
{
    if (server == NULL)
        return;
    if (server->loop_open) {
        server_advance(server, ON_STOP);
        uv_run(&server->loop, UV_RUN_DEFAULT);
    }
    server_audit_close(server);
    problem_log_finish(server->watch.log);
    problem_log_free(server->watch.log);
    cluster_free(server->cluster);
    secret_close(&server->bootstrap_secret);
    core_free(server->core);
    crypto_pool_free(server->pool);
    udp_free(server->udp);
    udp_free(server->nat_udp);
    event_numbers_close(server->config->data_dir, server->events_until);
    if (server->loop_open)
        uv_loop_close(&server->loop);
    if (server->signal_fd >= 0)
        close(server->signal_fd);
    config_free(server->config);
    path_map_release(server->paths);
    pthread_mutex_destroy(&server->health_lock);
    free(server);
}

void server_end_threads(void)
{
    uv_library_shutdown();
}
