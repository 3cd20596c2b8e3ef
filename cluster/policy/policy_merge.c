/* policy_merge.c - in each pair of items here, 'before' is the local version and 'after' the cluster's. */
#include "cluster/policy/policy_merge.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/policy/member_set.h"
#include "cluster/policy/policy_fingerprint.h"
#include "storage/group_setting.h"

enum { ENCODED_MEMBER_MAX = 3 + ID_DATA_MAX };

struct merge {
    struct bytes base;
    struct fingerprint_scratch *scratch;
    struct policy *result;
    struct policy_text *conflicts;
};

enum choice { USE_CLUSTER, USE_LOCAL, CONFLICT };

/* The side that changed the item wins. If both did, they must agree. */
static enum choice choose(const struct merge *merge, struct policy_edit pair)
{
    uint64_t local = policy_fingerprint_hash(merge->scratch, pair.part, pair.group_before, pair.before);
    uint64_t cluster = policy_fingerprint_hash(merge->scratch, pair.part, pair.group_after, pair.after);
    if (local == cluster)
        return USE_CLUSTER;
    uint64_t base =
        policy_fingerprint_find(merge->base, pair.part, pair.group_after, policy_diff_item(&pair));
    if (local == base)
        return USE_CLUSTER;
    return cluster == base ? USE_LOCAL : CONFLICT;
}

/* ---- A group that both sides have. 'out' starts as a copy of the cluster's version. ---- */

static void merge_settings(struct merge *merge, const struct group_config *local,
                           const struct group_config *cluster, struct group_config *out)
{
    char local_text[SETTING_TEXT_MAX], cluster_text[SETTING_TEXT_MAX];
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++) {
        enum choice choice = choose(merge, (struct policy_edit){POLICY_SETTING, {s}, {s}, local, cluster});
        if (choice == USE_LOCAL)
            setting_copy(s, out, local);
        if ((choice == CONFLICT || merge->base.len == 0) && !setting_equal(s, local, cluster))
            policy_text_add(merge->conflicts, "group %s: %s is %s locally but %s in the cluster",
                            cluster->name, s->name, setting_format(s, local, local_text),
                            setting_format(s, cluster, cluster_text));
    }
}

static void merge_acl(struct merge *merge, const struct group_config *local, struct group_config *out)
{
    enum choice choice = choose(merge, (struct policy_edit){POLICY_ACL, {local}, {out}, local, out});
    if (choice == USE_LOCAL) {
        memcpy(out->selectors, local->selectors, sizeof(out->selectors));
        out->selector_count = local->selector_count;
    } else if (choice == CONFLICT) {
        policy_text_add(merge->conflicts, "group %s: the ACL was changed both locally and in the cluster",
                        out->name);
    }
}

static bool is_in_base(const struct merge *merge, const struct group_config *group, size_t member)
{
    union policy_item item = {&group->rules[member]};
    return policy_fingerprint_find(merge->base, POLICY_MEMBER, group, item) != FINGERPRINT_ABSENT;
}

/* Drops the entries that either side removed, and keeps those that either side added. */
static void combine_members(struct merge *merge, const struct group_config *local, struct group_config *out)
{
    size_t kept = 0;
    struct member_set other;
    member_set_init(&other, local);
    for (size_t i = 0; i < out->rule_count; i++)
        if (member_set_has(&other, &out->rules[i]) || !is_in_base(merge, out, i))
            out->rules[kept++] = out->rules[i];
    out->rule_count = kept;
    member_set_init(&other, out);
    for (size_t i = 0; i < local->rule_count; i++) {
        if (member_set_has(&other, &local->rules[i]) || is_in_base(merge, local, i))
            continue;
        if (out->rule_count == GROUP_RULE_MAX ||
            group_rules_len(out) + ENCODED_MEMBER_MAX > GROUP_RULES_LEN_MAX) {
            policy_text_add(merge->conflicts,
                            "group %s: the merged member list exceeds %d entries or %d bytes", out->name,
                            GROUP_RULE_MAX, GROUP_RULES_LEN_MAX);
            return;
        }
        out->rules[out->rule_count++] = local->rules[i];
    }
    if (out->rule_count == 0) /* An empty list would admit every peer. */
        policy_text_add(merge->conflicts, "group %s: the merged member list would be empty", out->name);
}

