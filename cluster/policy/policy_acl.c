/* policy_undo_acl.c - reverses one edit of an ACL that was edited again later. The first matching entry decides,
 * so an entry is restored only where its position is unambiguous. */
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "storage/record_part.h"

/* The entries that an edit adds, removes or moves. */
struct touched {
    const struct selector *entries[2 * POLICY_SELECTOR_MAX];
    size_t count;
};

static void find_touched(const struct group_config *from, const struct group_config *to, struct touched *out)
{
    int positions[POLICY_SELECTOR_MAX];
    bool kept[POLICY_SELECTOR_MAX] = {false};
    policy_acl_align(from, to, positions);
    out->count = 0;
    for (size_t i = 0; i < from->selector_count; i++) {
        if (positions[i] < 0)
            out->entries[out->count++] = &from->selectors[i];
        else
            kept[positions[i]] = true;
    }
    for (size_t i = 0; i < to->selector_count; i++)
        if (!kept[i])
            out->entries[out->count++] = &to->selectors[i];
}

bool policy_acl_edits_overlap(const struct group_config *from, const struct group_config *to,
                              const struct group_config *other_from, const struct group_config *other_to)
{
    struct touched first, second;
    if (selectors_equal(from, to) || selectors_equal(other_from, other_to))
        return false;
    find_touched(from, to, &first);
    find_touched(other_from, other_to, &second);
    for (size_t i = 0; i < first.count; i++)
        for (size_t j = 0; j < second.count; j++)
            if (selector_equal(first.entries[i], second.entries[j]))
                return true;
    return false;
}

/* What happens at one position of the current ACL; the position after the last entry is included. */
struct step {
    int restore_from, restore_to; /* These entries of the old ACL are inserted first. */
    bool drop;
};

/* Whether the entries first to last are still consecutive. */
static bool is_intact(const int *positions, int first, int last)
{
    for (int i = first; i < last; i++)
        if (positions[i + 1] != positions[i] + 1 || (i >= 0 && positions[i] < 0))
            return false;
    return true;
}

static bool plan_reversal(const struct group_config *before, const struct group_config *after,
                          const struct group_config *now, struct step *steps)
{
    /* Both map the entries of 'after', with a sentinel at each end. */
    int old_slots[POLICY_SELECTOR_MAX + 2] = {-1}, now_slots[POLICY_SELECTOR_MAX + 2] = {-1};
    int *in_old = old_slots + 1, *in_now = now_slots + 1, count = (int)after->selector_count, previous = -1;
    policy_acl_align(after, before, in_old);
    policy_acl_align(after, now, in_now);
    in_old[count] = (int)before->selector_count;
    in_now[count] = (int)now->selector_count;
    for (int i = 0; i <= count; i++) {
        if (in_old[i] < 0 && in_now[i] < 0)
            return false;
        if (in_old[i] < 0) {
            steps[in_now[i]].drop = true;
            continue;
        }
        if (in_old[i] > in_old[previous] + 1) {
            if (!is_intact(in_now, previous, i))
                return false;
            steps[in_now[i]].restore_from = in_old[previous] + 1;
            steps[in_now[i]].restore_to = in_old[i];
        }
        previous = i;
    }
    return true;
}

const char *policy_acl_reverse(const struct group_config *before, const struct group_config *after,
                               struct group_config *group)
{
    struct step steps[POLICY_SELECTOR_MAX + 1] = {0};
    struct selector entries[2 * POLICY_SELECTOR_MAX];
    size_t count = 0;
    bool permits = false;
    if (selectors_equal(before, after))
        return NULL;
    if (!plan_reversal(before, after, group, steps))
        return "a later revision changed the ACL at the same position";
    for (size_t i = 0; i <= group->selector_count; i++) {
        for (int j = steps[i].restore_from; j < steps[i].restore_to; j++)
            entries[count++] = before->selectors[j];
        if (i < group->selector_count && !steps[i].drop)
            entries[count++] = group->selectors[i];
    }
    for (size_t i = 0; i < count; i++)
        permits |= !entries[i].deny;
    if (!permits && !selectors_equal(after, group))
        return "the ACL would have no permit entry";
    if (count > POLICY_SELECTOR_MAX)
        return "the ACL would have too many entries";
    memcpy(group->selectors, entries, count * sizeof(entries[0]));
    group->selector_count = count;
    return NULL;
}
