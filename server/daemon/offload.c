/* offload.c - parses configuration on a pool thread, because a large CRL would stall the event loop.
 * One task runs at a time, which leaves the other threads to key exchanges and bounds memory use. */
#include <stdlib.h>

#include "server/daemon/server_parts.h"

enum {
    OFFLOAD_MAX = 24, /* tasks that run or wait */
    OFFLOAD_BUSY = 8, /* A dry run ends with two tasks. The other places are for changes and reloads. */
};

struct offload {
    uv_work_t request;
    struct offload *next;
    struct server *server;
    core_task_fn work, done;
    void *argument;
};

static void on_work(uv_work_t *request)
{
    struct offload *task = request->data;
    if (task->work != NULL)
        task->work(task->argument);
}

static void on_done(uv_work_t *request, int status)
{
    struct offload *task = request->data;
    (void)status; /* Tasks are never cancelled. */
    task->server->offloads = task->next;
    if (task->next != NULL)
        uv_queue_work(request->loop, &task->next->request, on_work, on_done);
    task->done(task->argument);
    if (task->server->dispatcher.held_count > 0 && !server_offload_is_busy(task->server))
        task->server->dispatcher.resume_due = true;
    free(task);
}

bool server_offload_is_busy(const struct server *server)
{
    size_t count = 0;
    for (const struct offload *task = server->offloads; task != NULL; task = task->next)
        count++;
    return count >= OFFLOAD_BUSY;
}

err_t server_offload(void *context, core_task_fn work, core_task_fn done, void *argument)
{
    struct server *server = context;
    struct offload **end = &server->offloads;
    for (size_t count = 1; *end != NULL; end = &(*end)->next)
        if (++count > OFFLOAD_MAX)
            return E_FULL;
    struct offload *task = malloc(sizeof(*task));
    if (task == NULL)
        return E_NO_MEMORY;
    *task = (struct offload){
        .request.data = task, .server = server, .work = work, .done = done, .argument = argument};
    *end = task;
    if (server->offloads == task)
        uv_queue_work(&server->loop, &task->request, on_work, on_done);
    return E_OK;
}
