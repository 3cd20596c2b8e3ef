/* member.c - converts the groups and crypto maps of a member router into gm-agent.conf files. */
#include <stdlib.h>
#include <strings.h>

#include "gm-agent/config/config.h"
#include "tools/ios/acl.h"
#include "tools/ios/credentials.h"
#include "tools/ios/ike.h"
#include "tools/ios/roles.h"

enum { INTERFACE_NAME_MAX = 96 };

struct member {
    struct ios_report *report;
    const struct ios_statement *root;
    struct ios_ike ike;
    struct ios_credentials credentials;
    size_t instance; /* The rest describes the group that is being converted. */
    char name[IOS_SAFE_NAME_MAX];
    const struct ios_statement *group, *map;
    const struct ios_statement *uplinks[GM_WAN_MAX];
    size_t uplink_count;
};

/* "Gi0/1", "gig 0/1" and "GigabitEthernet0/1" are the same interface. Each name has up to two words. */
static bool is_same_interface(const char *const *left, const char *const *right)
{
    char a[INTERFACE_NAME_MAX], b[INTERFACE_NAME_MAX];
    snprintf(a, sizeof(a), "%s%s", left[0], strpbrk(left[0], "0123456789") == NULL ? left[1] : "");
    snprintf(b, sizeof(b), "%s%s", right[0], strpbrk(right[0], "0123456789") == NULL ? right[1] : "");
    size_t a_type = strcspn(a, "0123456789"), b_type = strcspn(b, "0123456789");
    return strncasecmp(a, b, a_type < b_type ? a_type : b_type) == 0 && strcmp(a + a_type, b + b_type) == 0;
}

static const struct ios_statement *interface_setting(struct member *m, const char *const *name,
                                                     enum ios_kind kind)
{
    const struct ios_statement *found = NULL;
    IOS_EACH (interface, m->root, IOS_INTERFACE)
        if (is_same_interface(interface->arg, name) && ios_child(interface, kind) != NULL)
            found = ios_child(interface, kind);
    ios_use(m->report, found);
    return found;
}

static bool find_map_and_uplinks(struct member *m)
{
    m->map = NULL;
    m->uplink_count = 0;
    IOS_EACH (map, m->root, IOS_MAP) {
        if (ios_named(map, IOS_MAP_GROUP, m->group->arg[0]) == NULL)
            continue;
        ios_use(m->report, map);
        if (m->map != NULL)
            ios_note(m->report, map, IOS_ERROR,
                     "the crypto map on line %u already uses this group; merge the two", m->map->line.number);
        m->map = map;
    }
    IOS_EACH (interface, m->root, IOS_INTERFACE) {
        const struct ios_statement *use =
            m->map != NULL ? ios_named(interface, IOS_INTERFACE_MAP, m->map->arg[0]) : NULL;
        if (m->uplink_count == GM_WAN_MAX) {
            ios_note(m->report, use, IOS_ERROR, "expected at most %d uplinks", GM_WAN_MAX);
        } else if (use != NULL) {
            ios_note(m->report, use, IOS_CHANGED,
                     "uplink wan%zu; replace this name and lan0 with the Linux interface names",
                     m->uplink_count);
            m->uplinks[m->uplink_count++] = interface;
        }
    }
    if (m->uplink_count == 0)
        ios_note(m->report, m->group, IOS_ERROR,
                 "the group has no \"server local\", and no interface has a crypto map that uses it");
    return m->uplink_count > 0;
}

static void put_servers(FILE *out, struct member *m)
{
    size_t count = 0;
    fputs("servers = ( ", out);
    IOS_EACH (server, m->group, IOS_REMOTE_SERVER) {
        if (count == GM_SERVER_MAX)
            ios_note(m->report, server, IOS_ERROR, "expected at most %d key servers", GM_SERVER_MAX);
        fputs(count++ > 0 ? ", " : "", out);
        ios_put_string(out, server->arg[0]);
    }
    fputs(" );", out);
    ios_put_source(out, ios_require(m->report, m->group, IOS_REMOTE_SERVER, "server address ipv4"));
}

