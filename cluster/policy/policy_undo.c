/* policy_undo.c - applies the inverse of one revision to the current policy. The later revisions are checked one
 * by one, because comparing values would miss a key that was added again and then revoked. */
#include "cluster/policy/policy_undo.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "cluster/policy/policy_propose.h"
#include "storage/record_copy.h"
#include "storage/record_part.h"

#define CONFLICT(...) (snprintf(u->why, POLICY_TEXT_MAX, __VA_ARGS__), E_CONFIG)
#define CHANGED_LATER(format, ...)                                                                           \
    CONFLICT("revision %llu also changed " format, (unsigned long long)later, __VA_ARGS__)

struct undo {
    struct policy *before, *after; /* the revision that is undone */
    const struct policy *now;
    char *why;
};

/* One revision's change to a group. A side on which the group does not exist is NULL. */
struct edit {
    const struct group_config *from, *to;
};

static struct edit edit_of(const struct undo *u, const struct identity *identity)
{
    return (struct edit){policy_find_group(u->before, identity), policy_find_group(u->after, identity)};
}

static bool changes_group(struct edit e)
{
    return e.from != NULL && e.to != NULL ? !group_config_equal(e.from, e.to) : e.from != e.to;
}

static bool changes_psk(const struct undo *u, const struct prefix *peer)
{
    const struct policy_psk *from = policy_find_psk(u->before, peer), *to = policy_find_psk(u->after, peer);
    return from != NULL && to != NULL ? !policy_psk_equal(from, to) : from != to;
}

static bool changes_anchor(const struct undo *u, const char *name)
{
    const struct anchor_record *from = policy_anchor_of(u->before, name),
                               *to = policy_anchor_of(u->after, name);
    return from != NULL && to != NULL ? !bytes_equal(from->cert, to->cert) : from != to;
}

/* ---- conflicts with later revisions ---- */

static bool same_rules(struct edit e)
{
    bool same = e.from->rule_count == e.to->rule_count;
    for (size_t i = 0; same && i < e.from->rule_count; i++)
        same = member_rule_equal(&e.from->rules[i], &e.to->rules[i]);
    return same;
}

static bool adds_or_removes_list(struct edit e)
{
    return (e.from->rule_count == 0) != (e.to->rule_count == 0);
}

/* An entry that only 'has' lists and that the edit also adds or removes, or NULL. */
static const struct member_rule *find_shared_rule(const struct group_config *has,
                                                  const struct group_config *lacks, struct edit e)
{
    struct member_set lacking, from, to;
    member_set_init(&lacking, lacks);
    member_set_init(&from, e.from);
    member_set_init(&to, e.to);
    for (const struct member_rule *rule = has->rules; rule < has->rules + has->rule_count; rule++)
        if (!member_set_has(&lacking, rule) && member_set_has(&from, rule) != member_set_has(&to, rule))
            return rule;
    return NULL;
}

static err_t check_members(const struct undo *u, struct edit undone, struct edit other, uint64_t later)
{
    char text[ID_TEXT_MAX];
    if (same_rules(undone) || same_rules(other))
        return E_OK;
    if (adds_or_removes_list(undone) || adds_or_removes_list(other))
        return CHANGED_LATER("the member list of group %s", other.to->name);
    const struct member_rule *rule = find_shared_rule(other.from, other.to, undone);
    if (rule == NULL)
        rule = find_shared_rule(other.to, other.from, undone);
    if (rule == NULL)
        return E_OK;
    return CHANGED_LATER("member %.100s of group %s", member_rule_format(rule, text), other.to->name);
}

static err_t check_group(const struct undo *u, struct edit other, uint64_t later)
{
    const struct group_config *group = other.to != NULL ? other.to : other.from;
    struct edit undone = edit_of(u, &group->identity);
    if (!changes_group(undone))
        return E_OK;
    if (undone.from == NULL || undone.to == NULL || other.from == NULL || other.to == NULL)
        return CHANGED_LATER("group %s", group->name);
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++)
        if (!setting_equal(s, undone.from, undone.to) && !setting_equal(s, other.from, other.to))
            return CHANGED_LATER("%s of group %s", s->name, group->name);
    if (policy_acl_edits_overlap(undone.from, undone.to, other.from, other.to))
        return CHANGED_LATER("the same ACL entry of group %s", group->name);
    return check_members(u, undone, other, later);
}

static err_t check_created_group(const struct undo *u, const char *name, const struct policy *groups,
                                 uint64_t later)
{
    for (size_t i = 0; i < groups->group_count; i++)
        if (strcmp(groups->groups[i].name, name) == 0)
            return check_group(u, (struct edit){NULL, &groups->groups[i]}, later);
    return E_OK;
}

static err_t check_later(void *context, uint64_t later, const struct command *back,
                         const struct policy *groups)
{
    const struct undo *u = context;
    char text[PREFIX_TEXT_MAX];
    switch (back->type) {
    case CMD_GROUP_DELETE:
        return check_created_group(u, back->u.group_delete.name, groups, later);
    case CMD_GROUP_SET: {
        const struct group_config *from = back->u.group_set.config;
        return check_group(u, (struct edit){from, policy_find_group(groups, &from->identity)}, later);
    }
    case CMD_PSK_SET:
    case CMD_PSK_DELETE: {
        const struct prefix *peer =
            back->type == CMD_PSK_SET ? &back->u.psk_set.psk.peer : &back->u.psk_delete.peer;
        return changes_psk(u, peer) ? CHANGED_LATER("the pre-shared key for %s", prefix_format(peer, text))
                                    : E_OK;
    }
    case CMD_ANCHOR_SET:
    case CMD_ANCHOR_DELETE: {
        const char *name =
            back->type == CMD_ANCHOR_SET ? back->u.anchor_set.anchor.name : back->u.anchor_delete.name;
        return changes_anchor(u, name) ? CHANGED_LATER("trust anchor %s", name) : E_OK;
    }
    case CMD_SIGNING_KIND:
        return signing_kind_equal(&u->before->signing, &u->after->signing)
                   ? E_OK
                   : CHANGED_LATER("%s", "the signing key type");
    default:
        return E_CORRUPT;
    }
}

