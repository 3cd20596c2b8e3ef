#include "server/rest/branch_members.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_branch.h"

static int compare_input(const void *identity, const void *input)
{
    return branch_order(identity, &((const struct branch_input *)input)->identity);
}

static bool admits_certificate(const struct branch_input *input, const char *group)
{
    for (size_t i = 0; input->credential == BRANCH_CERTIFICATE && i < json_array_size(input->groups); i++) {
        const char *name = json_string_value(json_array_get(input->groups, i));
        if (name != NULL && strcmp(name, group) == 0)
            return true;
    }
    return false;
}

/* Returns a new branch that takes the group away from the member, or NULL. If the member is already a branch, a
 * further one can only add groups. */
static const struct branch_input *find_confining(const struct ks_state *state,
                                                 const struct branch_input *inputs, size_t count,
                                                 const struct ks_group *group,
                                                 const struct member_record *member)
{
    const struct branch_input *found = NULL;
    struct branch_record branch;
    struct identity name;
    for (size_t at = 0; x509_names_next(&member_cert_path(member)->names, &at, &name);) {
        const struct branch_input *input = bsearch(&name, inputs, count, sizeof(*inputs), compare_input);
        if (ks_branch_find(state, &name, &branch) ||
            (input != NULL && admits_certificate(input, group->record.config.name)))
            return NULL;
        found = input != NULL ? input : found;
    }
    return found;
}

void branch_members_check(const struct ks_state *state, const struct branch_input *inputs, size_t count,
                          branch_disconnects_fn disconnects, void *context)
{
    for (size_t i = 0; i < state->group_count && count > 0; i++) {
        const struct ks_group *group = state->groups[i];
        const struct ks_member *member;
        for (size_t at = 0; group->certified > 0 && (member = map_next(&group->members, &at)) != NULL;) {
            const struct branch_input *input = find_confining(state, inputs, count, group, &member->record);
            if (input != NULL)
                disconnects(context, input, group, &member->record);
        }
    }
}
