#include "cluster/state/ks_state.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/text/hex.h"
#include "storage/record_branch.h"

void ks_state_init(struct ks_state *state, const uint64_t map_seed[2])
{
    *state = (struct ks_state){.cluster.next_group_id = 1,
                               .level = 1,
                               .change_number = 1,
                               .build = &level_own,
                               .map_seed = {map_seed[0], map_seed[1]}};
    map_init(&state->psks, PSK_MAX, map_seed);
    map_init(&state->branches, BRANCH_MAX, map_seed);
    map_init(&state->barred, BARRED_FIRST, map_seed);
    map_init(&state->bars.tallies, BARRED_MAX, map_seed);
}

static void free_values(struct map *map)
{
    void *value;
    for (size_t at = 0; (value = map_next(map, &at)) != NULL;)
        free(value);
    map_close(map);
}

void ks_state_free_history(struct ks_state *state)
{
    struct ks_policy *policy = &state->policy;
    while (policy->parts != NULL) {
        struct ks_part *part = policy->parts;
        policy->parts = part->next;
        free(part);
    }
    policy->part_bytes = 0;
    while (policy->file_count > 0)
        free(policy->files[--policy->file_count]);
    while (state->operation_count > 0)
        free(state->operations[--state->operation_count]);
    while (state->path_check_count > 0)
        free(state->path_checks[--state->path_check_count]);
    free(policy->revisions);
    policy->revisions = NULL;
    policy->revision_count = 0;
    policy->revision_bytes = 0;
}

void ks_state_close(struct ks_state *state)
{
    struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(state, i)) != NULL; i++)
        ks_group_free(group);
    free_values(&state->psks);
    free_values(&state->branches);
    free_values(&state->barred);
    free_values(&state->bars.tallies);
    free(state->bars.buckets);
    free(state->report_times.rows);
    for (size_t i = 0; i < state->anchor_count; i++)
        free(state->anchors[i]);
    ks_state_free_history(state);
    *state = (struct ks_state){0};
}

size_t ks_state_member_limit(const struct ks_state *state)
{
    return state->level >= LARGE_GROUP_LEVEL ? GROUP_MEMBER_MAX : GROUP_MEMBER_FIRST;
}

void ks_state_set_level(struct ks_state *state, uint32_t level)
{
    state->level = level;
    state->psks.max = state->level >= LARGE_GROUP_LEVEL ? PSK_ROW_MAX : PSK_MAX;
    state->barred.max = state->level >= REMOVALS_LEVEL ? BARRED_MAX : BARRED_FIRST;
    struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(state, i)) != NULL; i++)
        group->members.max = ks_state_member_limit(state);
}

uint64_t ks_state_calendar_ms(const struct ks_state *state, uint64_t cluster_ms)
{
    return cluster_ms + state->cluster.calendar_offset_ms;
}

uint64_t ks_state_report_clock_ms(const struct ks_state *state, uint64_t cluster_ms)
{
    return ks_state_calendar_ms(state, cluster_ms) + state->cluster.setback_ms;
}

const struct ks_group *ks_state_group(const struct ks_state *state, uint32_t group_id)
{
    for (size_t i = 0; i < state->group_count; i++)
        if (state->groups[i]->record.id == group_id)
            return state->groups[i];
    return NULL;
}

struct ks_group *ks_state_mutable_group(struct ks_state *state, uint32_t group_id)
{
    return (struct ks_group *)ks_state_group(state, group_id);
}

struct ks_group *ks_state_removed_group(struct ks_state *state, uint32_t group_id)
{
    for (size_t i = 0; i < state->policy.removed_count; i++)
        if (state->policy.removed[i]->record.id == group_id)
            return state->policy.removed[i];
    return NULL;
}

struct ks_group *ks_state_nth_group(const struct ks_state *state, size_t n)
{
    if (n < state->group_count)
        return state->groups[n];
    n -= state->group_count;
    return n < state->policy.removed_count ? state->policy.removed[n] : NULL;
}

