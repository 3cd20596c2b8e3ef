#include "tools/ios/router_config.h"

#include <string.h>

#include "proto/group/acl_text.h"
#include "server/config/config.h"
#include "storage/group_setting.h"

const char ios_default_proposal[] = "aes256-sha256-ecp256";

/* Returns the index of the first permit in [from, to) that overlaps the entry, or to. */
static size_t find_permit(const struct selector *entries, size_t from, size_t to,
                          const struct selector *entry)
{
    while (from < to && (entries[from].deny || !selector_meets(&entries[from], entry)))
        from++;
    return from;
}

bool ios_local_acl_build(struct ios_local_acl *out, const struct selector *entries, size_t count)
{
    out->count = 0;
    for (size_t i = 0; i < count; i++) {
        if (!entries[i].deny || find_permit(entries, i, count, &entries[i]) == count)
            continue;
        out->conflict.deny = i;
        out->conflict.permit = find_permit(entries, 0, i, &entries[i]);
        if (out->conflict.permit != i)
            return false;
        out->denies[out->count++] = entries[i];
    }
    return true;
}

static bool is_paired(const struct ios_local_acl *acl, const struct selector *deny)
{
    struct selector back = selector_mirror(deny);
    for (size_t i = 0; i < acl->count; i++)
        if (selector_covers(&acl->denies[i], &back))
            return true;
    return addr_is_multicast(&deny->dst.addr);
}

void ios_local_acl_put(FILE *out, const struct ios_local_acl *acl, const char *group)
{
    char text[ACL_TEXT_MAX];
    for (size_t i = 0; i < acl->count; i++)
        if (!is_paired(acl, &acl->denies[i]))
            fprintf(out, "! Warning: a router mirrors \"%s\" inbound; add the reverse entry to the group.\n",
                    acl_text_format(&acl->denies[i], text));
    for (size_t i = 0; i < acl->count; i++) {
        if (i == 0)
            fprintf(out, "%s %s-LOCAL\n",
                    acl->denies[0].src.addr.family == AF_INET6 ? "ipv6 access-list"
                                                               : "ip access-list extended",
                    group);
        fprintf(out, " %s\n", acl_text_format(&acl->denies[i], text));
    }
}

void ios_put_isakmp_policy(FILE *out, const struct ike_suite *suite, bool pre_shared)
{
    static const char *const ciphers[] = {[CIPHER_3DES_CBC] = "3des",
                                          [CIPHER_AES_CBC_128] = "aes 128",
                                          [CIPHER_AES_CBC_192] = "aes 192",
                                          [CIPHER_AES_CBC_256] = "aes 256"};
    static const char *const hashes[] = {
        [HASH_SHA1] = "sha", [HASH_SHA256] = "sha256", [HASH_SHA384] = "sha384", [HASH_SHA512] = "sha512"};
    fprintf(out,
            "crypto isakmp policy 848\n"
            " encryption %s\n"
            " hash %s\n"
            " authentication %s\n"
            " group %u\n"
            " lifetime 1200\n",
            ciphers[suite->cipher], hashes[suite->hash], pre_shared ? "pre-share" : "rsa-sig", suite->group);
}

static const char *find_obstacle(const struct group_config *group, const struct ios_router *router)
{
    if (group->replay_window_ms != 0)
        return "third-party routers do not support the group's time-based anti-replay; set replay.window_ms "
               "= 0";
    if (group->identity.type == ID_FQDN)
        return "IOS identifies a group by a number or an IPv4 address, not by a name";
    for (size_t i = 1; i < group->selector_count; i++)
        if (group->selectors[i].src.addr.family != group->selectors[0].src.addr.family)
            return "IOS needs separate groups for IPv4 and IPv6, and this ACL has both";
    return router->server_count == 0 ? "no key server has an IPv4 address; set node.advertise" : NULL;
}

static void put_warnings(FILE *out, const struct group_config *group, const struct ios_router *router)
{
    bool authorized = group->rule_count == 0;
    for (size_t i = 0; i < group->rule_count; i++)
        authorized |= group->rules[i].is_prefix && prefix_has(&group->rules[i].prefix, &router->address);
    if (!authorized)
        fputs("! Warning: the group's \"members\" list does not include this address.\n", out);
    if (group->enrolled_only)
        fputs("! Warning: the group sets enrolled_only, so this router needs ksctl branch add.\n", out);
    if (!group_sets_replay(group) && group_default_replay_conflict(group) == NULL)
        fputs(
            "! Warning: the group refuses this router while it has anti-replay; set profile = \"routers\".\n",
            out);
    if (group->ack != KEK_ACK_NONE)
        fputs(
            "! Warning: older IOS releases do not send RFC 8263 acknowledgements; set kek.ack = \"none\".\n",
            out);
    if (group->sid_bits != 0)
        fputs("! Warning: AES-GCM requires Suite B support on the router.\n", out);
    if (router->signs_with_ecdsa)
        fputs("! Warning: IOS documents only RSA rekey signatures; set signing.algorithm = \"rsa\".\n", out);
}

