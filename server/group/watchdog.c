/* watchdog.c - detects stalled rekeying. The server then reports itself unhealthy, and the Raft leader
 * selects another primary (cluster/services/coop).
 *
 * The pool is stalled if no job finishes for WORKER_STUCK_MS. A group is stalled if generating, sending or
 * completing a rekey makes no progress for GROUP_STUCK_MS. Waiting for acknowledgements does not count.
 *
 * Progress clears the fault. A server that lost the primary role cannot show progress, so its fault clears
 * after ENGINE_REST_MS. That also limits how fast the role rotates if all servers are stalled. */
#include "server/group/group_internal.h"

const char engine_fault_worker[] = "worker threads are not responding";

static bool worker_stuck(const struct core *core)
{
    uint64_t limit_ms = core->manager->signing.generating ? SIGN_KEY_STUCK_MS : WORKER_STUCK_MS;
    return core->jobs > 0 && core->now_ms >= core->job_progress_ms + limit_ms;
}

static struct rekey_step step_of(const struct ks_group *group, const struct group_task *task)
{
    const struct delivery *run = task->push;
    struct rekey_step step = {.generation = group->record.generation, .seq = group->record.seq};
    if (!group->pushing) {
        if (task->due || task->busy)
            step.fault = "a due rekey has not been generated";
        return step;
    }
    if (run == NULL || run->seq != group->rekey.seq) {
        step.fault = "a committed rekey has not been sent";
        return step;
    }
    step.round = run->round;
    step.cursor = run->cursor;
    if (run->phase == PUSH_SENDING)
        step.fault = "a committed rekey has not been sent";
    else if (run->phase == PUSH_OVER)
        step.fault = "rekey completion has not been committed";
    return step;
}

static bool same_step(const struct rekey_step *a, const struct rekey_step *b)
{
    return a->fault == b->fault && a->generation == b->generation && a->seq == b->seq &&
           a->round == b->round && a->cursor == b->cursor;
}

static const char *group_stuck(struct core *core, const struct ks_group *group)
{
    struct group_task *task = group_task_find(core, group->record.id);
    if (task == NULL)
        return NULL;
    struct rekey_step step = step_of(group, task);
    if (step.fault == NULL || !same_step(&step, &task->step)) {
        task->step = step;
        task->step_ms = core->now_ms;
    }
    return core->now_ms >= task->step_ms + GROUP_STUCK_MS ? step.fault : NULL;
}

/* Returns the fault of the first stalled group, and that group in *at. */
static const char *find_fault(struct core *core, bool primary, const struct ks_group **at)
{
    const struct ks_state *state = core_state(core);
    const char *fault = NULL;
    for (size_t i = 0; i < state->group_count && primary; i++) {
        const char *stuck = group_stuck(core, state->groups[i]);
        if (stuck == NULL || fault != NULL)
            continue; /* Every group's timer must be updated. */
        fault = stuck;
        *at = state->groups[i];
    }
    return fault;
}

static void log_stall(struct core *core, const struct ks_group *group, const char *fault)
{
    const struct group_task *task = group != NULL ? group_task_find(core, group->record.id) : NULL;
    err_t failed = task != NULL ? task->failed : E_OK;
    event(ENGINE_STUCK, group != NULL ? group->record.config.name : "any", fault,
          failed != E_OK ? err_text(failed) : "no error");
}

void watchdog_tick(struct core *core)
{
    struct watchdog *watch = &core->manager->watchdog;
    const struct ks_group *group = NULL;
    bool primary = core->ready && core_is_primary(core);
    for (size_t i = 0; i < GROUP_TASK_MAX; i++) {
        struct group_task *task = &core->manager->tasks[i];
        if (!primary || (task->group_id != 0 && ks_state_group(core_state(core), task->group_id) == NULL))
            task->step_ms =
                core->now_ms; /* A new primary gets the full time, and so does a restored group. */
    }
    const char *fault = find_fault(core, primary, &group);
    if (worker_stuck(core)) {
        fault = engine_fault_worker;
        group = NULL;
    }
    if (fault != NULL) {
        watch->rest_ms = core->now_ms + ENGINE_REST_MS;
        if (watch->fault == NULL) {
            watch->since_ms = core->now_ms;
            core_count(core, METRIC_ENGINE_STUCK);
        }
        if (watch->fault != fault)
            log_stall(core, group, fault);
        watch->fault = fault;
    } else if (watch->fault != NULL &&
               (primary || watch->fault == engine_fault_worker || core->now_ms >= watch->rest_ms)) {
        watch->fault = NULL;
        event(ENGINE_RECOVERED, (unsigned long long)(core->now_ms - watch->since_ms) / 1000);
    }
}

const char *core_engine_fault(const struct core *core)
{
    return core->manager->watchdog.fault;
}
