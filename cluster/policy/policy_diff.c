#include "cluster/policy/policy_diff.h"

#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "cluster/state/ks_anchor.h"

#include "cluster/policy/member_set.h"
#include "cluster/policy/policy_acl.h"
#include "storage/group_setting.h"
#include "storage/record_part.h"

static bool has_both_sides(const struct policy_edit *edit)
{
    return edit->before.any != NULL && edit->after.any != NULL;
}

bool policy_diff_is_heading(const struct policy_edit *edit)
{
    return edit->part == POLICY_GROUP && has_both_sides(edit);
}

union policy_item policy_diff_item(const struct policy_edit *edit)
{
    return edit->after.any != NULL ? edit->after : edit->before;
}

bool policy_diff_keeps_secret(const struct policy_edit *pair)
{
    return has_both_sides(pair) && memcmp(pair->before.psk->mac, pair->after.psk->mac, POLICY_MAC_LEN) == 0;
}

bool policy_diff_keeps_certificate(const struct policy_edit *pair)
{
    return has_both_sides(pair) && ks_anchor_same_certificates(pair->before.anchor, pair->after.anchor);
}

bool policy_diff_is_unchanged(const struct policy_edit *pair)
{
    union policy_item before = pair->before, after = pair->after;
    if (!has_both_sides(pair) || before.any == after.any)
        return before.any == after.any;
    if (pair->part == POLICY_GROUP)
        return group_config_equal(before.group, after.group);
    if (pair->part == POLICY_PSK)
        return policy_diff_keeps_secret(pair) && strcmp(before.psk->names, after.psk->names) == 0;
    if (pair->part == POLICY_ANCHOR)
        return policy_diff_keeps_certificate(pair) && bytes_equal(before.anchor->crl, after.anchor->crl);
    return signing_kind_equal(before.signing, after.signing);
}

/* ---- Pairing the items of two documents ---- */

static bool next_group_pair(struct policy_pairs *pairs, struct policy_edit *out)
{
    if (pairs->to_index < pairs->to->group_count) {
        out->after.group = &pairs->to->groups[pairs->to_index++];
        out->before = policy_find(pairs->from, POLICY_GROUP, out->after);
        return true;
    }
    while (pairs->from_index < pairs->from->group_count) {
        out->before.group = &pairs->from->groups[pairs->from_index++];
        if (policy_find(pairs->to, POLICY_GROUP, out->before).any == NULL)
            return true;
    }
    return false;
}

static bool next_sorted_pair(struct policy_pairs *pairs, struct policy_edit *out)
{
    out->before = policy_item_at(pairs->from, out->part, pairs->from_index);
    out->after = policy_item_at(pairs->to, out->part, pairs->to_index);
    int order = has_both_sides(out) ? policy_item_order(out->part, out->before, out->after) : 0;
    if (order > 0)
        out->before.any = NULL;
    if (order < 0)
        out->after.any = NULL;
    pairs->from_index += out->before.any != NULL;
    pairs->to_index += out->after.any != NULL;
    return policy_diff_item(out).any != NULL;
}

bool policy_diff_next_pair(struct policy_pairs *pairs, struct policy_edit *out)
{
    for (; pairs->section < POLICY_SECTION_COUNT; pairs->section++) {
        *out = (struct policy_edit){.part = pairs->section};
        if (out->part == POLICY_GROUP ? next_group_pair(pairs, out) : next_sorted_pair(pairs, out))
            return true;
        pairs->from_index = pairs->to_index = 0;
    }
    return false;
}

/* ---- Listing the edits ---- */

void policy_diff_append(struct policy_diff *diff, struct policy_edit edit)
{
    if (ARRAY_RESERVE(&diff->edits, &diff->capacity, diff->edit_count + 1) != E_OK) {
        diff->err = E_NO_MEMORY;
        return;
    }
    diff->edits[diff->edit_count++] = edit;
    diff->change_count += !policy_diff_is_heading(&edit);
}

static void append_detail(struct policy_diff *diff, const struct policy_edit *groups, enum policy_part part,
                          const void *before, const void *after)
{
    policy_diff_append(
        diff, (struct policy_edit){part, {before}, {after}, groups->before.group, groups->after.group});
}