/* ---- the inverse ---- */

static err_t reverse_members(const struct undo *u, struct edit e, struct group_config *group)
{
    if (same_rules(e))
        return E_OK;
    if (same_rules((struct edit){e.to, group})) {
        memcpy(group->rules, e.from->rules, e.from->rule_count * sizeof(group->rules[0]));
        group->rule_count = e.from->rule_count;
        return E_OK;
    }
    size_t kept = 0, listed = group->rule_count;
    struct member_set from, to;
    member_set_init(&from, e.from);
    member_set_init(&to, e.to);
    for (size_t i = 0; i < listed; i++)
        if (member_set_has(&from, &group->rules[i]) || !member_set_has(&to, &group->rules[i]))
            group->rules[kept++] = group->rules[i];
    group->rule_count = kept;
    for (size_t i = 0; i < e.from->rule_count; i++) {
        if (member_set_has(&to, &e.from->rules[i]))
            continue;
        if (group->rule_count == GROUP_RULE_MAX)
            return CONFLICT("group %s would have more than %d member entries", group->name, GROUP_RULE_MAX);
        group->rules[group->rule_count++] = e.from->rules[i];
    }
    if (group->rule_count == 0)
        return CONFLICT("the member list of group %s would become empty and admit every peer", group->name);
    return E_OK;
}

static err_t reverse_group(const struct undo *u, struct edit e, struct group_config *group)
{
    char invalid[SETTING_ERROR_MAX];
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++)
        if (!setting_equal(s, e.from, e.to))
            setting_copy(s, group, e.from);
    const char *conflict = policy_acl_reverse(e.from, e.to, group);
    if (conflict != NULL)
        return CONFLICT("group %s: %s", group->name, conflict);
    err_t err = reverse_members(u, e, group);
    if (err == E_OK && !group_check(group, SIGN_NONE, invalid))
        return CONFLICT("group %s would become invalid: %s", group->name, invalid);
    return err;
}

static err_t reverse_groups(const struct undo *u, struct policy *out)
{
    err_t err = E_OK;
    for (size_t i = 0; i < u->now->group_count && err == E_OK; i++) {
        struct edit e = edit_of(u, &u->now->groups[i].identity);
        if (e.from == NULL && e.to != NULL)
            continue;
        struct group_config *group = &out->groups[out->group_count++];
        group_config_copy(group, &u->now->groups[i]);
        if (e.from != NULL && e.to != NULL && changes_group(e))
            err = reverse_group(u, e, group);
    }
    for (size_t i = 0; i < u->before->group_count; i++)
        if (policy_find_group(u->after, &u->before->groups[i].identity) == NULL)
            group_config_copy(&out->groups[out->group_count++], &u->before->groups[i]);
    return err;
}

static void reverse_credentials(const struct undo *u, struct policy *out)
{
    uint8_t *der = out->der;
    for (size_t i = 0; i < u->now->psk_count; i++)
        if (!changes_psk(u, &u->now->psks[i].peer))
            out->psks[out->psk_count++] = u->now->psks[i];
    for (size_t i = 0; i < u->before->psk_count; i++)
        if (changes_psk(u, &u->before->psks[i].peer))
            out->psks[out->psk_count++] = u->before->psks[i];
    for (size_t i = 0; i < u->now->anchor_count; i++)
        if (!changes_anchor(u, u->now->anchors[i].name))
            policy_add_anchor(out, &u->now->anchors[i], &der);
    for (size_t i = 0; i < u->before->anchor_count; i++)
        if (changes_anchor(u, u->before->anchors[i].name))
            policy_add_anchor(out, &u->before->anchors[i], &der);
    policy_sort(out);
}

static err_t reverse(const struct undo *u, struct policy **out)
{
    const struct policy *before = u->before, *now = u->now;
    err_t err =
        policy_room(out, now->group_count + before->group_count, now->psk_count + before->psk_count,
                    now->anchor_count + before->anchor_count, policy_der_len(now) + policy_der_len(before));
    if (err != E_OK)
        return err;
    struct policy *policy = *out;
    policy->has_groups = policy->has_psks = policy->has_anchors = policy->has_signing = true;
    policy->signing =
        signing_kind_equal(&before->signing, &u->after->signing) ? now->signing : before->signing;
    reverse_credentials(u, policy);
    err = reverse_groups(u, policy);
    return err == E_OK && policy_verify_document(policy, u->why) != E_OK ? E_CONFIG : err;
}

err_t policy_undo_revision(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                           struct policy **out, char why[POLICY_TEXT_MAX])
{
    struct undo u = {.now = history->now, .why = why};
    struct policy *walked = NULL;
    *out = NULL;
    why[0] = '\0';
    err_t err = policy_history_at(history, txn, revision - 1, &u.before);
    if (err == E_OK)
        err = policy_history_at(history, txn, revision, &u.after);
    if (err == E_OK)
        err = policy_walk_back(history, txn, revision, check_later, &u, &walked);
    if (err == E_OK)
        err = reverse(&u, out);
    if (err != E_OK) {
        policy_free(*out);
        *out = NULL;
    }
    policy_free(walked);
    policy_free(u.before);
    policy_free(u.after);
    return err;
}
