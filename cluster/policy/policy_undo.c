#include "cluster/policy/policy_undo.h"

#include <string.h>

#include "cluster/policy/member_set.h"
#include "cluster/policy/policy_acl.h"
#include "cluster/policy/policy_verify.h"
#include "storage/group_setting.h"
#include "storage/record_part.h"

struct undo {
    struct policy *before, *after; /* the policy on each side of the revision that is undone */
    unsigned long long later;      /* the revision that is being checked for conflicts */
    char *why;
};

#define CHANGED_LATER(undo, format, ...)                                                                     \
    POLICY_ERROR(E_CONFIG, (undo)->why, "revision %llu also changed " format, (undo)->later, __VA_ARGS__)

/* Finds what the undone revision did to the item of another edit. Returns false if there is nothing to
 * reverse, as when only a CRL changed. */
static bool find_undone_edit(const struct undo *undo, const struct policy_edit *other,
                             struct policy_edit *out)
{
    *out = (struct policy_edit){.part = other->part,
                                .before = policy_find(undo->before, other->part, policy_diff_item(other)),
                                .after = policy_find(undo->after, other->part, policy_diff_item(other))};
    return !policy_diff_is_unchanged(out) &&
           !(out->part == POLICY_ANCHOR && policy_diff_keeps_certificate(out));
}

/* ---- Conflicts with later revisions ---- */

/* Whether 'diff' also changes the setting or the ACL entry that the edit changes. */
static bool also_changes(const struct policy_diff *diff, const struct policy_edit *edit)
{
    for (size_t i = 0; i < diff->edit_count; i++) {
        union policy_item a = policy_diff_item(&diff->edits[i]), b = policy_diff_item(edit);
        if (diff->edits[i].part == edit->part &&
            (edit->part == POLICY_SETTING ? a.setting == b.setting
                                          : selector_equal(a.acl_entry, b.acl_entry)))
            return true;
    }
    return false;
}

/* Whether both edits change a group's member list, and one of them adds or removes the whole list. */
static bool lists_conflict(const struct policy_edit *a, const struct policy_edit *b)
{
    if (member_lists_equal(a->before.group, a->after.group) ||
        member_lists_equal(b->before.group, b->after.group))
        return false;
    return a->before.group->rule_count == 0 || a->after.group->rule_count == 0 ||
           b->before.group->rule_count == 0 || b->after.group->rule_count == 0;
}

static err_t check_group(const struct undo *undo, const struct policy_edit *undone,
                         const struct policy_edit *later)
{
    char text[ID_TEXT_MAX];
    const char *name = policy_diff_item(later).group->name;
    if (!policy_diff_is_heading(undone) || later->before.group == NULL || later->after.group == NULL)
        return CHANGED_LATER(undo, "group %s", name); /* One of them added or removed the group. */
    struct policy_diff undone_details = {0}, later_details = {0};
    struct member_set before, after;
    policy_diff_groups(&undone_details, undone->before.group, undone->after.group);
    policy_diff_groups(&later_details, later->before.group, later->after.group);
    member_set_init(&before, undone->before.group);
    member_set_init(&after, undone->after.group);
    bool has_list_conflict = lists_conflict(undone, later);
    err_t err = undone_details.err != E_OK ? undone_details.err : later_details.err;
    for (size_t i = 0; i < later_details.edit_count && err == E_OK; i++) {
        const struct policy_edit *edit = &later_details.edits[i];
        union policy_item item = policy_diff_item(edit);
        if (edit->part == POLICY_SETTING && also_changes(&undone_details, edit))
            err = CHANGED_LATER(undo, "%s of group %s", item.setting->name, name);
        else if (edit->part == POLICY_ACL_ENTRY && also_changes(&undone_details, edit))
            err = CHANGED_LATER(undo, "the same ACL entry of group %s", name);
        else if (edit->part == POLICY_MEMBER && !has_list_conflict &&
                 member_set_has(&before, item.member) != member_set_has(&after, item.member))
            err =
                CHANGED_LATER(undo, "member %.100s of group %s", member_rule_format(item.member, text), name);
    }
    policy_diff_close(&undone_details);
    policy_diff_close(&later_details);
    return err == E_OK && has_list_conflict ? CHANGED_LATER(undo, "the member list of group %s", name) : err;
}

static err_t check_later_edit(const struct undo *undo, const struct policy_edit *later)
{
    char peer[PREFIX_TEXT_MAX];
    union policy_item item = policy_diff_item(later);
    struct policy_edit undone;
    if (!find_undone_edit(undo, later, &undone))
        return E_OK;
    if (later->part == POLICY_GROUP)
        return check_group(undo, &undone, later);
    if (later->part == POLICY_PSK)
        return CHANGED_LATER(undo, "the pre-shared key for %s", prefix_format(&item.psk->peer, peer));
    if (later->part == POLICY_ANCHOR)
        return CHANGED_LATER(undo, "trust anchor %s", item.anchor->name);
    return CHANGED_LATER(undo, "%s", "the signing key type");
}

