/* command_group.c - ksctl group add, and the ACL that its option --protect stands for. */
#include <string.h>

#include "base/map.h"
#include "tools/ksctl/command.h"

enum {
    ACL_ENTRY_MAX = 256,
    NETWORK_MAX = 32, /* More networks always need more than ACL_ENTRY_MAX entries. */
    DERIVED_IDENTITY_MIN = 100000,
};

struct networks {
    struct prefix all[NETWORK_MAX];
    size_t count;
};

static bool prefixes_overlap(const struct prefix *a, const struct prefix *b)
{
    return prefix_covers(a, b) || prefix_covers(b, a);
}

static const struct prefix *find_overlap(const struct networks *networks, const struct prefix *prefix)
{
    for (size_t i = 0; i < networks->count; i++)
        if (prefixes_overlap(&networks->all[i], prefix))
            return &networks->all[i];
    return nullptr;
}

/* Returns why the text is not a network, or NULL. */
static const char *parse_network(const char *text, struct prefix *out)
{
    char part[PREFIX_TEXT_MAX];
    const char *slash = strchr(text, '/');
    if (slash != nullptr && prefix_parse(out, text) == E_OK) {
        const bool is_multicast =
            addr_is_multicast(&out->addr) && out->bits >= (out->addr.family == AF_INET ? 4 : 8);
        return is_multicast ? "multicast requires a policy file" : nullptr;
    }
    /* The length is checked with the unspecified address of the same family. */
    snprintf(part, sizeof(part), "%.*s", (int)strcspn(text, "/"), text);
    if (slash != nullptr && addr_parse(&out->addr, part) == E_OK) {
        snprintf(part, sizeof(part), "%s%.8s", out->addr.family == AF_INET ? "0.0.0.0" : "::", slash);
        if (prefix_parse(out, part) == E_OK)
            return "the address has host bits set; use the address of the network";
    }
    return "expected a prefix such as 10.0.0.0/8 or fd00::/48";
}

static bool add_network(struct networks *networks, const char *text)
{
    char other[PREFIX_TEXT_MAX];
    struct prefix prefix;
    const char *fault = parse_network(text, &prefix);
    if (fault == nullptr && networks->count == NETWORK_MAX)
        fault = "too many prefixes; combine them into shorter prefixes";
    if (fault != nullptr) {
        fprintf(stderr, "ksctl: --protect %s: %s\n", text, fault);
        return false;
    }
    const struct prefix *overlap = find_overlap(networks, &prefix);
    if (overlap != nullptr)
        fprintf(stderr, "ksctl: --protect %s overlaps %s; give only the larger network\n", text,
                prefix_format(overlap, other));
    networks->all[networks->count++] = prefix;
    return overlap == nullptr;
}

/* Returns an entry for each pair of networks of one address family, or NULL after printing an error. */
static json_t *read_acl(const struct ksctl *k, struct networks *networks)
{
    char src[PREFIX_TEXT_MAX], dst[PREFIX_TEXT_MAX];
    for (size_t i = 0; i < k->arguments->option_count; i++) {
        char *list = k->arguments->options[i].value;
        while (strcmp(k->arguments->options[i].name, "--protect") == 0 && list != nullptr)
            if (!add_network(networks, strsep(&list, ",")))
                return nullptr;
    }
    json_t *acl = json_array();
    const struct prefix *end = networks->all + networks->count;
    for (const struct prefix *from = networks->all; from < end; from++)
        for (const struct prefix *to = networks->all; to < end; to++)
            if (from->addr.family == to->addr.family)
                json_array_append_new(acl, json_pack("{s:s, s:s}", "src", prefix_format(from, src), "dst",
                                                     prefix_format(to, dst)));
    if (json_array_size(acl) <= ACL_ENTRY_MAX)
        return acl;
    fprintf(stderr,
            "ksctl: --protect: these prefixes need %zu ACL entries, and the limit is %d; combine them into "
            "shorter prefixes\n",
            json_array_size(acl), ACL_ENTRY_MAX);
    json_decref(acl);
    return nullptr;
}

static enum exit_code show_acl(struct ksctl *k, json_t **out)
{
    *out = json_pack("{s:o}", "entries", read_acl(k, &(struct networks){}));
    return *out != nullptr ? EXIT_DONE : EXIT_USAGE;
}

static void render_entries(FILE *out, const json_t *response)
{
    const json_t *entries = value_at(response, "entries");
    for (size_t i = 0; i < json_array_size(entries); i++)
        fprintf(out, "permit %s %s\n", text_at(json_array_get(entries, i), "src"),
                text_at(json_array_get(entries, i), "dst"));
}

static bool meets_networks(const json_t *entry, const char *side, const struct networks *networks)
{
    struct prefix prefix;
    return prefix_parse(&prefix, text_at(entry, side)) == E_OK && find_overlap(networks, &prefix) != nullptr;
}

