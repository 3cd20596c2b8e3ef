/* health_watch.c - evaluates health periodically on a worker thread, for the problem log. */
#include "api/inventory/problem_watch.h"
#include "server/daemon/server_parts.h"

enum { TICK_JITTER_MS = 100 };

static void evaluate(void *argument)
{
    struct health_watch *watch = argument;
    watch->interval_ms = problem_watch_run(watch->log, &watch->options);
}

static void on_evaluated(void *argument)
{
    struct health_watch *watch = argument;
    watch->running = false;
}

const struct api_options *server_health_options(void *context)
{
    struct server *server = context;
    server->watch.options.store =
        cluster_store(server->cluster); /* The API may have opened before the cluster. */
    return &server->watch.options;
}

void server_health_watch_tick(struct server *server)
{
    struct health_watch *watch = &server->watch;
    const uint64_t now_ms = clock_mono_ms(&clock_system);
    if (watch->running || now_ms + TICK_JITTER_MS < watch->started_ms + watch->interval_ms)
        return;
    if (watch->log == NULL)
        watch->log = problem_log_open();
    server_health_options(server);
    watch->started_ms = now_ms;
    watch->running = watch->log != NULL && server_offload(server, evaluate, on_evaluated, watch) == E_OK;
}
