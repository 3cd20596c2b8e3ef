/* policy_restores.c - names the credentials and admission rules that a rollback or an undo brings back. */
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "cluster/policy/policy_undo.h"

static void list_group(struct policy_text *c, const struct group_config *from, const struct group_config *to)
{
    char text[ID_TEXT_MAX];
    const struct {
        bool applies;
        const char *peers;
    } widenings[] = {
        {from->rule_count != 0 && to->rule_count == 0 && !to->branches_only,
         "every authenticated peer (member list removed)"},
        {from->branches_only && !to->branches_only, "peers that are not branches (branches_only off)"},
        {!from->router_certificates && to->router_certificates,
         "router certificates (router_certificates on)"},
        {from->require_ppk && !to->require_ppk, "members without a PPK (require_ppk off)"},
        {from->protocol == GROUP_PROTOCOL_GIKEV2 && to->protocol != from->protocol,
         "GDOI members (protocol)"},
        {from->protocol == GROUP_PROTOCOL_GDOI && to->protocol != from->protocol,
         "G-IKEv2 members (protocol)"},
    };
    for (size_t i = 0; i < ARRAY_LEN(widenings); i++)
        if (widenings[i].applies)
            policy_change_add(c, POLICY_SETTING, '~', to->name, "group %s: %s", to->name, widenings[i].peers);
    bool was_open = from->rule_count == 0 && !from->branches_only;
    struct member_set old;
    member_set_init(&old, from);
    for (size_t i = 0; i < to->rule_count && !was_open; i++)
        if (!member_set_has(&old, &to->rules[i]))
            policy_change_add(c, POLICY_MEMBER, '+', to->name, "group %s: member %s", to->name,
                              member_rule_format(&to->rules[i], text));
}

static bool has_word(const char *words, const char *word, size_t word_len)
{
    while (*words != '\0') {
        size_t len = strcspn(words, " ");
        if (len == word_len && memcmp(words, word, len) == 0)
            return true;
        words += len + strspn(words + len, " ");
    }
    return false;
}

static void list_psk(struct policy_text *c, const struct policy_psk *from, const struct policy_psk *to)
{
    char peer[PREFIX_TEXT_MAX];
    if (from != NULL && policy_psk_equal(from, to))
        return;
    prefix_format(&to->peer, peer);
    if (from == NULL)
        policy_change_add(c, POLICY_PSK, '+', "", "deleted pre-shared key for %s", peer);
    else if (memcmp(from->mac, to->mac, sizeof(to->mac)) != 0)
        policy_change_add(c, POLICY_PSK, '~', "", "replaced pre-shared key for %s", peer);
    for (const char *name = to->names; *name != '\0';) {
        size_t len = strcspn(name, " ");
        if (from == NULL || !has_word(from->names, name, len))
            policy_change_add(c, POLICY_PSK, '~', "", "pre-shared key for %s: name %.*s", peer, (int)len,
                              name);
        name += len + strspn(name + len, " ");
    }
    /* A router whose name the key does not list is known by its address, to which a bar on the name does not apply. */
    for (const char *name = from != NULL ? from->names : ""; *name != '\0';) {
        size_t len = strcspn(name, " ");
        if (!has_word(to->names, name, len))
            policy_change_add(c, POLICY_PSK, '~', "", "pre-shared key for %s: use by %.*s under its address",
                              peer, (int)len, name);
        name += len + strspn(name + len, " ");
    }
}

/* Deleting a key exposes its range to the key of an enclosing range. */
static void list_exposed_range(struct policy_text *c, const struct policy *to,
                               const struct policy_psk *deleted)
{
    char wide[PREFIX_TEXT_MAX], narrow[PREFIX_TEXT_MAX];
    const struct policy_psk *enclosing = policy_psk_enclosing(to, &deleted->peer);
    if (enclosing != NULL)
        policy_change_add(c, POLICY_PSK, '~', "", "pre-shared key for %s: use by %s",
                          prefix_format(&enclosing->peer, wide), prefix_format(&deleted->peer, narrow));
}

static void list_restores(struct policy_text *c, const struct policy *from, const struct policy *to)
{
    for (size_t i = 0; i < to->psk_count; i++)
        list_psk(c, policy_find_psk(from, &to->psks[i].peer), &to->psks[i]);
    for (size_t i = 0; i < from->psk_count; i++)
        if (policy_find_psk(to, &from->psks[i].peer) == NULL)
            list_exposed_range(c, to, &from->psks[i]);
    for (size_t i = 0; i < to->anchor_count; i++) {
        const struct anchor_record *anchor = &to->anchors[i], *current = policy_anchor_of(from, anchor->name);
        if (current == NULL || !bytes_equal(current->cert, anchor->cert))
            policy_change_add(c, POLICY_ANCHOR, current == NULL ? '+' : '~', "", "%s trust anchor %s",
                              current == NULL ? "deleted" : "replaced", anchor->name);
    }
    for (size_t i = 0; i < to->group_count; i++) {
        const struct group_config *group = &to->groups[i],
                                  *current = policy_find_group(from, &group->identity);
        if (current == NULL)
            policy_change_add(c, POLICY_GROUP, '+', group->name, "deleted group %s", group->name);
        else
            list_group(c, current, group);
    }
}

err_t policy_restores(const struct policy *from, const struct policy *to, struct policy_text **out)
{
    return policy_list_all(list_restores, from, to, out);
}