static enum exit_code check_existing(struct ksctl *k, const json_t *group, const struct networks *networks)
{
    const char *name = text_at(group, "name");
    const json_t *acl = value_at(group, "policy");
    if (strcmp(name, argument_of(k, "NAME")) == 0)
        return refuse(k, "conflict", 409,
                      json_sprintf("group %s already exists; change it with ksctl policy apply", name));
    for (size_t i = 0; i < json_array_size(acl) && option_of(k, "--yes") == nullptr; i++) {
        const json_t *entry = json_array_get(acl, i);
        if (strcmp(text_at(entry, "action"), "deny") != 0 && meets_networks(entry, "src", networks) &&
            meets_networks(entry, "dst", networks))
            return refuse(
                k, "confirmation-required", 409,
                json_sprintf("the ACL overlaps that of group %s (%s to %s), and sites in different groups "
                             "cannot exchange such traffic; if the networks are separate, add --yes",
                             name, text_at(entry, "src"), text_at(entry, "dst")));
    }
    return EXIT_DONE;
}

/* The lowest free number could be that of a deleted group, whose keys and routers the new one would inherit. */
static json_t *choose_identity(const struct ksctl *k)
{
    const char *given = option_of(k, "--identity");
    json_int_t number = 0;
    if (given != nullptr)
        return number_parse(given, &number) ? json_integer(number) : json_string(given);
    const uint64_t hash = map_hash((const uint64_t[2]){}, bytes_of_text(argument_of(k, "NAME")));
    return json_integer((json_int_t)(DERIVED_IDENTITY_MIN + (hash % (INT32_MAX - DERIVED_IDENTITY_MIN))));
}

static json_t *choose_address(struct ksctl *k, const json_t *groups)
{
    json_t *cluster = nullptr;
    const char *address = option_of(k, "--address");
    if (address == nullptr)
        address = text_at(json_array_get(groups, 0), "server_address");
    if (address[0] == '\0' && client_get(k->client, PATH_cluster, "", "", "", false, &cluster) == EXIT_DONE)
        address = text_at(node_self(cluster), "address");
    json_t *chosen = address[0] != '\0' ? json_string(address) : nullptr;
    if (chosen == nullptr)
        fputs("ksctl: the key server's address is not known; give it with --address\n", stderr);
    json_decref(cluster);
    return chosen;
}

/* The key server supplies the timers. The change is bound to the revision that was checked. */
static enum exit_code add(struct ksctl *k, json_t **out)
{
    struct networks networks = {};
    json_t *policy = nullptr, *acl = read_acl(k, &networks);
    if (acl == nullptr)
        return EXIT_USAGE;
    enum exit_code code = client_get(k->client, PATH_policy_show, "", "", "", false, &policy);
    const json_t *groups = value_at(policy, "groups");
    for (size_t i = 0; i < json_array_size(groups) && code == EXIT_DONE; i++)
        code = check_existing(k, json_array_get(groups, i), &networks);
    json_t *address = code == EXIT_DONE ? choose_address(k, groups) : nullptr;
    if (code == EXIT_DONE && address == nullptr)
        code = EXIT_USAGE;
    if (code == EXIT_DONE) {
        json_t *body = json_pack("{s:{s:{s:o, s:o, s:b, s:s*, s:O}}}", "groups", argument_of(k, "NAME"),
                                 "identity", choose_identity(k), "server_address", address, "enrolled_only",
                                 true, "mode", option_of(k, "--mode"), "policy", acl);
        code = policy_send_patch(k, body, number_at(policy, "revision"), out);
        json_decref(body);
    }
    json_decref(policy);
    json_decref(acl);
    return code;
}

const struct command group_commands[] = {
    {"group add NAME --protect PREFIX [--mode MODE] [--identity N] [--address IP] [--dry-run] [--yes] "
     "[--readmit]",
     "Create a group with its own keys\n"
     "It admits only the routers that are enrolled or provisioned for it.\n"
     "  --protect PREFIX  encrypt traffic within and between these networks;\n"
     "                    repeat the option, or separate the prefixes by commas\n"
     "  --mode MODE       receive-only if the WAN is in use (default: encrypt)\n"
     "  --identity N      the number that members request (default: from NAME)\n"
     "  --address IP      the source of rekeys (default: that of the first group)\n"
     "  --dry-run         preview the change\n"
     "  --yes             accept an ACL that overlaps another group's\n"
     "  --readmit         re-create a deleted group, whose routers regain access",
     "group add G2 --protect 172.16.0.0/12", .run = add, .print = policy_print_outcome},
    {"group acl --protect PREFIX",
     "Print the ACL that protects these networks\n"
     "Checks the prefixes as 'group add' does, and needs no key server.",
     "group acl --protect 10.0.0.0/8,fd00::/48", .run = show_acl, .render = render_entries},
    {},
};