struct ks_group *ks_state_any_group(const struct ks_state *state, uint32_t group_id)
{
    struct ks_group *group;
    for (size_t i = 0; (group = ks_state_nth_group(state, i)) != NULL; i++)
        if (group->record.id == group_id)
            break;
    return group;
}

const struct ks_group *ks_state_group_by_name(const struct ks_state *state, const char *name)
{
    for (size_t i = 0; i < state->group_count; i++)
        if (strncmp(state->groups[i]->record.config.name, name, GROUP_NAME_MAX) == 0)
            return state->groups[i];
    return NULL;
}

const struct ks_group *ks_state_group_by_identity(const struct ks_state *state,
                                                  const struct identity *identity)
{
    for (size_t i = 0; i < state->group_count; i++)
        if (identity_equal(&state->groups[i]->record.config.identity, identity))
            return state->groups[i];
    return NULL;
}

const struct ks_group *ks_state_requested_group(const struct ks_state *state, const struct identity *identity)
{
    const struct ks_group *group = ks_state_group_by_identity(state, identity);
    for (size_t i = 0; i < state->group_count && group == NULL; i++)
        if (identity_alike(&state->groups[i]->record.config.identity, identity))
            group = state->groups[i];
    return group;
}

uint32_t ks_state_largest_group_size(const struct ks_state *state)
{
    size_t largest = 0;
    for (size_t i = 0; i < state->group_count; i++)
        largest = MAX(largest, state->groups[i]->members.count);
    return (uint32_t)largest;
}

const struct node_record *ks_state_node(const struct ks_state *state, const uint8_t id[NODE_ID_LEN])
{
    for (size_t i = 0; i < state->node_count; i++)
        if (memcmp(state->nodes[i].id, id, NODE_ID_LEN) == 0)
            return &state->nodes[i];
    return NULL;
}

const struct node_record *ks_state_node_by_raft(const struct ks_state *state, uint64_t raft_id)
{
    for (size_t i = 0; i < state->node_count; i++)
        if (node_raft_id(state->nodes[i].id) == raft_id)
            return &state->nodes[i];
    return NULL;
}

const char *ks_state_node_text(const struct ks_state *state, const uint8_t id[NODE_ID_LEN],
                               const struct addr *address, char out[KS_NODE_TEXT_MAX])
{
    bool is_shared = false;
    for (const struct node_record *node = state->nodes; node < state->nodes + state->node_count; node++)
        is_shared |= memcmp(node->id, id, NODE_ID_LEN) != 0 &&
                     (addr_equal(&node->address, address) || addr_equal(&node->cluster.addr, address));
    addr_format(address, out);
    if (is_shared)
        hex_text(stpcpy(out + strlen(out), "/"), id, KS_NODE_ID_SHOWN_LEN);
    return out;
}

struct bytes ks_state_wrap_context(const struct ks_state *state, uint32_t group_id, enum wrap_object object,
                                   struct bytes name, uint8_t out[WRAP_CONTEXT_MAX])
{
    struct writer w = writer_over(out, WRAP_CONTEXT_MAX);
    write_bytes(&w, BYTES_OF(state->cluster.cluster_id));
    write_u32(&w, group_id);
    write_u8(&w, (uint8_t)object);
    write_bytes(&w, bytes_slice(name, 0, WRAP_CONTEXT_MAX - w.len));
    return writer_bytes(&w);
}

struct bytes ks_state_numbered_context(const struct ks_state *state, uint32_t group_id,
                                       enum wrap_object object, uint32_t number,
                                       uint8_t out[WRAP_CONTEXT_MAX])
{
    uint8_t name[sizeof(number)];
    struct writer w = writer_over(name, sizeof(name));
    write_u32(&w, number);
    return ks_state_wrap_context(state, group_id, object, writer_bytes(&w), out);
}
