/* ks_revision_rest.c - removed groups rest while a key of theirs lives: members go on sending on it, so a group that comes back must
 * go on where it stood. Nobody is told of a resting group: it is in a list and a table of its own. Its members and its finished rekeys
 * stay in their tables, under its id, which no other group gets. Below REMOVALS_LEVEL, a group with bars is kept
 * indefinitely; from that level on, bar_lineage.h preserves its bars. */
#include <stdlib.h>
#include <string.h>

#include "cluster/access/access.h"
#include "cluster/apply/ks_act.h"
#include "cluster/keys/member_index.h"
#include "cluster/keys/tek_limit.h"
#include "storage/record_copy.h"

uint64_t ks_group_last_key_ms(const struct group_record *r)
{
    uint64_t end_ms = r->has_kek ? kek_end_ms(&r->kek) : 0;
    for (size_t i = 0; i < r->tek_count; i++) {
        uint64_t tek_ms = tek_end_ms(&r->teks[i]) + (uint64_t)r->config.deactivation_s * 1000;
        end_ms = tek_ms > end_ms ? tek_ms : end_ms;
    }
    return end_ms;
}

void ks_put_rest(const struct ks_apply *a, const struct ks_group *group)
{
    struct row_key key = group_row_key(group->record.id);
    ks_put_group(a, group); /* for its rows in the other tables */
    ks_drop(a, TABLE_GROUP, &key);
    ks_put_removed_group(a, &group->record);
}

static bool is_over(const struct ks_apply *a, const struct ks_group *group)
{
    return ks_group_last_key_ms(&group->record) <= a->now_ms &&
           (a->state->level >= REMOVALS_LEVEL || bar_table_count(a->state, group->record.id) == 0);
}

static void drop_barred(struct ks_apply *a, uint32_t group_id)
{
    struct barred_record bar;
    for (size_t at = 0; a->state->level < REMOVALS_LEVEL && bar_table_next(a->state, group_id, &at, &bar);)
        bar_table_delete(a, group_id, &bar.identity);
}

/* Whoever has seen its pushes takes none of a lower number: a new group may get its identity. */
static void gone(struct ks_apply *a, struct ks_group *group)
{
    struct ks_policy *policy = &a->state->policy;
    if (group->record.seq > policy->seq_floor) {
        policy->seq_floor = group->record.seq;
        ks_put_revision_head(a);
    }
    drop_barred(a, group->record.id);
    ks_drop_group_rows(a, group);
    ks_group_free(group);
}

static struct ks_group *take(struct ks_apply *a, size_t at)
{
    struct ks_policy *policy = &a->state->policy;
    struct ks_group *group = policy->resting[at];
    struct row_key key = group_row_key(group->record.id);
    ks_drop(a, TABLE_REST, &key);
    policy->resting_count--;
    memmove(&policy->resting[at], &policy->resting[at + 1],
            (policy->resting_count - at) * sizeof(policy->resting[0]));
    policy->resting[policy->resting_count] = NULL;
    return group;
}

/* Some members have it, others have not: the group's next push makes them equal. */
static void cancel_push(struct ks_apply *a, struct ks_group *group)
{
    if (!group->pushing)
        return;
    struct row_key key = rekey_row_key(group->record.id, group->rekey.seq);
    free(group->push);
    group->push = NULL;
    group->push_len = 0;
    group->pushing = false;
    group->rekey.done_ms = a->now_ms;
    group->record.policy_version++;
    ks_drop(a, TABLE_PUSH, &key);
    ks_put_rekey(a, &group->rekey);
}

/* By id, as the rows are: a state that was loaded is in the order of one that was not. */
static void insert(struct ks_group **list, size_t *count, struct ks_group *group)
{
    size_t at = (*count)++;
    for (; at > 0 && list[at - 1]->record.id > group->record.id; at--)
        list[at] = list[at - 1];
    list[at] = group;
}

/* The one whose keys end first. */
static size_t shortest(const struct ks_policy *policy)
{
    size_t best = 0;
    for (size_t i = 1; i < policy->resting_count; i++)
        if (ks_group_last_key_ms(&policy->resting[i]->record) <
            ks_group_last_key_ms(&policy->resting[best]->record))
            best = i;
    return best;
}

void ks_group_rest(struct ks_apply *a, size_t at)
{
    struct ks_state *state = a->state;
    struct ks_policy *policy = &state->policy;
    struct ks_group *group = state->groups[at];
    state->group_count--;
    memmove(&state->groups[at], &state->groups[at + 1], (state->group_count - at) * sizeof(state->groups[0]));
    state->groups[state->group_count] = NULL;
    bar_lineage_leave(a, group);
    cancel_push(a, group);
    if (is_over(a, group)) {
        gone(a, group);
        return;
    }
    if (policy->resting_count == GROUP_MAX)
        gone(a, take(a, shortest(policy)));
    ks_put_rest(a, group);
    insert(policy->resting, &policy->resting_count, group);
}

/* All of its members hold keys that have ended: they register again. */
static void forget_members(struct ks_apply *a, struct ks_group *group)
{
    struct ks_member *member;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        struct row_key key = member_row_key(group->record.id, &member->record.identity);
        map_remove(&group->members, row_key_bytes(&key));
        member_index_remove(group, member);
        ks_member_left(a, group, member);
        ks_drop(a, TABLE_MEMBER, &key);
        ks_member_free(member);
    }
    holders_clear(a, group);
}

struct ks_group *ks_group_return(struct ks_apply *a, const struct identity *identity)
{
    struct ks_policy *policy = &a->state->policy;
    for (size_t i = 0; i < policy->resting_count; i++) {
        if (!identity_equal(&policy->resting[i]->record.config.identity, identity))
            continue;
        struct ks_group *group = take(a, i);
        insert(a->state->groups, &a->state->group_count, group); /* there is room: the act was checked */
        if (ks_group_last_key_ms(&group->record) <= a->now_ms)
            forget_members(a, group);
        bool missed_withdrawal = group->holders.unknown && group->holders.withdrawn_ms != 0;
        access_revoke(a, group, &(struct revoke_scope){.everyone = true, .is_renewal = !missed_withdrawal});
        ks_put_group(a, group);
        return group;
    }
    return NULL;
}

void ks_rest_tick(struct ks_apply *a)
{
    for (size_t i = 0; i < a->state->policy.resting_count;) {
        if (is_over(a, a->state->policy.resting[i]))
            gone(a, take(a, i));
        else
            i++;
    }
}

struct ks_group *ks_resting_at(struct ks_state *state, uint32_t group_id)
{
    for (size_t i = 0; i < state->policy.resting_count; i++)
        if (state->policy.resting[i]->record.id == group_id)
            return state->policy.resting[i];
    return NULL;
}

err_t ks_load_rest(struct ks_state *state, const struct group_record *record)
{
    struct ks_policy *policy = &state->policy;
    if (policy->resting_count == GROUP_MAX)
        return E_CORRUPT;
    struct ks_group *group = calloc(1, sizeof(*group));
    if (group == NULL)
        return E_NO_MEMORY;
    group_record_copy(&group->record, record);
    tek_limit_update(group);
    map_init(&group->members, ks_member_limit(state), state->map_seed);
    map_init(&group->former, HOLDER_MAX, state->map_seed);
    insert(policy->resting, &policy->resting_count, group);
    return E_OK;
}
