/* policy_merge.c - an edit of a file and one of the cluster, at the same time. A print says what the file had before, part by part: so it
 * is known who touched what, though the old words are gone. */
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_fingerprint.h"
#include "storage/record_copy.h"

struct merge {
    struct part_room *room;
    struct bytes base;
    struct policy *out;
    struct policy_text *conflicts;
    uint8_t *der;
};

enum choice { TAKE_THEIRS, TAKE_MINE, CONFLICT };

static bool same(struct part_value a, struct part_value b)
{
    return a.there == b.there && (!a.there || memcmp(a.of, b.of, PART_HALF) == 0);
}

/* Whoever touched the part is right; both did: only if they agree. */
static enum choice choose(struct part_value base, struct part_value mine, struct part_value theirs)
{
    if (same(mine, theirs) || same(mine, base))
        return TAKE_THEIRS;
    return same(theirs, base) ? TAKE_MINE : CONFLICT;
}

static const struct part_value absent;

static void merge_settings(struct merge *m, struct group_config *out, const struct group_config *mine)
{
    bool take[SETTING_MAX] = {false}; /* Several settings can share a part, so decide before copying. */
    char here[SETTING_TEXT_MAX], there[SETTING_TEXT_MAX];
    for (size_t i = 0; i < group_setting_count; i++) {
        const struct group_setting *s = &group_settings[i];
        struct part_value base = part_find(m->base, part_of_group(out, KIND_SETTING, setting_part(s)));
        enum choice choice = choose(base, value_of_setting(mine, s), value_of_setting(out, s));
        take[i] = choice == TAKE_MINE;
        if ((choice == CONFLICT || m->base.len == 0) && !setting_equal(s, mine, out))
            policy_change_add(m->conflicts, POLICY_SETTING, '~', out->name,
                              "group %s: %s is %s locally but %s in the cluster", out->name, s->name,
                              setting_format(s, mine, here), setting_format(s, out, there));
    }
    for (size_t i = 0; i < group_setting_count; i++)
        if (take[i])
            setting_copy(&group_settings[i], out, mine);
}

/* Two edits also conflict if only their combination is invalid. */
static void check_merged(struct merge *m, const struct group_config *out, const struct group_config *mine)
{
    char why[SETTING_ERROR_MAX];
    if (m->conflicts->count == 0 && group_check(mine, SIGN_NONE, why) && !group_check(out, SIGN_NONE, why))
        policy_change_add(m->conflicts, POLICY_SETTING, '~', out->name, "group %s: with both changes, %s",
                          out->name, why);
}

static void merge_entries(struct merge *m, struct group_config *out, const struct group_config *mine)
{
    struct part_value base = part_find(m->base, part_of_group(out, KIND_ENTRIES, ""));
    enum choice choice = choose(base, value_of_entries(m->room, mine), value_of_entries(m->room, out));
    if (choice == CONFLICT)
        policy_change_add(m->conflicts, POLICY_ENTRIES, '~', out->name,
                          "group %s: the ACL was changed both locally and in the cluster", out->name);
    if (choice != TAKE_MINE)
        return;
    memcpy(out->selectors, mine->selectors, sizeof(out->selectors));
    out->selector_count = mine->selector_count;
}

/* Lines that one side took out stay out, those that one side added are there. */
static void join_lists(struct merge *m, struct group_config *out, const struct group_config *mine)
{
    size_t kept = 0;
    struct member_set set;
    member_set_init(&set, mine);
    for (size_t i = 0; i < out->rule_count; i++)
        if (member_set_has(&set, &out->rules[i]) ||
            !part_find(m->base, part_of_rule(out, &out->rules[i])).there)
            out->rules[kept++] = out->rules[i];
    out->rule_count = kept;
    member_set_init(&set, out);
    for (size_t i = 0; i < mine->rule_count; i++) {
        if (member_set_has(&set, &mine->rules[i]) ||
            part_find(m->base, part_of_rule(out, &mine->rules[i])).there)
            continue;
        if (out->rule_count == GROUP_RULE_MAX ||
            group_rules_len(out) + 3 + ID_DATA_MAX > GROUP_RULES_LEN_MAX) {
            policy_change_add(m->conflicts, POLICY_MEMBER, '~', out->name,
                              "group %s: the merged member list exceeds %d entries or %d bytes", out->name,
                              GROUP_RULE_MAX, GROUP_RULES_LEN_MAX);
            return;
        }
        out->rules[out->rule_count++] = mine->rules[i];
    }
    if (out->rule_count == 0) /* which would let in everybody */
        policy_change_add(m->conflicts, POLICY_MEMBER, '~', out->name,
                          "group %s: the merged member list would be empty", out->name);
}

static void merge_members(struct merge *m, struct group_config *out, const struct group_config *mine)
{
    struct part_value base = part_find(m->base, part_of_group(out, KIND_LISTED, ""));
    enum choice choice = choose(base, value_of_list(m->room, mine), value_of_list(m->room, out));
    if (choice == TAKE_MINE) {
        memcpy(out->rules, mine->rules, mine->rule_count * sizeof(mine->rules[0]));
        out->rule_count = mine->rule_count;
    }
    if (choice != CONFLICT)
        return;
    if (mine->rule_count > 0 && out->rule_count > 0)
        join_lists(m, out, mine);
    else
        policy_change_add(m->conflicts, POLICY_MEMBER, '~', out->name,
                          "group %s: the member list was removed on one side and changed on the other",
                          out->name);
}

