#include "api/health/problem_subject.h"

#include <string.h>
#include <sys/param.h>

#include "api/health/health_internal.h"
#include "base/map.h"

enum { PART_MAX = 64 }; /* bytes of an identity or a site in a name */

static void mix(uint64_t key[2], const void *data, size_t len)
{
    key[0] = map_hash(key, (struct bytes){data, len});
}

static void mix_identity(uint64_t key[2], const struct identity *identity)
{
    key[0] += identity->type;
    mix(key, identity->data, identity->len);
}

uint64_t problem_subject_key(const uint64_t seed[2], const char *group, const struct health_subject *subject,
                             enum health_cause cause)
{
    const bool has_one_verdict = cause == CAUSE_NONE || health_causes[cause].scope >= SCOPE_PATH;
    uint64_t key[2] = {seed[0], seed[1] + (has_one_verdict ? CAUSE_NONE : cause)};
    mix(key, group, strlen(group));
    if (subject->server != NULL) {
        mix(key, subject->server, strlen(subject->server));
    } else if (subject->to != NULL) {
        key[0] += subject->to->lan.addr.family;
        const struct identity from = path_router_identity(&subject->from->routers[0]);
        const struct identity to = path_router_identity(&subject->to->routers[0]);
        mix_identity(key, &from);
        mix_identity(key, &to);
    } else if (subject->identity != NULL && (group[0] != '\0' || subject->address.family == 0)) {
        mix_identity(key, subject->identity);
    } else if (subject->address.family != 0) {
        mix(key, subject->address.bytes, addr_len(&subject->address));
    }
    return key[0];
}

const char *problem_subject_site(const struct path_site *site, char out[PROBLEM_SITE_MAX])
{
    const struct identity identity = path_router_identity(&site->routers[0]);
    char name[ID_TEXT_MAX];
    snprintf(out, PROBLEM_SITE_MAX, "%.*s", PROBLEM_SITE_MAX - 1, identity_format(&identity, name));
    return out;
}

static void name_router(const struct health_subject *subject, const char *kind, const char *in_group,
                        char out[PROBLEM_NAME_MAX])
{
    char identity[ID_TEXT_MAX], address[ADDR_TEXT_MAX] = "", site[PART_MAX + sizeof(" ()")] = "";
    if (subject->address.family != 0)
        addr_format(&subject->address, address);
    const char *name = subject->identity != NULL ? identity_format(subject->identity, identity) : address;
    /* Outside a group, the address identifies the problem, and several can use one branch's name. */
    const bool shows_address = in_group[0] == '\0' && address[0] != '\0' && strcmp(name, address) != 0;
    if (subject->site.len > 0)
        snprintf(site, sizeof(site), " (%.*s)", (int)MIN(subject->site.len, PART_MAX),
                 (const char *)subject->site.data);
    snprintf(out, PROBLEM_NAME_MAX, "%s %.*s%s%s%s", kind, PART_MAX, name, site, shows_address ? " at " : "",
             shows_address ? address : in_group);
}

void problem_subject_name(const char *group, const struct health_subject *subject, enum health_cause cause,
                          char out[PROBLEM_NAME_MAX])
{
    const enum health_scope scope = health_causes[cause].scope;
    char peer[ADDR_TEXT_MAX], from[PROBLEM_SITE_MAX], to[PROBLEM_SITE_MAX],
        in_group[sizeof(" in group ") + GROUP_NAME_MAX] = "";
    if (group[0] != '\0')
        snprintf(in_group, sizeof(in_group), " in group %s", group);
    if (scope == SCOPE_SERVER)
        snprintf(out, PROBLEM_NAME_MAX, "Key server %s", subject->server);
    else if (scope == SCOPE_GROUP && subject->address.family != 0)
        snprintf(out, PROBLEM_NAME_MAX, "Group %s, peer %s", group, addr_format(&subject->address, peer));
    else if (scope == SCOPE_GROUP)
        snprintf(out, PROBLEM_NAME_MAX, "Group %s", group);
    else if (scope == SCOPE_PATH)
        snprintf(out, PROBLEM_NAME_MAX, "Path from %s to %s%s%s", problem_subject_site(subject->from, from),
                 problem_subject_site(subject->to, to),
                 subject->to->lan.addr.family == AF_INET6 ? " over IPv6" : "", in_group);
    else if (scope == SCOPE_CREDENTIAL)
        name_router(subject, "Credential of", in_group, out);
    else
        name_router(subject, subject->identity != NULL ? "Branch" : "Peer", in_group, out);
}
