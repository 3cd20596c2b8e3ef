#include "gm-agent/daemon/ike_job.h"

#include <stdlib.h>

struct task {
    uv_work_t work;
    void (*on_done)(void *context, const struct agent_event *event);
    void *context;
    struct mm_job job;
    uint64_t id;
};

static void run(uv_work_t *work)
{
    struct task *task = work->data;
    mm_job_run(&task->job);
}

static void finish(uv_work_t *work, int status)
{
    struct task *task = work->data;
    if (status != 0)
        task->job.err = E_CANCELED;
    task->on_done(task->context,
                  &(struct agent_event){.kind = AGENT_EVENT_JOB_DONE, .job = &task->job, .job_id = task->id});
    secret_wipe(&task->job, sizeof(task->job));
    free(task);
}

void ike_job_start(uv_loop_t *uv, struct agent_effects *effects,
                   void (*on_done)(void *context, const struct agent_event *event), void *context)
{
    struct task *task = calloc(1, sizeof(*task));
    if (task == NULL) {
        mm_job_close(&effects->job);
        return;
    }
    task->work.data = task;
    task->on_done = on_done;
    task->context = context;
    task->job = effects->job;
    task->id = effects->job_id;
    secret_wipe(&effects->job, sizeof(effects->job));
    uv_queue_work(uv, &task->work, run, finish); /* It fails only without a callback. */
}