/* A group that only one side has. Its name for people is that of who has it. */
static void merge_lone(struct merge *m, const struct group_config *group, bool is_mine)
{
    struct part_value base = part_find(m->base, part_of_group(group, KIND_GROUP, ""));
    if (!base.there)
        group_config_copy(&m->out->groups[m->out->group_count++], group);
    else if (!same(base, value_of_group(m->room, group)))
        policy_change_add(m->conflicts, POLICY_GROUP, '~', group->name, "group %s: removed %s, changed %s",
                          group->name, is_mine ? "in the cluster" : "here",
                          is_mine ? "here" : "in the cluster");
}

static void merge_groups(struct merge *m, const struct policy *mine, const struct policy *theirs)
{
    for (size_t i = 0; i < theirs->group_count; i++) {
        const struct group_config *own = policy_find_group(mine, &theirs->groups[i].identity);
        if (own == NULL) {
            merge_lone(m, &theirs->groups[i], false);
            continue;
        }
        struct group_config *out = &m->out->groups[m->out->group_count++];
        group_config_copy(out, &theirs->groups[i]);
        merge_settings(m, out, own);
        merge_entries(m, out, own);
        merge_members(m, out, own);
        check_merged(m, out, own);
    }
    for (size_t i = 0; i < mine->group_count; i++)
        if (policy_find_group(theirs, &mine->groups[i].identity) == NULL)
            merge_lone(m, &mine->groups[i], true);
}

static void merge_psks(struct merge *m, const struct policy *mine, const struct policy *theirs)
{
    char text[PREFIX_TEXT_MAX];
    for (size_t i = 0, j = 0; i < mine->psk_count || j < theirs->psk_count;) {
        const struct policy_psk *own = i < mine->psk_count ? &mine->psks[i] : NULL,
                                *other = j < theirs->psk_count ? &theirs->psks[j] : NULL;
        int order = own == NULL ? 1 : other == NULL ? -1 : policy_psk_order(own, other);
        own = order <= 0 ? own : NULL;
        other = order >= 0 ? other : NULL;
        const struct policy_psk *any = own != NULL ? own : other;
        enum choice choice =
            choose(part_find(m->base, part_of_psk(any)), own != NULL ? value_of_psk(own) : absent,
                   other != NULL ? value_of_psk(other) : absent);
        const struct policy_psk *taken = choice == TAKE_MINE ? own : other;
        if (choice == CONFLICT)
            policy_change_add(m->conflicts, POLICY_PSK, '~', "",
                              "the pre-shared key for %s was changed both locally and in the cluster",
                              prefix_format(&any->peer, text));
        else if (taken != NULL)
            m->out->psks[m->out->psk_count++] = *taken;
        i += order <= 0;
        j += order >= 0;
    }
}

static void merge_anchors(struct merge *m, const struct policy *mine, const struct policy *theirs)
{
    for (size_t i = 0, j = 0; i < mine->anchor_count || j < theirs->anchor_count;) {
        const struct anchor_record *own = i < mine->anchor_count ? &mine->anchors[i] : NULL,
                                   *other = j < theirs->anchor_count ? &theirs->anchors[j] : NULL;
        int order = own == NULL ? 1 : other == NULL ? -1 : strcmp(own->name, other->name);
        own = order <= 0 ? own : NULL;
        other = order >= 0 ? other : NULL;
        const struct anchor_record *any = own != NULL ? own : other;
        enum choice choice =
            choose(part_find(m->base, part_of_anchor(any)), own != NULL ? value_of_anchor(own) : absent,
                   other != NULL ? value_of_anchor(other) : absent);
        const struct anchor_record *taken = choice == TAKE_MINE ? own : other;
        if (choice == CONFLICT)
            policy_change_add(m->conflicts, POLICY_ANCHOR, '~', "",
                              "trust anchor %s was changed both locally and in the cluster", any->name);
        else if (taken != NULL)
            policy_add_anchor(m->out, taken, &m->der);
        i += order <= 0;
        j += order >= 0;
    }
}

static void merge_signing(struct merge *m, const struct policy *mine, const struct policy *theirs)
{
    enum choice choice = choose(part_find(m->base, part_of_signing()), value_of_signing(&mine->signing),
                                value_of_signing(&theirs->signing));
    m->out->signing = choice == TAKE_MINE ? mine->signing : theirs->signing;
    if (choice == CONFLICT)
        policy_change_add(m->conflicts, POLICY_SIGNING, '~', "",
                          "the signing key type was changed both locally and in the cluster");
}

err_t policy_merge(struct bytes base, const struct policy *mine, const struct policy *theirs,
                   struct policy **out, struct policy_text **conflicts)
{
    struct policy *all = NULL;
    struct part_room *room = malloc(sizeof(*room));
    *out = NULL;
    *conflicts = policy_changes_new();
    err_t err = room != NULL && *conflicts != NULL ? policy_fill(mine, theirs, &all) : E_NO_MEMORY;
    if (err == E_OK)
        err = policy_room(out, all->group_count + theirs->group_count, all->psk_count + theirs->psk_count,
                          all->anchor_count + theirs->anchor_count,
                          policy_der_len(all) + policy_der_len(theirs));
    if (err == E_OK) {
        struct merge merge = {room, base, *out, *conflicts, (*out)->der};
        (*out)->has_groups = (*out)->has_psks = (*out)->has_anchors = (*out)->has_signing = true;
        merge_groups(&merge, all, theirs);
        merge_psks(&merge, all, theirs);
        merge_anchors(&merge, all, theirs);
        merge_signing(&merge, all, theirs);
    }
    free(room);
    if (err != E_OK || (*conflicts)->count > 0) {
        policy_free(*out);
        *out = NULL;
    }
    policy_free(all);
    return err;
}