static void compare_acls(struct policy_diff *diff, const struct policy_edit *groups)
{
    const struct group_config *from = groups->before.group, *to = groups->after.group;
    int positions[POLICY_SELECTOR_MAX], next = 0; /* indexes in 'to'; negative for a removed entry */
    if (from != NULL)
        policy_acl_align(from, to, positions);
    for (size_t i = 0; from != NULL && i < from->selector_count; i++) {
        while (next < positions[i])
            append_detail(diff, groups, POLICY_ACL_ENTRY, NULL, &to->selectors[next++]);
        if (positions[i] < 0)
            append_detail(diff, groups, POLICY_ACL_ENTRY, &from->selectors[i], NULL);
        else
            next++;
    }
    while (next < (int)to->selector_count)
        append_detail(diff, groups, POLICY_ACL_ENTRY, NULL, &to->selectors[next++]);
}

static void compare_members(struct policy_diff *diff, const struct policy_edit *groups)
{
    const struct group_config *from = groups->before.group, *to = groups->after.group;
    struct member_set other;
    if (from->rule_count == 0 && to->rule_count > 0)
        append_detail(diff, groups, POLICY_MEMBER_LIST, NULL, to->rules);
    if (from->rule_count > 0 && to->rule_count == 0)
        append_detail(diff, groups, POLICY_MEMBER_LIST, from->rules, NULL);
    member_set_init(&other, to);
    for (size_t i = 0; i < from->rule_count; i++)
        if (!member_set_has(&other, &from->rules[i]))
            append_detail(diff, groups, POLICY_MEMBER, &from->rules[i], NULL);
    member_set_init(&other, from);
    for (size_t i = 0; i < to->rule_count; i++)
        if (!member_set_has(&other, &to->rules[i]))
            append_detail(diff, groups, POLICY_MEMBER, NULL, &to->rules[i]);
}

void policy_diff_groups(struct policy_diff *diff, const struct group_config *from,
                        const struct group_config *to)
{
    const struct policy_edit groups = {.part = POLICY_GROUP, .before.group = from, .after.group = to};
    if (policy_diff_is_unchanged(&groups))
        return;
    policy_diff_append(diff, groups);
    for (size_t i = 0; has_both_sides(&groups) && i < group_setting_count; i++)
        if (!setting_equal(&group_settings[i], from, to))
            append_detail(diff, &groups, POLICY_SETTING, &group_settings[i], &group_settings[i]);
    if (to != NULL && (from == NULL || !selectors_equal(from, to)))
        compare_acls(diff, &groups);
    if (has_both_sides(&groups))
        compare_members(diff, &groups);
}

static void compare_psks(struct policy_diff *diff, struct policy_edit pair)
{
    const char *old_names = pair.before.psk != NULL ? pair.before.psk->names : "";
    if (!policy_diff_keeps_secret(&pair))
        policy_diff_append(diff, pair);
    pair.part = POLICY_PSK_NAMES;
    if (pair.after.psk != NULL && strcmp(old_names, pair.after.psk->names) != 0)
        policy_diff_append(diff, pair);
}

err_t policy_diff_init(struct policy_diff *out, const struct policy *from, const struct policy *to)
{
    const bool has_section[] = {to->has_groups, to->has_psks, to->has_anchors, to->has_signing};
    struct policy_pairs pairs = {.from = from, .to = to};
    *out = (struct policy_diff){.from = *from, .to = policy_complete(to, from)};
    /* Removals come first, because another group may take over the name. */
    for (size_t i = 0; i < from->group_count; i++)
        if (policy_find_group(&out->to, &from->groups[i].identity) == NULL)
            policy_diff_groups(out, &from->groups[i], NULL);
    for (struct policy_edit pair; policy_diff_next_pair(&pairs, &pair);) {
        if (!has_section[pair.part] || policy_diff_is_unchanged(&pair))
            continue;
        if (pair.part == POLICY_PSK)
            compare_psks(out, pair);
        else if (pair.part != POLICY_GROUP)
            policy_diff_append(out, pair);
        else if (pair.after.group != NULL)
            policy_diff_groups(out, pair.before.group, pair.after.group);
    }
    return out->err;
}

void policy_diff_close(struct policy_diff *diff)
{
    free(diff->edits);
    *diff = (struct policy_diff){0};
}
