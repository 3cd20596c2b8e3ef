#include "api/inventory/router_name.h"

#include <string.h>

#include "api/inventory/router_entries.h"
#include "api/inventory/survey_internal.h"
#include "base/host.h"

static const char *host_name_fault(const char *text)
{
    size_t len = strlen(text);
    if (strchr(text, ':') != NULL)
        return "not a valid IPv6 address";
    if (len > 0 && strspn(text, "0123456789.") == len)
        return "not a valid IPv4 address";
    if (len == 0 || text[0] == '.' || text[len - 1] == '.' || strstr(text, "..") != NULL)
        return "the name has an empty label";
    if (strchr(text, '*') != NULL)
        return "a wildcard does not name one member";
    return host_is_name(text) ? NULL : "not a valid host name";
}

/* Returns why the text is not an identity, or NULL. */
static const char *parse_identity(const char *text, struct identity *out)
{
    const char *at_sign = strchr(text, '@');
    struct addr addr;
    for (const unsigned char *c = (const unsigned char *)text; *c != '\0'; c++)
        if (*c <= ' ' || *c > '~')
            return "the identity contains a space or a character that is not printable ASCII";
    if (addr_parse(&addr, text) == E_OK) {
        *out = identity_from_addr(&addr);
        bool is_unspecified = addr_equal(&addr, &(struct addr){.family = addr.family});
        return addr_is_multicast(&addr) || is_unspecified ? "not a unicast address" : NULL;
    }
    if (at_sign == NULL && strchr(text, '=') != NULL)
        return "no member of the group has this certificate subject";
    if (at_sign == NULL && strchr(text, '/') != NULL)
        return "a prefix does not name one member";
    if (at_sign != NULL && (at_sign == text || host_name_fault(at_sign + 1) != NULL))
        return "not a valid e-mail address";
    if (at_sign == NULL && host_name_fault(text) != NULL)
        return host_name_fault(text);
    return identity_from_text(out, at_sign != NULL ? ID_USER_FQDN : ID_FQDN, text) == E_OK
               ? NULL
               : "the identity is longer than 255 bytes";
}

void router_name_init(struct router_name *name, const char *text)
{
    *name = (struct router_name){.text = text};
    name->fault = parse_identity(text, &name->identity);
    if (name->fault != NULL)
        name->identity = (struct identity){0};
    if (identity_addr(&name->identity, &name->address) != E_OK)
        name->address = (struct addr){0};
}

/* Formatting is slow, so it is left to the identities that parse_identity cannot produce. */
bool router_name_is(const struct router_name *name, const struct identity *identity)
{
    if (name->address.family != 0 || identity->type == ID_IPV4_ADDR || identity->type == ID_IPV6_ADDR ||
        identity->type == name->identity.type)
        return identity_alike(identity, &name->identity);
    return identity_is(identity, name->text);
}

bool router_name_next_alias(const struct ks_claim *claim, size_t *at, struct identity *out)
{
    if (*at == 0) {
        *at = 1;
        *out = ks_claim_alias(claim);
        if (out->len != 0)
            return true;
    }
    size_t offset = *at - 1;
    bool found = claim->cert != NULL && x509_names_next(&claim->cert->names, &offset, out);
    *at = offset + 1;
    return found;
}

static bool is_address(const struct router_name *name, const struct addr *address)
{
    return name->address.family != 0 && addr_equal(&name->address, address);
}

enum name_kind router_name_match(const struct router_name *name, const struct ks_claim *claim)
{
    struct identity alias;
    if (router_name_is(name, claim->identity))
        return NAME_IDENTITY;
    for (size_t at = 0; router_name_next_alias(claim, &at, &alias);)
        if (router_name_is(name, &alias))
            return NAME_CREDENTIAL;
    return is_address(name, claim->peer) ? NAME_LOCATION : NAME_NONE;
}

struct marking {
    const struct router_name *name;
    struct survey *survey;
};

/* A router can have another address or identity in each of its groups. Leftover entries do not name it. */
static void mark_entry(void *context, const struct router_entry *entry)
{
    const struct marking *marking = context;
    struct survey *survey = marking->survey;
    enum name_kind kind = router_name_match(marking->name, &entry->claim);
    if (kind == NAME_NONE)
        return;
    struct router *router = router_set_find_claimed(&survey->routers, &entry->claim, entry->group_id);
    size_t group = survey_find_group(survey, entry->group_id);
    if (router == NULL || group == survey->group_count || router->name_kind >= kind)
        return;
    if (entry->member != NULL ? !survey_is_superseded(survey, entry->member)
                              : (router->absent & group_bit(group)) != 0)
        router->name_kind = kind == NAME_LOCATION ? NAME_LOCATION : NAME_CREDENTIAL;
}

/* The address of a failed registration names its branch only if it names no other router. */
static void mark_failed_attempt(const struct router_name *name, const struct router_set *routers)
{
    struct router *found = NULL;
    for (size_t i = 0; i < routers->count; i++) {
        if (routers->all[i]->name_kind != NAME_NONE)
            return;
        if (is_address(name, &routers->all[i]->address))
            found = routers->all[i];
    }
    if (found != NULL)
        found->name_kind = NAME_LOCATION;
}

err_t router_name_mark(const struct router_name *name, struct survey *survey)
{
    struct marking marking = {name, survey};
    for (size_t i = 0; i < survey->routers.count; i++) {
        struct router *router = survey->routers.all[i];
        const struct identity identity = router_identity(router);
        const struct bytes site = router_site(router);
        if (router_name_is(name, &identity))
            router->name_kind = NAME_IDENTITY;
        else if ((router->source != SOURCE_NONE && is_address(name, &router->address)) ||
                 (site.len != 0 && name_equal(site, bytes_of_text(name->text))))
            router->name_kind = NAME_LOCATION;
    }
    err_t err = router_entries_each(survey->txn, TABLE_MEMBER, 0, mark_entry, &marking);
    if (err == E_OK)
        err = router_entries_each(survey->txn, TABLE_ABSENCE, 0, mark_entry, &marking);
    mark_failed_attempt(name, &survey->routers);
    return err;
}