static void merge_members(struct merge *merge, const struct group_config *local, struct group_config *out)
{
    enum choice choice = choose(merge, (struct policy_edit){POLICY_MEMBER_LIST, {local}, {out}, local, out});
    if (choice == USE_LOCAL) {
        memcpy(out->rules, local->rules, local->rule_count * sizeof(local->rules[0]));
        out->rule_count = local->rule_count;
    } else if (choice == CONFLICT && local->rule_count > 0 && out->rule_count > 0) {
        combine_members(merge, local, out);
    } else if (choice == CONFLICT) {
        policy_text_add(merge->conflicts,
                        "group %s: the member list was removed on one side and changed on the other",
                        out->name);
    }
}

static void merge_group(struct merge *merge, const struct group_config *local,
                        const struct group_config *cluster)
{
    char why[SETTING_ERROR_MAX];
    struct group_config *out = &merge->result->groups[merge->result->group_count];
    policy_add(merge->result, POLICY_GROUP, POLICY_ITEM(cluster));
    merge_settings(merge, local, cluster, out);
    merge_acl(merge, local, out);
    merge_members(merge, local, out);
    /* Two changes also conflict if only their combination is invalid. */
    if (merge->conflicts->count == 0 && group_check(local, SIGN_NONE, why) &&
        !group_check(out, SIGN_NONE, why))
        policy_text_add(merge->conflicts, "group %s: with both changes, %s", out->name, why);
}

/* ---- Other items, which are taken whole from one side, and the merge itself ---- */

/* After an upgrade, an unedited file adds its intermediate CAs. A base that 0.4.0 recorded matches neither side,
 * because its hash covers a CRL. */
static bool only_adds_chain(const struct policy_edit *pair)
{
    const struct anchor_record *local = pair->before.anchor, *cluster = pair->after.anchor;
    return pair->part == POLICY_ANCHOR && local != NULL && cluster != NULL && local->chain.len != 0 &&
           cluster->chain.len == 0 && bytes_equal(local->cert, cluster->cert);
}

static void merge_item(struct merge *merge, const struct policy_edit *pair)
{
    static const char both[] = "was changed both locally and in the cluster";
    char peer[PREFIX_TEXT_MAX];
    union policy_item item = policy_diff_item(pair);
    enum choice choice = choose(merge, *pair);
    if (choice == CONFLICT && only_adds_chain(pair))
        choice = USE_LOCAL;
    if (choice != CONFLICT)
        policy_add(merge->result, pair->part, choice == USE_LOCAL ? pair->before : pair->after);
    else if (pair->part == POLICY_GROUP && pair->before.group == NULL)
        policy_text_add(merge->conflicts, "group %s: removed here, changed in the cluster", item.group->name);
    else if (pair->part == POLICY_GROUP)
        policy_text_add(merge->conflicts, "group %s: removed in the cluster, changed here", item.group->name);
    else if (pair->part == POLICY_PSK)
        policy_text_add(merge->conflicts, "the pre-shared key for %s %s",
                        prefix_format(&item.psk->peer, peer), both);
    else if (pair->part == POLICY_ANCHOR)
        policy_text_add(merge->conflicts, "trust anchor %s %s", item.anchor->name, both);
    else
        policy_text_add(merge->conflicts, "the signing key type %s", both);
}

err_t policy_merge(struct bytes base, const struct policy *local, const struct policy *cluster,
                   struct policy **out, struct policy_text **conflicts)
{
    const struct policy complete = policy_complete(local, cluster);
    struct policy_pairs pairs = {.from = &complete, .to = cluster};
    *out = policy_new_for(&complete, cluster);
    *conflicts = policy_text_new(POLICY_CHANGE_MAX);
    struct merge merge = {base, malloc(sizeof(*merge.scratch)), *out, *conflicts};
    err_t err = merge.scratch != NULL && *out != NULL && *conflicts != NULL ? E_OK : E_NO_MEMORY;
    for (struct policy_edit pair; err == E_OK && policy_diff_next_pair(&pairs, &pair);) {
        if (policy_diff_is_heading(&pair))
            merge_group(&merge, pair.before.group, pair.after.group);
        else
            merge_item(&merge, &pair);
    }
    free(merge.scratch);
    if (err != E_OK || (*conflicts)->count > 0) {
        policy_free(*out);
        *out = NULL;
    }
    return err;
}
