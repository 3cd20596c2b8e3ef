/* delivery_status.c - reports the progress of a rekey to operators. */
#include <stdlib.h>
#include <string.h>

#include "server/group/delivery.h"
#include "server/group/group_internal.h"

struct look {
    const uint8_t *id;
    uint8_t id_type, id_len;
    char is;
};

/* Matches the order of the member list. */
static int by_identity(const void *left, const void *right)
{
    const struct look *a = left, *b = right;
    if (a->id_type != b->id_type)
        return a->id_type < b->id_type ? -1 : 1;
    int order = memcmp(a->id, b->id, a->id_len < b->id_len ? a->id_len : b->id_len);
    return order != 0 ? order : (int)a->id_len - (int)b->id_len;
}

static char state_of(const struct delivery *run, size_t i)
{
    const struct delivery_target *target = &run->targets[i];
    if (target->acked || target->closed)
        return PUSH_LOOK_ANSWERED;
    if (run->round > 0 || target->copies > 1)
        return PUSH_LOOK_SILENT;
    return run->group.addr.family == 0 && target->copies == 0 && !target->in_band ? PUSH_LOOK_WAITS
                                                                                  : PUSH_LOOK_SENT;
}

static const struct delivery *run_of(const struct core *core, const struct ks_group *group)
{
    const struct group_task *task = group_task_find(core, group->record.id);
    return task != NULL ? task->push : NULL;
}

bool core_push_silent(const struct core *core, const char *name, uint32_t *silent, uint32_t *all)
{
    const struct ks_group *group = ks_state_group_by_name(core_state(core), name);
    const struct delivery *run = group != NULL ? run_of(core, group) : NULL;
    if (run == NULL || (!run->wants_ack && run->in_band == 0))
        return false;
    *all = (uint32_t)run->count;
    uint32_t acked = run->acked + run->in_band_acked;
    *silent = *all - (acked < *all ? acked : *all);
    return true;
}

err_t core_push_look(const struct core *core, const char *name, char **out, size_t *count, uint32_t *seq)
{
    const struct ks_group *group = ks_state_group_by_name(core_state(core), name);
    *out = NULL;
    *count = *seq = 0;
    if (group == NULL)
        return E_UNKNOWN_GROUP;
    const struct delivery *run = run_of(core, group);
    if (run == NULL || run->count == 0)
        return E_OK;
    struct look *looks = malloc(run->count * sizeof(*looks));
    char *text = malloc(run->count);
    if (looks == NULL || text == NULL) {
        free(looks);
        free(text);
        return E_NO_MEMORY;
    }
    for (size_t i = 0; i < run->count; i++) {
        const struct delivery_target *target = &run->targets[i];
        looks[i] = (struct look){run->ids + target->id_at, target->id_type, target->id_len, state_of(run, i)};
    }
    qsort(looks, run->count, sizeof(*looks), by_identity);
    for (size_t i = 0; i < run->count; i++)
        text[i] = looks[i].is;
    free(looks);
    *out = text;
    *count = run->count;
    *seq = run->seq;
    return E_OK;
}
