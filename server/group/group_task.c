/* group_task.c - finds the working state that a server keeps for each group. */
#include "server/group/group_internal.h"

struct group_task *group_task_find(const struct core *core, uint32_t group_id)
{
    for (size_t i = 0; i < GROUP_TASK_MAX; i++)
        if (core->manager->tasks[i].group_id == group_id)
            return &core->manager->tasks[i];
    return NULL;
}

struct group_task *group_task_get(struct core *core, uint32_t group_id)
{
    struct group_task *task = group_task_find(core, group_id);
    if (task == NULL)
        task = group_task_find(core, 0);
    if (task != NULL)
        task->group_id = group_id;
    return task;
}