static void put_group(FILE *out, const struct group_config *group, const struct ios_router *router,
                      const char *family)
{
    char text[ID_TEXT_MAX];
    fprintf(out, "crypto gdoi group %s%s\n identity %s %s\n", family, group->name,
            group->identity.type == ID_KEY_ID ? "number" : "address ipv4",
            identity_format(&group->identity, text));
    for (size_t i = 0; i < router->server_count; i++)
        fprintf(out, " server address ipv4 %s\n", addr_format(&router->servers[i], text));
    if (group->mode != GROUP_MODE_ENCRYPT)
        fputs(" ! Remove the next line when the group's mode becomes \"encrypt\".\n passive\n", out);
}

static void put_maps(FILE *out, const struct group_config *group, const struct ios_router *router,
                     const char *family, bool has_acl)
{
    const char *name = group->name;
    fprintf(out, "crypto map %s%s 10 gdoi\n set group %s\n", family, name, name);
    if (has_acl)
        fprintf(out, " match address %s-LOCAL\n", name);
    if (router->fail_close) {
        fputs("! Until the router registers, only traffic that this map denies can pass. Include routing "
              "protocols.\n",
              out);
        fprintf(out, "crypto map %s%s gdoi fail-close\n", family, name);
        if (has_acl)
            fprintf(out, " match address %s-LOCAL\n", name);
        fputs(" activate\n", out);
    }
    fputs("! Applying the map starts the registration.\n", out);
    fprintf(out, "interface %s\n %scrypto map %s\nend\n", router->interface, family, name);
}

static bool put_member(FILE *out, const struct group_config *group, const struct ios_router *router,
                       char reason[IOS_REASON_MAX])
{
    const char *obstacle = find_obstacle(group, router),
               *family = group->selectors[0].src.addr.family == AF_INET6 ? "ipv6 " : "";
    struct ios_local_acl acl;
    char text[ADDR_TEXT_MAX];
    if (obstacle != NULL) {
        snprintf(reason, IOS_REASON_MAX, "%s", obstacle);
        return false;
    }
    if (!ios_local_acl_build(&acl, group->selectors, group->selector_count)) {
        snprintf(reason, IOS_REASON_MAX,
                 "a router matches its local ACL first, so deny entry %zu would override permit entry %zu; "
                 "narrow the deny",
                 acl.conflict.deny + 1, acl.conflict.permit + 1);
        return false;
    }
    fprintf(out, "! Member %s of group %s. Based on vendor documentation; not tried on a router.\n",
            addr_format(&router->address, text), group->name);
    put_warnings(out, group, router);
    fputs("! This policy must be among the key servers' ike.proposals; --ike selects another.\n", out);
    ios_put_isakmp_policy(out, &router->ike, true);
    fprintf(out, "! Replace <secret> with the pre-shared key that the cluster has for %s.\n", text);
    for (size_t i = 0; i < router->server_count; i++)
        fprintf(out, "crypto isakmp key <secret> address %s\n", addr_format(&router->servers[i], text));
    ios_local_acl_put(out, &acl, group->name);
    put_group(out, group, router, family);
    put_maps(out, group, router, family, acl.count > 0);
    return true;
}

bool ios_router_config(FILE *out, const char *policy, const struct ios_router *router,
                       char reason[IOS_REASON_MAX])
{
    struct config_text text = {.name = "policy", .text = policy, .len = strlen(policy), .sign_alg = SIGN_RSA};
    struct ksd_config *config = NULL;
    struct conf_error error = {.message = "expected one group"};
    bool valid = config_policy_read(&config, &text, &error) == E_OK && config->group_count == 1;
    if (!valid)
        snprintf(reason, IOS_REASON_MAX, "cannot read its definition: %s", error.message);
    valid = valid && put_member(out, &config->groups[0], router, reason);
    config_free(config);
    return valid;
}
