/* check_wake.c - wakes the agents for which a path check is waiting, until their reports are committed. */
#include <sys/param.h>

#include "cluster/paths/path_check.h"
#include "server/group/group_internal.h"
#include "server/group/member_wake.h"

enum { REPEAT_MS = 1000 };

static void wake_awaited(struct core *core, const struct path_check *check, uint64_t cluster_ms)
{
    const struct ks_group *group = ks_state_group(core_state(core), check->group_id);
    for (size_t side = 0; group != NULL && side < 2; side++) {
        for (size_t i = 0; i < check->ends[side].router_count; i++) {
            const struct check_router *router = &check->ends[side].routers[i];
            const struct ks_member *member = path_check_awaits(check, side, router, cluster_ms)
                                                 ? ks_group_member(group, &router->identity)
                                                 : NULL;
            if (member == NULL)
                continue;
            member_wake(core, group, member);
            core->manager->check_wake_ms = core->now_ms + REPEAT_MS;
        }
    }
}

void check_wake_tick(struct core *core, uint64_t *next_ms)
{
    const struct ks_state *state = core_state(core);
    if (core->now_ms >= core->manager->check_wake_ms && state->path_check_count != 0) {
        const uint64_t cluster_ms = core_cluster_now(core);
        for (size_t i = 0; i < state->path_check_count; i++)
            wake_awaited(core, state->path_checks[i], cluster_ms);
    }
    if (core->now_ms < core->manager->check_wake_ms)
        *next_ms = MIN(*next_ms, core->manager->check_wake_ms);
}
