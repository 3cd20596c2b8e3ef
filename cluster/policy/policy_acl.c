#include "cluster/policy/policy_acl.h"

#include <string.h>

#include "storage/record_part.h"

/* Finds a longest common subsequence, keeping one row of its table of lengths at a time. */
void policy_acl_align(const struct group_config *from, const struct group_config *to, int *positions)
{
    /* Bit j of row i is set if a shortest edit of from[i..] into to[j..] starts by removing from[i]. */
    uint8_t removes[POLICY_SELECTOR_MAX][(POLICY_SELECTOR_MAX + 7) / 8] = {0};
    unsigned lengths[POLICY_SELECTOR_MAX + 1] = {0};
    for (size_t i = from->selector_count; i-- > 0;) {
        unsigned diagonal = 0;
        for (size_t j = to->selector_count; j-- > 0;) {
            unsigned below = lengths[j];
            if (selector_equal(&from->selectors[i], &to->selectors[j]))
                lengths[j] = diagonal + 1;
            else if (below >= lengths[j + 1])
                removes[i][j / 8] |= (uint8_t)(1U << j % 8);
            else
                lengths[j] = lengths[j + 1];
            diagonal = below;
        }
    }
    for (size_t i = 0, j = 0; i < from->selector_count;) {
        if (j == to->selector_count || (removes[i][j / 8] & 1U << j % 8) != 0)
            positions[i++] = -1;
        else if (selector_equal(&from->selectors[i], &to->selectors[j]))
            positions[i++] = (int)j++;
        else
            j++;
    }
}

/* What a reversal does at one entry of the current ACL, or after its last entry. */
struct step {
    int restore_from, restore_to; /* These entries of the old ACL are inserted first. */
    bool drops_entry;
};

static bool are_consecutive(const int *positions, int first, int last)
{
    for (int i = first; i < last; i++)
        if (positions[i + 1] != positions[i] + 1 || (i >= 0 && positions[i] < 0))
            return false;
    return true;
}

/* Returns false if an added entry has gone, or if the neighbours of a removed entry have changed. */
static bool plan_reversal(const struct group_config *before, const struct group_config *after,
                          const struct group_config *current, struct step *steps)
{
    /* The positions of the entries of 'after' in the other two ACLs, with a sentinel at each end. */
    int before_slots[POLICY_SELECTOR_MAX + 2] = {-1}, current_slots[POLICY_SELECTOR_MAX + 2] = {-1};
    int *in_before = before_slots + 1, *in_current = current_slots + 1, count = (int)after->selector_count;
    policy_acl_align(after, before, in_before);
    policy_acl_align(after, current, in_current);
    in_before[count] = (int)before->selector_count;
    in_current[count] = (int)current->selector_count;
    for (int i = 0, last_kept = -1; i <= count; i++) {
        if (in_before[i] < 0) { /* The change added this entry. */
            if (in_current[i] < 0)
                return false;
            steps[in_current[i]].drops_entry = true;
            continue;
        }
        if (in_before[i] > in_before[last_kept] + 1) { /* The change removed entries before this one. */
            if (!are_consecutive(in_current, last_kept, i))
                return false;
            steps[in_current[i]].restore_from = in_before[last_kept] + 1;
            steps[in_current[i]].restore_to = in_before[i];
        }
        last_kept = i;
    }
    return true;
}

const char *policy_acl_reverse(const struct group_config *before, const struct group_config *after,
                               struct group_config *group)
{
    struct step steps[POLICY_SELECTOR_MAX + 1] = {0};
    struct selector entries[2 * POLICY_SELECTOR_MAX];
    size_t count = 0;
    bool has_permit = false;
    if (selectors_equal(before, after))
        return NULL;
    if (!plan_reversal(before, after, group, steps))
        return "a later revision changed the ACL at the same position";
    for (size_t i = 0; i <= group->selector_count; i++) {
        for (int j = steps[i].restore_from; j < steps[i].restore_to; j++)
            entries[count++] = before->selectors[j];
        if (i < group->selector_count && !steps[i].drops_entry)
            entries[count++] = group->selectors[i];
    }
    for (size_t i = 0; i < count; i++)
        has_permit |= !entries[i].deny;
    if (!has_permit && !selectors_equal(after, group))
        return "the ACL would have no permit entry";
    if (count > POLICY_SELECTOR_MAX)
        return "the ACL would have too many entries";
    memcpy(group->selectors, entries, count * sizeof(entries[0]));
    group->selector_count = count;
    return NULL;
}