static err_t check_later_revisions(struct undo *undo, const struct policy_history *history,
                                   struct store_txn *txn, uint64_t revision)
{
    struct policy_cursor cursor;
    err_t err = policy_history_begin(&cursor, history->current, history->newest);
    while (err == E_OK && cursor.revision > revision) {
        undo->later = cursor.revision;
        err = policy_history_step_back(&cursor, txn);
        const struct policy_edit *edits = cursor.reversed.edits;
        /* A conflict with an added group is reported in preference to others. */
        for (size_t i = 0; err == E_OK && i < cursor.reversed.edit_count; i++)
            if (edits[i].part == POLICY_GROUP && edits[i].before.group == NULL)
                err = check_later_edit(undo, &edits[i]);
        for (size_t i = 0; err == E_OK && i < cursor.reversed.edit_count; i++)
            err = check_later_edit(undo, &edits[i]);
    }
    policy_history_close(&cursor);
    return err;
}

/* ---- Reversing the edits ---- */

static err_t reverse_members(const struct undo *undo, const struct group_config *from,
                             const struct group_config *to, struct group_config *group)
{
    if (member_lists_equal(to, group)) { /* The list has not changed since, so its order is restored too. */
        memcpy(group->rules, from->rules, from->rule_count * sizeof(group->rules[0]));
        group->rule_count = from->rule_count;
        return E_OK;
    }
    size_t kept = 0;
    struct member_set before, after;
    member_set_init(&before, from);
    member_set_init(&after, to);
    for (size_t i = 0; i < group->rule_count; i++)
        if (member_set_has(&before, &group->rules[i]) || !member_set_has(&after, &group->rules[i]))
            group->rules[kept++] = group->rules[i];
    group->rule_count = kept;
    for (size_t i = 0; i < from->rule_count; i++) {
        if (member_set_has(&after, &from->rules[i]))
            continue;
        if (group->rule_count == GROUP_RULE_MAX)
            return POLICY_ERROR(E_CONFIG, undo->why, "group %s would have more than %d member entries",
                                group->name, GROUP_RULE_MAX);
        group->rules[group->rule_count++] = from->rules[i];
    }
    if (group->rule_count == 0)
        return POLICY_ERROR(E_CONFIG, undo->why,
                            "the member list of group %s would become empty and admit every peer",
                            group->name);
    return E_OK;
}

static err_t reverse_group(const struct undo *undo, const struct policy_edit *edit,
                           struct group_config *group)
{
    char reason[SETTING_ERROR_MAX];
    const struct group_config *from = edit->before.group, *to = edit->after.group;
    for (size_t i = 0; i < group_setting_count; i++)
        if (!setting_equal(&group_settings[i], from, to))
            setting_copy(&group_settings[i], group, from);
    const char *conflict = policy_acl_reverse(from, to, group);
    if (conflict != NULL)
        return POLICY_ERROR(E_CONFIG, undo->why, "group %s: %s", group->name, conflict);
    err_t err = member_lists_equal(from, to) ? E_OK : reverse_members(undo, from, to, group);
    if (err == E_OK && !group_check(group, SIGN_NONE, reason))
        return POLICY_ERROR(E_CONFIG, undo->why, "group %s would become invalid: %.160s", group->name,
                            reason);
    return err;
}

/* Each item that the revision changed returns to its old version, except that a modified group keeps its
 * later changes. All other items stay as they are. */
static err_t reverse(const struct undo *undo, const struct policy *current, struct policy **out)
{
    struct policy_pairs pairs = {.from = undo->before, .to = current};
    struct policy *result = *out = policy_new_for(undo->before, current);
    err_t err = result != NULL ? E_OK : E_NO_MEMORY;
    for (struct policy_edit pair, undone; err == E_OK && policy_diff_next_pair(&pairs, &pair);) {
        if (!find_undone_edit(undo, &pair, &undone)) {
            policy_add(result, pair.part, pair.after);
        } else if (!policy_diff_is_heading(&undone)) {
            policy_add(result, pair.part, undone.before);
        } else if (pair.after.group != NULL) {
            policy_add(result, POLICY_GROUP, pair.after);
            err = reverse_group(undo, &undone, &result->groups[result->group_count - 1]);
        }
    }
    if (err == E_OK && policy_verify_document(result, undo->why) != E_OK)
        err = E_CONFIG;
    return policy_finish(out, err);
}

err_t policy_undo_revision(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                           struct policy **out, char why[POLICY_TEXT_MAX])
{
    struct undo undo = {.why = why};
    *out = NULL;
    why[0] = '\0';
    err_t err = policy_history_at(history, txn, revision - 1, &undo.before);
    if (err == E_OK)
        err = policy_history_at(history, txn, revision, &undo.after);
    if (err == E_OK)
        err = check_later_revisions(&undo, history, txn, revision);
    if (err == E_OK)
        err = reverse(&undo, history->current, out);
    policy_free(undo.before);
    policy_free(undo.after);
    return err;
}
