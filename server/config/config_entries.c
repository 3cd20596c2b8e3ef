/* config_entries.c - the list 'policy' of a group: what is protected, and what of it passes in clear, the first entry that
 * matches decides. */
#include <stdio.h>
#include <string.h>

#include "proto/group/policy_review.h"
#include "server/config/config.h"

static const char *const entry_names[] = {"action", "src", "dst", "protocol", "src_port", "dst_port", NULL};
static const char *const action_words[] = {"permit", "deny", NULL};

/* Absent, or "any": no family yet. */
static err_t read_end(const struct conf_node *node, const char *name, struct prefix *out,
                      struct conf_error *error)
{
    char text[CONF_TEXT_MAX] = "any";
    struct conf_error no_string;
    if (conf_text(node, name, false, text, sizeof(text), &no_string) == E_OK && strcmp(text, "any") == 0)
        return E_OK;
    return conf_prefix(node, name, true, out, error);
}

static err_t read_entry(const struct conf_node *node, struct selector *out, struct conf_error *error)
{
    unsigned action = 0;
    err_t err = conf_only(node, entry_names, error);
    if (err == E_OK)
        err = conf_word(node, "action", false, action_words, &action, error);
    if (err == E_OK)
        err = read_end(node, "src", &out->src, error);
    if (err == E_OK)
        err = read_end(node, "dst", &out->dst, error);
    if (err == E_OK)
        err = conf_protocol(node, "protocol", false, &out->protocol, error);
    if (err == E_OK)
        err = conf_port(node, "src_port", &out->src_port, error);
    if (err == E_OK)
        err = conf_port(node, "dst_port", &out->dst_port, error);
    out->deny = action == 1;
    return err;
}

/* Of the entries that name one, else IPv4. *both: they are of two. */
static uint8_t family_of(const struct group_config *config, bool *both)
{
    uint8_t family = 0;
    *both = false;
    for (size_t i = 0; i < config->selector_count; i++) {
        const struct selector *entry = &config->selectors[i];
        uint8_t one = entry->src.addr.family != 0 ? entry->src.addr.family : entry->dst.addr.family;
        *both = *both || (one != 0 && family != 0 && one != family);
        family = one != 0 ? one : family;
    }
    return family != 0 ? family : AF_INET;
}

/* "any" is of the other end's family; at both ends, of the list's. */
static err_t settle_families(const struct conf_node *list, struct group_config *out, struct conf_error *error)
{
    bool both;
    uint8_t family = family_of(out, &both);
    for (size_t i = 0; i < out->selector_count; i++) {
        struct addr *src = &out->selectors[i].src.addr, *dst = &out->selectors[i].dst.addr;
        if (src->family == 0 && dst->family == 0 && both)
            return conf_fail(conf_item(list, i), error,
                             "policy: entry %zu: expected src \"0.0.0.0/0\" or \"::/0\", because the list "
                             "mixes IPv4 and IPv6",
                             i + 1);
        if (src->family == 0)
            src->family = dst->family != 0 ? dst->family : family;
        if (dst->family == 0)
            dst->family = src->family;
    }
    return E_OK;
}

/* Router ACLs often end with an explicit "deny any". It states the default, so it is no error if shadowed. */
static bool ends_with_shadowed_deny(const struct group_config *config)
{
    const struct selector *last = &config->selectors[config->selector_count - 1];
    bool shadowed = false;
    for (const struct selector *entry = config->selectors; entry < last; entry++)
        shadowed = shadowed || selector_covers(entry, last);
    return shadowed && last->deny && last->src.bits == 0 && last->dst.bits == 0 && last->protocol == 0 &&
           last->src_port == 0 && last->dst_port == 0;
}

/* Findings that do not make the ACL invalid are logged when the policy is set (acl_log.h). */
static err_t check(const struct conf_node *list, const struct group_config *config, struct conf_error *error)
{
    struct policy_finding found[POLICY_FINDING_MAX];
    char text[POLICY_FINDING_TEXT_MAX];
    size_t count = policy_review(config->selectors, config->selector_count, found);
    for (size_t i = 0; i < count; i++)
        if (policy_finding_refuses(&found[i]))
            return conf_fail(conf_item(list, found[i].entry), error, "policy: %s",
                             policy_finding_format(&found[i], text));
    return E_OK;
}

err_t config_entries_read(const struct conf_node *group, struct group_config *out, struct conf_notes *notes,
                          struct conf_error *error)
{
    char name[CONF_PLACE_MAX];
    const struct conf_node *list = NULL;
    err_t err = conf_list(group, "policy", &list, error);
    size_t count = conf_count(list);
    if (err != E_OK)
        return err;
    if (count < 1 || count > POLICY_SELECTOR_MAX)
        return conf_fail(list != NULL ? list : group, error, "policy: expected 1 to %d entries, found %zu",
                         POLICY_SELECTOR_MAX, count);
    snprintf(name, sizeof(name), "group %s: policy", out->name);
    for (size_t i = 0; i < count && err == E_OK; i++) {
        err = read_entry(conf_item(list, i), &out->selectors[i], error);
        conf_notes_acl_entry(notes, list, i, name);
    }
    out->selector_count = count;
    if (err == E_OK)
        err = settle_families(list, out, error);
    while (err == E_OK && ends_with_shadowed_deny(out))
        out->selectors[--out->selector_count] = (struct selector){0};
    return err == E_OK ? check(list, out, error) : err;
}
