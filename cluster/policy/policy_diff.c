/* policy_compare.c - what changes if a cluster that has one policy is given another, in words. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "proto/crypto/x509.h"
#include "storage/record_part.h"

void policy_change_add(struct policy_text *changes, enum policy_part part, char sign, const char *group,
                       const char *text, ...)
{
    changes->count++;
    if (changes->listed == changes->capacity)
        return;
    struct policy_change *change = &changes->items[changes->listed++];
    va_list args;
    *change = (struct policy_change){.part = part, .sign = sign};
    memcpy(change->group, group, strnlen(group, GROUP_NAME_MAX - 1));
    va_start(args, text);
    vsnprintf(change->text, sizeof(change->text), text, args);
    va_end(args);
}

const struct group_config *policy_find_group(const struct policy *policy, const struct identity *identity)
{
    for (size_t i = 0; i < policy->group_count; i++)
        if (identity_equal(&policy->groups[i].identity, identity))
            return &policy->groups[i];
    return NULL;
}

static void compare_members(struct policy_text *c, const struct group_config *from,
                            const struct group_config *to)
{
    char text[ID_TEXT_MAX];
    struct member_set old, new;
    member_set_init(&old, from);
    member_set_init(&new, to);
    if ((from->rule_count == 0) != (to->rule_count == 0))
        policy_change_add(c, POLICY_MEMBER, '~', to->name, "group %s: %s", to->name,
                          to->rule_count == 0 ? "member list removed; any authenticated peer may register"
                                              : "member list added; only listed peers may register");
    for (size_t i = 0; i < from->rule_count; i++)
        if (!member_set_has(&new, &from->rules[i]))
            policy_change_add(c, POLICY_MEMBER, '-', to->name, "group %s: member %s removed", to->name,
                              member_rule_format(&from->rules[i], text));
    for (size_t i = 0; i < to->rule_count; i++)
        if (!member_set_has(&old, &to->rules[i]))
            policy_change_add(c, POLICY_MEMBER, '+', to->name, "group %s: member %s added", to->name,
                              member_rule_format(&to->rules[i], text));
}

static void compare_group(struct policy_text *c, const struct group_config *from,
                          const struct group_config *to)
{
    char old[SETTING_TEXT_MAX], new[SETTING_TEXT_MAX];
    for (const struct group_setting *s = group_settings; s < group_settings + group_setting_count; s++)
        if (!setting_equal(s, from, to))
            policy_change_add(c, POLICY_SETTING, '~', to->name, "group %s: %s %s, was %s", to->name, s->name,
                              setting_format(s, to, new), setting_format(s, from, old));
    if (!selectors_equal(from, to))
        policy_compare_acl(c, from, to);
    compare_members(c, from, to);
}

static void compare_groups(struct policy_text *c, const struct policy *from, const struct policy *to)
{
    char text[ID_TEXT_MAX];
    for (size_t i = 0; i < from->group_count; i++)
        if (policy_find_group(to, &from->groups[i].identity) == NULL)
            policy_change_add(c, POLICY_GROUP, '-', from->groups[i].name, "group %s removed",
                              from->groups[i].name);
    for (size_t i = 0; i < to->group_count; i++) {
        const struct group_config *group = &to->groups[i],
                                  *before = policy_find_group(from, &group->identity);
        if (before != NULL) {
            if (!group_config_equal(before, group))
                compare_group(c, before, group);
        } else {
            policy_change_add(c, POLICY_GROUP, '+', group->name, "group %s added, identity %s", group->name,
                              identity_format(&group->identity, text));
            policy_compare_acl(c, NULL, group);
        }
    }
}

static int by_order(const void *a, const void *b)
{
    return policy_psk_order(a, b);
}

const struct policy_psk *policy_find_psk(const struct policy *policy, const struct prefix *peer)
{
    const struct policy_psk wanted = {.peer = *peer};
    return bsearch(&wanted, policy->psks, policy->psk_count, sizeof(policy->psks[0]), by_order);
}

const struct policy_psk *policy_psk_enclosing(const struct policy *policy, const struct prefix *peer)
{
    struct prefix range = *peer;
    const struct policy_psk *found = NULL;
    while (policy->psk_count > 0 && found == NULL && range.bits > 0) {
        range.bits--;
        range.addr.bytes[range.bits / 8] &= (uint8_t) ~(0x80 >> range.bits % 8);
        found = policy_find_psk(policy, &range);
    }
    return found;
}

const struct anchor_record *policy_anchor_of(const struct policy *policy, const char *name)
{
    for (size_t i = 0; i < policy->anchor_count; i++)
        if (strcmp(policy->anchors[i].name, name) == 0)
            return &policy->anchors[i];
    return NULL;
}

/* A registered member stays, and is refused with the key of before when it comes again: hours later perhaps. */
static void tell_newcomer(struct policy_text *c, const struct policy *from, const struct policy_psk *newcomer)
{
    char text[PREFIX_TEXT_MAX], wide[PREFIX_TEXT_MAX];
    const struct policy_psk *before =
        c->listed < c->capacity ? policy_psk_enclosing(from, &newcomer->peer) : NULL;
    prefix_format(&newcomer->peer, text);
    if (before == NULL)
        policy_change_add(c, POLICY_PSK, '+', "", "pre-shared key for %s added", text);
    else
        policy_change_add(c, POLICY_PSK, '+', "",
                          "pre-shared key for %s added; those members must use it instead of the key for %s",
                          text, prefix_format(&before->peer, wide));
}