/* Returns the VRF in which the member registers, or "". */
static const char *put_local(FILE *out, struct member *m)
{
    const struct ios_statement *client = ios_child(m->group, IOS_CLIENT_INTERFACE);
    const struct ios_statement *source = ios_named(m->root, IOS_MAP_SOURCE, m->map->arg[0]);
    const char *const *interface = client != NULL   ? client->arg
                                   : source != NULL ? source->arg + 1
                                                    : m->uplinks[0]->arg;
    const struct ios_statement *address = interface_setting(m, interface, IOS_INTERFACE_ADDRESS);
    const struct ios_statement *vrf = interface_setting(m, interface, IOS_INTERFACE_VRF);
    ios_use(m->report, source);
    fputs("local = {", out);
    if (address != NULL)
        fprintf(out, " address = \"%s\";", address->arg[0]);
    else
        ios_note(
            m->report, m->group, IOS_WARNING,
            "%s has no static address, so the agent uses the source address of its route to the key servers",
            interface[0]);
    if (vrf != NULL) {
        fputs(" vrf = ", out);
        ios_put_string(out, vrf->arg[0]);
        fputc(';', out);
    }
    fputs(" };", out);
    ios_put_source(out, address);
    return vrf != NULL ? vrf->arg[0] : "";
}

static const struct ios_key *find_key(const struct member *m, const char *server, const char *vrf)
{
    const struct ios_key *best = NULL;
    struct addr addr;
    bool is_name = addr_parse(&addr, server) != E_OK;
    for (size_t i = 0; i < m->credentials.key_count; i++) { /* More specific prefixes sort later. */
        const struct ios_key *key = &m->credentials.keys[i];
        bool matches = key->peer.addr.family == 0 ? strcasecmp(key->host, server) == 0
                       : is_name                  ? key->peer.bits == 0 && best == NULL
                                                  : prefix_has(&key->peer, &addr);
        if (matches && strcmp(key->vrf, vrf) == 0)
            best = key;
    }
    return best;
}

static bool put_key(FILE *out, struct member *m, const char *vrf)
{
    const struct ios_key *first = NULL;
    IOS_EACH (server, m->group, IOS_REMOTE_SERVER) {
        const struct ios_key *key = find_key(m, server->arg[0], vrf);
        first = first != NULL ? first : key;
        if (key == NULL || key == first)
            continue;
        if (key->secret != NULL && first->secret != NULL && strcmp(key->secret, first->secret) != 0)
            ios_decide(m->report, key->source, IOS_DECIDE_SECRET,
                       "gm-agent has one key for all key servers. Accept to use the key on line %u",
                       first->source->line.number);
        else
            ios_note(m->report, key->source, IOS_KEPT, "line %u has the key for all key servers",
                     first->source->line.number);
    }
    if (first == NULL)
        return false;
    fputs("psk_file = ", out);
    ios_key_save(out, m->report, first, m->name);
    fputc(';', out);
    ios_put_source(out, first->source);
    return true;
}

static void put_credentials(FILE *out, struct member *m, const char *vrf)
{
    if (m->ike.uses_psk && put_key(out, m, vrf))
        return;
    if (m->credentials.anchor_count == 0) {
        ios_note(m->report, m->group, IOS_ERROR,
                 "no pre-shared key or trustpoint authenticates the key servers");
        return;
    }
    ios_decide(
        m->report, m->group, IOS_DECIDE_PKI,
        "the configuration has no private key or CRL. Accept, then install a new certificate and key as "
        "/etc/quorate/gm.pem and gm.key, and add any CRL to trust_anchors");
    fputs(
        "certificate = \"/etc/quorate/gm.pem\";\nprivate_key = \"/etc/quorate/gm.key\";\ntrust_anchors = ( ",
        out);
    for (size_t i = 0; i < m->credentials.anchor_count; i++) {
        fputs(i > 0 ? ", " : "", out);
        ios_anchor_save(out, m->report, &m->credentials.anchors[i]);
    }
    fputs(" );\n", out);
}

/* IOS applies a local deny in both directions and gm-agent does not, so each entry is written with its mirror. */
static void put_exceptions(FILE *out, struct member *m, const struct ios_statement *map, const char *setting)
{
    const struct ios_statement *reference = ios_child(map, IOS_MAP_ACL);
    struct ios_acl acl = {0}, exceptions = {0};
    ios_acl_read(m->report, reference, strcasecmp(map->line.words[2], "ipv6") == 0, &acl);
    for (size_t i = 0; i < acl.count; i++) {
        struct ios_rule rule = acl.rules[i];
        if (!rule.selector.deny) {
            ios_note(m->report, rule.source, IOS_CHANGED, "omitted: only deny entries are exceptions");
            continue;
        }
        for (size_t k = 0; k < i; k++)
            if (!acl.rules[k].selector.deny && selector_meets(&acl.rules[k].selector, &rule.selector))
                ios_note(m->report, rule.source, IOS_ERROR,
                         "this deny overlaps the permit on line %u; narrow it",
                         acl.rules[k].source->line.number);
        rule.selector.deny = false; /* These lists have no "action". */
        ios_acl_add(m->report, &exceptions, rule);
        ios_acl_add(m->report, &exceptions, (struct ios_rule){selector_mirror(&rule.selector), rule.source});
    }
    if (exceptions.count > GM_DENY_MAX)
        ios_note(m->report, reference, IOS_ERROR, "both directions need %zu entries; the limit is %d",
                 exceptions.count, GM_DENY_MAX);
    if (exceptions.count > 0)
        ios_acl_put(out, 4, setting, &exceptions);
    free(acl.rules);
    free(exceptions.rules);
}

