/* policy_compare_acl.c - the difference between two ACLs, entry by entry. The first matching entry decides,
 * so order matters and the difference is that of two sequences. */
#include <stdio.h>

#include "base/text/ip_protocol.h"
#include "cluster/policy/policy_internal.h"

enum { SIDE_TEXT_MAX = PREFIX_TEXT_MAX + sizeof(" port 65535") };

static const char *side_format(const struct prefix *prefix, uint16_t port, char out[SIDE_TEXT_MAX])
{
    char text[PREFIX_TEXT_MAX];
    if (port == 0)
        return prefix_format(prefix, out);
    snprintf(out, SIDE_TEXT_MAX, "%s port %u", prefix_format(prefix, text), port);
    return out;
}

static void add_entry(struct policy_text *changes, char sign, const struct group_config *group, size_t index)
{
    const struct selector *s = &group->selectors[index];
    char protocol[IP_PROTOCOL_TEXT_MAX], src[SIDE_TEXT_MAX], dst[SIDE_TEXT_MAX];
    policy_change_add(changes, POLICY_ENTRIES, sign, group->name, "group %s: ACL entry %zu %s: %s %s %s %s",
                      group->name, index + 1, sign == '+' ? "added" : "removed", s->deny ? "deny" : "permit",
                      ip_protocol_format(s->protocol, protocol), side_format(&s->src, s->src_port, src),
                      side_format(&s->dst, s->dst_port, dst));
}

/* Bit j of row i is set if a shortest edit of from[i..] into to[j..] starts by removing from[i]. */
struct edit_table {
    uint8_t removes[POLICY_SELECTOR_MAX][(POLICY_SELECTOR_MAX + 7) / 8];
};

/* The longest common subsequence, keeping one row of lengths at a time. */
static void plan_edits(struct edit_table *out, const struct group_config *from, const struct group_config *to)
{
    unsigned common[POLICY_SELECTOR_MAX + 1] = {0};
    for (size_t i = from->selector_count; i-- > 0;) {
        unsigned diagonal = 0;
        for (size_t j = to->selector_count; j-- > 0;) {
            unsigned below = common[j];
            if (selector_equal(&from->selectors[i], &to->selectors[j]))
                common[j] = diagonal + 1;
            else if (below >= common[j + 1])
                out->removes[i][j / 8] |= (uint8_t)(1U << j % 8);
            else
                common[j] = common[j + 1];
            diagonal = below;
        }
    }
}

void policy_acl_align(const struct group_config *from, const struct group_config *to, int *positions)
{
    struct edit_table table = {0};
    plan_edits(&table, from, to);
    for (size_t i = 0, j = 0; i < from->selector_count;) {
        if (j == to->selector_count || (table.removes[i][j / 8] & 1U << j % 8) != 0)
            positions[i++] = -1;
        else if (selector_equal(&from->selectors[i], &to->selectors[j]))
            positions[i++] = (int)j++;
        else
            j++;
    }
}

void policy_compare_acl(struct policy_text *changes, const struct group_config *from,
                        const struct group_config *to)
{
    struct edit_table table = {0};
    size_t j = 0;
    if (from != NULL)
        plan_edits(&table, from, to);
    for (size_t i = 0; from != NULL && i < from->selector_count;) {
        if (j == to->selector_count || (table.removes[i][j / 8] & 1U << j % 8) != 0) {
            add_entry(changes, '-', from, i++);
        } else if (selector_equal(&from->selectors[i], &to->selectors[j])) {
            i++;
            j++;
        } else {
            add_entry(changes, '+', to, j++);
        }
    }
    while (j < to->selector_count)
        add_entry(changes, '+', to, j++);
}
