/* cluster_loop_uv.c - implements cluster_loop.h with libuv. */
#include <stdbool.h>
#include <stdlib.h>
#include <uv.h>

#include "cluster/node/cluster_loop.h"

enum { HANDLE_COUNT = 4 }; /* timer, prepare, check and job_done */

/* The thread takes job and returns it as finished. It exits when woken without a job. */
struct worker {
    struct cluster_loop *owner;
    bool running;
    uv_thread_t thread;
    uv_sem_t wake;
    struct cluster_job *job, *finished;
};

struct cluster_loop {
    uv_loop_t *loop;
    struct cluster_loop_callbacks callbacks;
    uv_timer_t timer;
    uv_prepare_t prepare;
    uv_check_t check;
    uv_async_t job_done;
    struct worker workers[DISK_WORKER_COUNT];
    uv_mutex_t lock; /* guards job and finished */
    int open_handles;
    void (*closed)(void *context);
    void *closed_context;
};

static void on_timer(uv_timer_t *timer)
{
    struct cluster_loop *l = timer->data;
    l->callbacks.timer(l->callbacks.context);
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct cluster_loop *l = prepare->data;
    l->callbacks.iteration(l->callbacks.context);
}

static void on_check(uv_check_t *check)
{
    struct cluster_loop *l = check->data;
    l->callbacks.iteration(l->callbacks.context);
}

/* Stores the job in a slot that two threads share, and returns the slot's previous content. */
static struct cluster_job *exchange(struct cluster_loop *l, struct cluster_job **slot,
                                    struct cluster_job *job)
{
    uv_mutex_lock(&l->lock);
    struct cluster_job *before = *slot;
    *slot = job;
    uv_mutex_unlock(&l->lock);
    return before;
}

static void on_job_done(uv_async_t *async)
{
    struct cluster_loop *l = async->data;
    for (int worker = 0; worker < DISK_WORKER_COUNT; worker++) {
        struct cluster_job *job = exchange(l, &l->workers[worker].finished, NULL);
        if (job != NULL)
            job->done(job->context);
    }
}

static void worker_run(void *context)
{
    struct worker *w = context;
    for (;;) {
        uv_sem_wait(&w->wake);
        struct cluster_job *job = exchange(w->owner, &w->job, NULL);
        if (job == NULL)
            return;
        job->work(job->context);
        exchange(w->owner, &w->finished, job);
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
    w->running = false;
}

err_t cluster_loop_open(struct cluster_loop **out, struct uv_loop_s *loop,
                        const struct cluster_loop_callbacks *callbacks)
{
    *out = NULL;
    struct cluster_loop *l = calloc(1, sizeof(*l));
    if (l == NULL)
        return E_NO_MEMORY;
    l->loop = loop;
    l->callbacks = *callbacks;
    if (uv_mutex_init(&l->lock) != 0) {
        free(l);
        return E_NO_MEMORY;
    }
    *out = l;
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
    uv_timer_start(&l->timer, on_timer, delay_ms, 0);
}

void cluster_loop_run(struct cluster_loop *l, enum cluster_worker worker, struct cluster_job *job)
{
    exchange(l, &l->workers[worker].job, job);
    uv_sem_post(&l->workers[worker].wake);
}

static void free_loop(struct cluster_loop *l)
{
    void (*closed)(void *context) = l->closed;
    void *context = l->closed_context;
    uv_mutex_destroy(&l->lock);
    free(l);
    if (closed != NULL)
        closed(context);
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
    uv_handle_t *handles[HANDLE_COUNT] = {(uv_handle_t *)&l->timer, (uv_handle_t *)&l->prepare,
                                          (uv_handle_t *)&l->check, (uv_handle_t *)&l->job_done};
    for (int i = 0; i < HANDLE_COUNT; i++)
        uv_close(handles[i], on_closed);
}