static void put_datapath(FILE *out, struct member *m)
{
    const struct ios_statement *fail_close = ios_named(m->root, IOS_FAIL_CLOSE, m->map->arg[0]);
    bool closed = ios_child(fail_close, IOS_ACTIVATE) != NULL;
    ios_use(m->report, fail_close);
    fprintf(out, "datapath = {\n    backend = \"auto\";\n    tun = \"gdoi%zu\";\n    wan = [", m->instance);
    for (size_t i = 0; i < m->uplink_count; i++)
        fprintf(out, "%s \"wan%zu\"", i > 0 ? "," : "", i);
    fputs(" ]; lan = [ \"lan0\" ]; # Replace these with the Linux interface names.\n", out);
    if (ios_child(m->group, IOS_PASSIVE) != NULL)
        fputs("    direction = \"inbound-optional\";\n", out);
    if (ios_child(m->group, IOS_CLIENT_REVERT) != NULL)
        fputs("    revert = true;\n", out);
    put_exceptions(out, m, m->map, "deny");
    fprintf(out, "    fail_close = %s;", closed ? "true" : "false");
    ios_put_source(out, fail_close);
    if (closed)
        put_exceptions(out, m, fail_close, "fail_close_allow");
    else
        ios_note(m->report, m->map, IOS_ASSUMED,
                 "no fail-close map is active, so traffic passes in cleartext until registration");
    fputs("};\n", out);
}

static void convert_group(struct member *m)
{
    const struct ios_statement *protocol = ios_child(m->group, IOS_CLIENT_PROTOCOL);
    char file[IOS_NAME_MAX];
    struct ios_text text;
    ios_use(m->report, m->group);
    if (ios_chose(protocol, "gikev2"))
        ios_note(m->report, protocol, IOS_ERROR, "the pre-standard G-IKEv2 of IOS is not supported");
    IOS_EACH (limit, m->group, IOS_CLIENT_ALGORITHMS)
        ios_decide(m->report, limit, IOS_DECIDE_RESTRICTION,
                   "gm-agent has no list of acceptable algorithms. Accept to allow all that are not legacy");
    snprintf(file, sizeof(file), "%s/gm-agent.conf", ios_safe_name(m->report, m->group, m->name));
    for (size_t i = 0; i < m->report->result->file_count; i++)
        if (strcmp(m->report->result->files[i].name, file) == 0)
            ios_note(m->report, m->group, IOS_ERROR, "another group is also named %s", m->name);
    if (!find_map_and_uplinks(m) || !ios_text_open(m->report, &text))
        return;
    fputs("# Line numbers refer to the imported IOS configuration. Check this file with gm-agent -t.\ngroup "
          "= {\n    ",
          text.out);
    ios_put_group_identity(text.out, m->report, m->group);
    fputs("};\n# legacy = true; # Required if the group uses SHA-1.\n", text.out);
    put_servers(text.out, m);
    put_credentials(text.out, m, put_local(text.out, m));
    fputs("ike = {\n", text.out);
    ios_ike_put(text.out, &m->ike);
    fputs("};\n", text.out);
    put_datapath(text.out, m);
    fprintf(text.out, "status_socket = \"/run/quorate/gm-agent-%s.sock\";\n", m->name);
    ios_text_save(m->report, &text, file);
}

void ios_member_import(struct ios_report *report, const struct ios_config *config)
{
    struct member m = {.report = report, .root = &config->root};
    ios_ike_read(report, config, &m.ike);
    ios_keys_read(report, config, &m.credentials);
    if (m.ike.uses_certificates)
        ios_anchors_read(report, config, &m.credentials);
    IOS_EACH (group, m.root, IOS_GROUP) {
        m.group = group;
        if (ios_is_selected(report, group))
            convert_group(&m);
        m.instance++;
    }
    ios_credentials_close(&m.credentials);
}
