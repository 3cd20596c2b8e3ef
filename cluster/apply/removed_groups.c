#include "cluster/apply/removed_groups.h"

#include <string.h>

#include "cluster/access/bar_table.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/group_change.h"
#include "cluster/state/ks_revision.h"

static bool has_expired(const struct ks_apply *a, const struct ks_group *group)
{
    return ks_group_keys_end_ms(&group->record) <= a->now_ms &&
           (a->state->level >= REMOVALS_LEVEL || bar_table_count(a->state, group->record.id) == 0);
}

/* Raises seq_floor: a new group may get this identity, and members reject sequence numbers they have seen. */
static void discard(struct ks_apply *a, struct ks_group *group)
{
    struct ks_policy *policy = &a->state->policy;
    if (group->record.seq > policy->seq_floor) {
        policy->seq_floor = group->record.seq;
        ks_revision_write_head(a);
    }
    struct barred_record bar;
    if (a->state->level < REMOVALS_LEVEL)
        for (size_t at = 0; bar_table_next(a->state, group->record.id, &at, &bar);)
            bar_table_delete(a, bar.group_id, &bar.identity);
    group_change_discard(a, group);
}

static struct ks_group *detach(struct ks_apply *a, size_t at)
{
    struct ks_policy *policy = &a->state->policy;
    struct ks_group *group = policy->removed[at];
    ks_write_delete(a, TABLE_REMOVED_GROUP, group_row_key(group->record.id));
    KS_ARRAY_REMOVE(policy->removed, policy->removed_count, at);
    return group;
}

/* Abandons a rekey that is being sent. A new policy version makes another one due if the group resumes. */
static void cancel_push(struct ks_apply *a, struct ks_group *group)
{
    if (!group->pushing)
        return;
    ks_group_free_push(group);
    group->rekey.done_ms = a->now_ms;
    group->record.policy_version++;
    ks_write_delete(a, TABLE_PUSH, rekey_row_key(group->record.id, group->rekey.seq));
    ks_write_rekey(a, &group->rekey);
}

static void insert_by_id(struct ks_group **list, size_t *count, struct ks_group *group)
{
    size_t at = (*count)++;
    for (; at > 0 && list[at - 1]->record.id > group->record.id; at--)
        list[at] = list[at - 1];
    list[at] = group;
}

static size_t first_to_expire(const struct ks_policy *policy)
{
    size_t first = 0;
    for (size_t i = 1; i < policy->removed_count; i++)
        if (ks_group_keys_end_ms(&policy->removed[i]->record) <
            ks_group_keys_end_ms(&policy->removed[first]->record))
            first = i;
    return first;
}

void removed_groups_add(struct ks_apply *a, uint32_t group_id)
{
    struct ks_policy *policy = &a->state->policy;
    struct ks_group *group = group_change_detach(a, group_id);
    cancel_push(a, group);
    if (has_expired(a, group)) {
        discard(a, group);
        return;
    }
    if (policy->removed_count == GROUP_MAX)
        discard(a, detach(a, first_to_expire(policy)));
    insert_by_id(policy->removed, &policy->removed_count, group);
    ks_write_delete(a, TABLE_GROUP, group_row_key(group_id));
    ks_write_group(a, group);
}

struct ks_group *removed_groups_resume(struct ks_apply *a, const struct identity *identity)
{
    struct ks_policy *policy = &a->state->policy;
    for (size_t i = 0; i < policy->removed_count; i++) {
        if (!identity_equal(&policy->removed[i]->record.config.identity, identity))
            continue;
        struct ks_group *group = detach(a, i);
        insert_by_id(a->state->groups, &a->state->group_count, group);
        if (ks_group_keys_end_ms(&group->record) <= a->now_ms)
            group_change_clear_members(a, group); /* Their keys have expired, so they register again. */
        bool missed_withdrawal = group->holders.unknown && group->holders.withdrawn_ms != 0;
        revoke_report(a, group,
                      &(struct revoke_scope){.everyone = true, .no_withdrawal = !missed_withdrawal});
        ks_write_group(a, group);
        return group;
    }
    return NULL;
}

void removed_groups_expire(struct ks_apply *a)
{
    for (size_t i = 0; i < a->state->policy.removed_count;) {
        if (has_expired(a, a->state->policy.removed[i]))
            discard(a, detach(a, i));
        else
            i++;
    }
}