static void compare_psks(struct policy_text *c, const struct policy *from, const struct policy *to)
{
    char text[PREFIX_TEXT_MAX];
    for (size_t i = 0, j = 0; i < from->psk_count || j < to->psk_count;) {
        const struct policy_psk *old = i < from->psk_count ? &from->psks[i] : NULL,
                                *new = j < to->psk_count ? &to->psks[j] : NULL;
        int order = old == NULL ? 1 : new == NULL ? -1 : policy_psk_order(old, new);
        if (order < 0)
            policy_change_add(c, POLICY_PSK, '-', "", "pre-shared key for %s removed",
                              prefix_format(&old->peer, text));
        else if (order > 0)
            tell_newcomer(c, from, new);
        else if (memcmp(old->mac, new->mac, sizeof(old->mac)) != 0)
            policy_change_add(c, POLICY_PSK, '~', "",
                              "pre-shared key for %s changed; those members need the new key to register",
                              prefix_format(&new->peer, text));
        if (order >= 0 && strcmp(order == 0 ? old->names : "", new->names) != 0)
            policy_change_add(c, POLICY_PSK, '~', "", "pre-shared key for %s may claim %s",
                              prefix_format(&new->peer, text),
                              new->names[0] != '\0' ? new->names : "no name");
        i += order <= 0;
        j += order >= 0;
    }
}

static void compare_anchors(struct policy_text *c, const struct policy *from, const struct policy *to)
{
    for (size_t i = 0, j = 0; i < from->anchor_count || j < to->anchor_count;) {
        const struct anchor_record *old = i < from->anchor_count ? &from->anchors[i] : NULL,
                                   *new = j < to->anchor_count ? &to->anchors[j] : NULL;
        int order = old == NULL ? 1 : new == NULL ? -1 : strcmp(old->name, new->name);
        if (order < 0)
            policy_change_add(c, POLICY_ANCHOR, '-', "", "trust anchor %s removed", old->name);
        else if (order > 0)
            policy_change_add(c, POLICY_ANCHOR, '+', "", "trust anchor %s added", new->name);
        else if (!bytes_equal(old->cert, new->cert))
            policy_change_add(
                c, POLICY_ANCHOR, '~', "", "trust anchor %s: certificate replaced%s", new->name,
                x509_other_authority(old->cert, new->cert)
                    ? " with a new key; certificates issued under the old key are no longer accepted"
                    : "");
        else if (!bytes_equal(old->crl, new->crl))
            policy_change_add(c, POLICY_ANCHOR, '~', "", "trust anchor %s: CRL changed", new->name);
        i += order <= 0;
        j += order >= 0;
    }
}

const char *policy_signing_format(const struct signing_kind *kind, char out[POLICY_SIGNING_TEXT_MAX])
{
    static const char *const names[] = {"none", "rsa", "ecdsa256", "ecdsa384"};
    int len = snprintf(out, POLICY_SIGNING_TEXT_MAX, "%s", names[kind->alg]);
    if (kind->alg == SIGN_RSA)
        snprintf(out + len, POLICY_SIGNING_TEXT_MAX - (size_t)len, " %u", kind->bits);
    return out;
}

static void compare_signing(struct policy_text *c, const struct policy *from, const struct policy *to)
{
    char old[POLICY_SIGNING_TEXT_MAX], new[POLICY_SIGNING_TEXT_MAX];
    if (!signing_kind_equal(&from->signing, &to->signing))
        policy_change_add(c, POLICY_SIGNING, '~', "", "signing key %s, was %s",
                          policy_signing_format(&to->signing, new),
                          policy_signing_format(&from->signing, old));
}

static struct policy_text *changes_with_capacity(size_t capacity)
{
    struct policy_text *changes = calloc(1, sizeof(*changes) + capacity * sizeof(changes->items[0]));
    if (changes != NULL)
        changes->capacity = capacity;
    return changes;
}

struct policy_text *policy_changes_new(void)
{
    return changes_with_capacity(POLICY_CHANGE_MAX);
}

err_t policy_list_all(policy_list_fn list, const struct policy *from, const struct policy *to,
                      struct policy_text **out)
{
    struct policy_text counted = {0};
    list(&counted, from, to);
    *out = changes_with_capacity(counted.count);
    if (*out == NULL)
        return E_NO_MEMORY;
    list(*out, from, to);
    return E_OK;
}

static void list_changes(struct policy_text *c, const struct policy *from, const struct policy *to)
{
    if (to->has_groups)
        compare_groups(c, from, to);
    if (to->has_psks)
        compare_psks(c, from, to);
    if (to->has_anchors)
        compare_anchors(c, from, to);
    if (to->has_signing)
        compare_signing(c, from, to);
}

err_t policy_compare(const struct policy *from, const struct policy *to, struct policy_text **out)
{
    *out = policy_changes_new();
    if (*out == NULL)
        return E_NO_MEMORY;
    list_changes(*out, from, to);
    return E_OK;
}

err_t policy_compare_all(const struct policy *from, const struct policy *to, struct policy_text **out)
{
    err_t err = policy_compare(from, to, out);
    if (err != E_OK || (*out)->listed == (*out)->count)
        return err;
    free(*out);
    return policy_list_all(list_changes, from, to, out);
}
