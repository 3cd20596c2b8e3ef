/* cluster_loop_uv.c - implements cluster_loop.h with libuv. */
#include <stdatomic.h>
#include <stdlib.h>
#include <uv.h>

#include "cluster/node/cluster_loop.h"

enum { HANDLE_COUNT = 4 }; /* timer, prepare, check and job_done */

struct worker {
    struct cluster_loop *owner;
    bool running;
    uv_thread_t thread;
    uv_sem_t wake;
    cluster_loop_fn work; /* The thread clears this, and exits if it is woken without work. */
    cluster_loop_fn done; /* NULL while the worker is idle; only the loop uses it */
    atomic_bool finished; /* hands the results of the work to the loop */
};

struct cluster_loop {
    uv_loop_t *loop;
    struct cluster *cluster;
    cluster_loop_fn on_iteration, on_timer;
    uv_timer_t timer;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_async_t job_done;
    struct worker workers[DISK_WORKER_COUNT];
    int open_handles;
    void (*closed)(void *context);
    void *closed_context;
};

static void on_timeout(uv_timer_t *timer)
{
    struct cluster_loop *l = timer->data;
    l->on_timer(l->cluster);
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct cluster_loop *l = prepare->data;
    l->on_iteration(l->cluster);
}

static void on_check(uv_check_t *check)
{
    struct cluster_loop *l = check->data;
    l->on_iteration(l->cluster);
}

static void on_job_done(uv_async_t *async)
{
    struct cluster_loop *l = async->data;
    for (struct worker *w = l->workers; w < l->workers + DISK_WORKER_COUNT; w++) {
        if (atomic_exchange(&w->finished, false)) {
            cluster_loop_fn done = w->done;
            w->done = NULL;
            done(l->cluster);
        }
    }
}

static void worker_run(void *context)
{
    struct worker *w = context;
    for (;;) {
        uv_sem_wait(&w->wake);
        if (w->work == NULL)
            return;
        w->work(w->owner->cluster);
        w->work = NULL;
        atomic_store(&w->finished, true);
        uv_async_send(&w->owner->job_done);
    }
}

static bool worker_start(struct worker *w, struct cluster_loop *owner)
{
    w->owner = owner;
    if (uv_sem_init(&w->wake, 0) != 0)
        return false;
    w->running = uv_thread_create(&w->thread, worker_run, w) == 0;
    if (!w->running)
        uv_sem_destroy(&w->wake);
    return w->running;
}

static void worker_stop(struct worker *w)
{
    if (!w->running)
        return;
    uv_sem_post(&w->wake);
    uv_thread_join(&w->thread);
    uv_sem_destroy(&w->wake);
}

err_t cluster_loop_open(struct cluster_loop **out, struct uv_loop_s *loop, struct cluster *c,
                        cluster_loop_fn on_iteration, cluster_loop_fn on_timer)
{
    *out = malloc(sizeof(**out));
    if (*out == NULL)
        return E_NO_MEMORY;
    **out = (struct cluster_loop){loop, c, .on_iteration = on_iteration, .on_timer = on_timer};
    return E_OK;
}

err_t cluster_loop_start(struct cluster_loop *l)
{
    if (uv_async_init(l->loop, &l->job_done, on_job_done) != 0)
        return E_IO;
    uv_timer_init(l->loop, &l->timer);
    uv_prepare_init(l->loop, &l->prepare);
    uv_check_init(l->loop, &l->check);
    l->timer.data = l->prepare.data = l->check.data = l->job_done.data = l;
    l->open_handles = HANDLE_COUNT;
    uv_prepare_start(&l->prepare, on_prepare);
    uv_check_start(&l->check, on_check);
    for (int worker = 0; worker < DISK_WORKER_COUNT; worker++)
        if (!worker_start(&l->workers[worker], l))
            return E_NO_MEMORY; /* cluster_loop_close releases the handles. */
    return E_OK;
}

void cluster_loop_arm(struct cluster_loop *l, uint64_t delay_ms)
{
    uv_update_time(l->loop); /* libuv caches the time, and earlier callbacks may have been slow. */
    uv_timer_start(&l->timer, on_timeout, delay_ms, 0);
}

void cluster_loop_run(struct cluster_loop *l, enum cluster_worker worker, cluster_loop_fn work,
                      cluster_loop_fn done)
{
    l->workers[worker].work = work;
    l->workers[worker].done = done;
    uv_sem_post(&l->workers[worker].wake);
}

bool cluster_loop_is_busy(const struct cluster_loop *l, enum cluster_worker worker)
{
    return l->workers[worker].done != NULL;
}

static void free_loop(struct cluster_loop *l)
{
    if (l->closed != NULL)
        l->closed(l->closed_context);
    free(l);
}

static void on_closed(uv_handle_t *handle)
{
    struct cluster_loop *l = handle->data;
    if (--l->open_handles == 0)
        free_loop(l);
}

void cluster_loop_close(struct cluster_loop *l, void (*closed)(void *context), void *context)
{
    l->closed = closed;
    l->closed_context = context;
    for (int worker = 0; worker < DISK_WORKER_COUNT; worker++)
        worker_stop(&l->workers[worker]);
    if (l->open_handles == 0) {
        free_loop(l); /* The loop was never started. */
        return;
    }
    uv_close((uv_handle_t *)&l->timer, on_closed);
    uv_close((uv_handle_t *)&l->prepare, on_closed);
    uv_close((uv_handle_t *)&l->check, on_closed);
    uv_close((uv_handle_t *)&l->job_done, on_closed);
}
