#include "tools/ios/authorization.h"

#include <stdlib.h>
#include <string.h>

#include "base/conf/conf.h"
#include "tools/ios/acl.h"
#include "tools/ios/output.h"

static bool overlaps(const struct prefix *a, const struct prefix *b)
{
    return prefix_covers(a, b) || prefix_covers(b, a);
}

bool ios_admits_part_of(const struct ios_admitted *admitted, const struct prefix *peer)
{
    for (size_t i = 0; i < admitted->count && !admitted->any; i++)
        if (overlaps(&admitted->prefixes[i], peer))
            return true;
    return admitted->any;
}

/* Admits what remains of a prefix after the deny rules in [rule, end), halving it until none cuts into it. */
static void subtract(struct ios_report *report, struct prefix prefix, const struct ios_rule *rule,
                     const struct ios_rule *end, struct ios_admitted *out)
{
    while (rule < end && !(rule->selector.deny && overlaps(&rule->selector.src, &prefix)))
        rule++;
    if (rule == end) {
        if (ios_append(report, &out->prefixes, &out->count, sizeof(prefix)) != NULL)
            out->prefixes[out->count - 1] = prefix;
    } else if (!prefix_covers(&rule->selector.src, &prefix)) {
        unsigned bit = prefix.bits++;
        subtract(report, prefix, rule, end, out);
        prefix.addr.bytes[bit / 8] |= 0x80 >> bit % 8;
        subtract(report, prefix, rule, end, out);
    }
}

static void put_member(FILE *out, size_t index, const char *member)
{
    fprintf(out, "%s\n            ", index > 0 ? "," : "");
    ios_put_string(out, member);
}

/* Returns false if the list is valid and admits nobody. */
static bool put_addresses(FILE *out, struct ios_report *report, const struct ios_statement *reference,
                          struct ios_admitted *admitted)
{
    struct ios_acl acl = {0};
    char text[PREFIX_TEXT_MAX];
    size_t first = admitted->count;
    bool valid = ios_acl_read(report, reference, false, &acl);
    for (size_t i = 0; i < acl.count; i++) {
        const struct ios_rule *rule = &acl.rules[i];
        if (rule->selector.protocol != 0 || rule->selector.dst.bits != 0)
            ios_note(report, rule->source, IOS_ERROR,
                     "an authorization list can match only source addresses");
        if (!rule->selector.deny)
            subtract(report, rule->selector.src, acl.rules, rule, admitted);
    }
    for (size_t i = first; i < admitted->count; i++)
        put_member(out, i - first, prefix_format(&admitted->prefixes[i], text));
    admitted->any |= !valid; /* The keys are still checked, so that one run reports every problem. */
    free(acl.rules);
    return !valid || admitted->count > first;
}

static bool put_identities(FILE *out, struct ios_report *report, const struct ios_statement *reference)
{
    const struct ios_statement *list = ios_resolve(report, reference, IOS_IDENTITIES, "crypto identity");
    size_t count = 0;
    IOS_EACH (identity, list, IOS_IDENTITY) {
        char member[CONF_TEXT_MAX] = "dn:";
        size_t at = ios_chose(identity, "dn") ? strlen(member) : 0;
        ios_join(identity->rest, member + at, sizeof(member) - at);
        if (strlen(member) + 1 == sizeof(member))
            ios_note(report, identity, IOS_ERROR, "the identity is too long");
        if (at == 0 && strpbrk(member, "*/:") != NULL)
            ios_note(report, identity, IOS_ERROR, "expected a host name");
        put_member(out, count++, member);
    }
    return list == NULL || count > 0;
}

void ios_authorization_put(FILE *out, struct ios_report *report, const struct ios_statement *server,
                           struct ios_admitted *admitted)
{
    const struct ios_statement *addresses = ios_child(server, IOS_AUTHORIZED_ADDRESSES);
    const struct ios_statement *identities = ios_child(server, IOS_AUTHORIZED_IDENTITIES);
    const struct ios_statement *list = addresses != NULL ? addresses : identities;
    ios_decide(report, ios_child(server, IOS_SERVER_INTERFACE), IOS_DECIDE_RESTRICTION,
               "a group cannot be bound to an interface. Accept to take registrations wherever ksd listens");
    admitted->any |= addresses == NULL;
    if (list == NULL) {
        ios_note(report, server, IOS_ASSUMED, "every authenticated peer is authorized (IOS default)");
        return;
    }
    if (addresses != NULL)
        ios_note(report, identities, IOS_ERROR, "line %u already authorizes by address; keep one of the two",
                 addresses->line.number);
    fputs("        members = [", out);
    if (!(addresses != NULL ? put_addresses(out, report, list, admitted) : put_identities(out, report, list)))
        ios_note(report, list, IOS_ERROR, "list %s authorizes no member", list->arg[0]);
    fputs("\n        ];", out);
    ios_put_source(out, list);
}
