#include "api/view/view_warnings.h"

#include "api/view/view_doc.h"
#include "api/view/warning.h"
#include "proto/group/acl_text.h"
#include "proto/group/policy_flat.h"
#include "storage/group_setting.h"

static json_t *warning(const struct group_config *config, enum warning code, const char *text)
{
    return warning_json(config->name, code, json_string(text));
}

/* A router matches its local ACL first, so there the entry would also exempt traffic that the group protects. */
static bool overrides_permit(const struct group_config *config, size_t entry)
{
    for (size_t i = 0; i < entry; i++)
        if (!config->selectors[i].deny && selector_meets(&config->selectors[i], &config->selectors[entry]))
            return true;
    return false;
}

static json_t *add_acl(json_t *lines, const struct group_config *config, const struct policy_flat *flat,
                       int family)
{
    char text[ACL_TEXT_MAX];
    bool first = true;
    for (size_t i = 0; i < config->selector_count; i++) {
        if (!flat->untold[i] || config->selectors[i].src.addr.family != family)
            continue;
        if (first)
            lines = view_append(lines, family == AF_INET
                                           ? json_sprintf("ip access-list extended %s-LOCAL", config->name)
                                           : json_sprintf("ipv6 access-list %s-LOCAL6", config->name));
        first = false;
        lines = view_append(
            lines,
            json_sprintf(" %s%s", overrides_permit(config, i) ? "! would override an earlier permit: " : "",
                         acl_text_format(&config->selectors[i], text)));
    }
    return lines;
}

static json_t *add_local_acl(json_t *list, const struct group_config *config)
{
    struct policy_flat flat;
    char entries[POLICY_UNTOLD_TEXT_MAX];
    policy_flatten(&flat, config->selectors, config->selector_count);
    if (flat.untold_count == 0)
        return list;
    json_t *text =
        json_sprintf("third-party routers cannot receive deny entries %s and encrypt that traffic, "
                     "unless their crypto map has this ACL as its match address",
                     policy_untold_format(&flat, entries));
    json_t *acl = add_acl(add_acl(json_array(), config, &flat, AF_INET), config, &flat, AF_INET6);
    json_t *note = warning_json(config->name, WARNING_LOCAL_ACL, text);
    if (json_object_set_new(note, "local_acl", acl) == 0)
        return view_append(list, note);
    json_decref(note);
    return view_append(list, NULL);
}

static json_t *add_router_timers(json_t *list, const struct group_config *config)
{
    char edits[ROUTER_EDITS_MAX];
    if (group_timers_suit_routers(config))
        return list;
    json_t *text = json_sprintf(
        "long key lifetimes or a reserve can cut third-party routers off; %s (docs/cisco/routers.md)",
        group_edits_for_routers(config, edits));
    return view_append(list, warning_json(config->name, WARNING_ROUTER_TIMERS, text));
}

json_t *view_warnings(json_t *list, const struct group_config *config, bool serves_routers)
{
    if (config->suite.auth == AUTH_HMAC_SHA1)
        list = view_append(
            list, warning(config, WARNING_LEGACY, "tek.transform uses the legacy algorithm HMAC-SHA-1"));
    if (config->sig_hash == HASH_SHA1)
        list = view_append(
            list, warning(config, WARNING_LEGACY, "kek.hash signs rekeys with the legacy algorithm SHA-1"));
    if (config->mode != GROUP_MODE_ENCRYPT)
        list = view_append(list, warning(config, WARNING_MODE,
                                         config->mode == GROUP_MODE_PASSIVE
                                             ? "mode is passive: cleartext is still accepted"
                                             : "mode is receive-only: traffic is not encrypted yet"));
    return serves_routers ? add_local_acl(add_router_timers(list, config), config) : list;
}
