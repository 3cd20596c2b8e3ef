/* command_gdoi.c - 'show crypto gdoi ...': commands that combine several responses for each group. */
#include <string.h>

#include "base/text/gdoi_features.h"
#include "tools/ksctl/command.h"

/* These extend enum need. With CLUSTER_JSON, --json prints the cluster instead of the groups. */
enum { WITH_CLUSTER = 256, CLUSTER_JSON = 512 };

/* A standalone server is not in the node list. It is shown with priority 1, the default of IOS. */
static void add_standalone(json_t *cluster, const json_t *server, const json_t *groups)
{
    char address[64];
    const char *listen = text_at(server, "listen");
    const char *port = strrchr(listen, ':');
    snprintf(address, sizeof(address), "%.*s", port != NULL ? (int)(port - listen) : 0, listen);
    if (strcmp(address, "0.0.0.0") == 0) /* Members use the address in the policy. */
        snprintf(address, sizeof(address), "%s", text_at(json_array_get(groups, 0), "group.server_address"));
    json_t *node = json_pack("{s:s, s:s, s:s, s:i, s:b, s:b, s:b, s:I, s:I, s:s}", "node_id",
                             text_at(server, "node_id"), "address", address, "role", "voter", "priority", 1,
                             "self", 1, "primary", true_at(server, "primary"), "connected",
                             true_at(server, "live"), "level", number_at(cluster, "level"), "applied_index",
                             number_at(server, "raft.applied_index"), "version", text_at(server, "version"));
    json_array_append_new(json_object_get(cluster, "nodes"), node);
}

static enum exit_code fetch_rest(struct ksctl *k, unsigned needs, const json_t *groups, json_t **server,
                                 json_t **cluster)
{
    enum exit_code code = client_get(k->client, PATH_readyz, "", "", "", true, server);
    if (code == EXIT_REFUSED) /* A server that is not ready still describes itself. */
        code = EXIT_DONE;
    if (code == EXIT_DONE && (needs & WITH_CLUSTER) != 0)
        code = client_get(k->client, PATH_cluster, "", "", "", false, cluster);
    if (*cluster != NULL && !k->json && json_array_size(value_at(*cluster, "nodes")) == 0)
        add_standalone(*cluster, *server, groups);
    return code;
}

static enum exit_code keep_groups_of(struct ksctl *k, const char *member, json_t *groups)
{
    for (size_t i = json_array_size(groups); i-- > 0;)
        if (json_array_size(value_at(json_array_get(groups, i), "members.members")) == 0 &&
            json_array_size(value_at(json_array_get(groups, i), "elsewhere.members")) == 0)
            json_array_remove(groups, i);
    if (json_array_size(groups) != 0)
        return EXIT_DONE;
    return refuse(k, "no-such-member", 404,
                  json_sprintf("member %s is not registered in %s%s; 'ksctl explain gm' can show why", member,
                               k->group != NULL ? "group " : "any group", k->group != NULL ? k->group : ""));
}

static enum exit_code reject_feature(const char *name)
{
    fprintf(stderr, "ksctl: unknown feature \"%s\"; expected one of", name);
    for (size_t i = 0; i < GDOI_FEATURE_COUNT; i++)
        fprintf(stderr, "%s %s", i > 0 ? "," : "", gdoi_features[i].name);
    fputc('\n', stderr);
    return EXIT_USAGE;
}

static enum exit_code fetch_shown(struct ksctl *k, json_t **out)
{
    const unsigned needs = k->command->needs;
    const char *member = k->command->name == NAME_MEMBER ? last_argument(k) : NULL;
    json_t *groups = NULL, *server = NULL, *cluster = NULL;
    if (argument_find(k, "NAME") != NULL && gdoi_feature_find(last_argument(k)) == NULL)
        return reject_feature(last_argument(k));
    if (argument_find(k, "GROUP") != NULL)
        k->group = last_argument(k);
    enum exit_code code = fetch_groups(k, needs, member, &groups);
    if (code == EXIT_DONE && member != NULL)
        code = keep_groups_of(k, member, groups);
    if (code == EXIT_DONE && (!k->json || (needs & CLUSTER_JSON) != 0))
        code = fetch_rest(k, needs, groups, &server, &cluster);
    *out = k->json ? json_incref((needs & CLUSTER_JSON) != 0 ? cluster : groups)
                   : json_pack("{s:O*, s:O*, s:O*}", "groups", groups, "server", server, "cluster", cluster);
    json_decref(groups);
    json_decref(server);
    json_decref(cluster);
    return code;
}

static void print_shown(struct ksctl *k, const json_t *parts)
{
    const struct shown shown = {value_at(parts, "groups"), value_at(parts, "server"),
                                value_at(parts, "cluster"), argument_of(k, "NAME")};
    k->command->render_shown(k->out, &shown);
}

#define PER_GROUP(parts, renderer)                                                                           \
    .run = fetch_shown, .print = print_shown, .needs = (parts), .render_shown = (renderer),                  \
    .flags = USES_GROUP

const struct command gdoi_commands[] = {
    {"show crypto gdoi", "Show groups and their key lifetimes", PER_GROUP(NEED_POLICY, render_gdoi)},
    {"show crypto gdoi detail", "Alias of \"show crypto gdoi\"", PER_GROUP(NEED_POLICY, render_gdoi)},
    {"show crypto gdoi group GROUP", "Show the status of one group", "show crypto gdoi group G1",
     PER_GROUP(NEED_POLICY, render_gdoi_group)},
    {"show crypto gdoi feature", "Show key server and member versions",
     PER_GROUP(NEED_MEMBERS | WITH_CLUSTER, render_feature)},
    {"show crypto gdoi feature NAME", "Show support for a feature", "show crypto gdoi feature suite-b",
     PER_GROUP(NEED_MEMBERS | WITH_CLUSTER, render_feature)},
    {"show crypto gdoi ks", "Show the groups this key server serves", PER_GROUP(NEED_GROUP, render_ks)},
    {"show crypto gdoi ks detail", "Show groups and this server's role",
     PER_GROUP(WITH_CLUSTER, render_ks_detail)},
    {"show crypto gdoi ks policy", "Show key SPIs, algorithms and lifetimes",
     PER_GROUP(NEED_POLICY | WITH_CLUSTER, render_policy)},
    {"show crypto gdoi ks members", "Show members and their rekey counters",
     PER_GROUP(NEED_MEMBERS | NEED_ELSEWHERE | WITH_CLUSTER, render_members)},
    {"show crypto gdoi ks members summary", "List members, one per line",
     PER_GROUP(NEED_MEMBERS | NEED_ELSEWHERE | WITH_CLUSTER, render_members_summary)},
    {"show crypto gdoi ks members MEMBER", "Show one member, by address, name or site",
     "show crypto gdoi ks members 10.1.13.2",
     PER_GROUP(NEED_MEMBERS | NEED_ELSEWHERE | WITH_CLUSTER, render_members), .name = NAME_MEMBER},
    {"show crypto gdoi ks rekey", "Show rekey counters and the next rekey time",
     PER_GROUP(NEED_POLICY | NEED_REKEYS, render_rekey)},
    {"show crypto gdoi ks acl", "Show each group's ACL", PER_GROUP(NEED_GROUP, render_acl)},
    {"show crypto gdoi ks identifier", "Show sender IDs for counter-mode ciphers",
     PER_GROUP(NEED_GROUP, render_identifier)},
    {"show crypto gdoi ks identifier detail", "Show used and remaining sender IDs",
     PER_GROUP(NEED_GROUP, render_identifier_detail)},
    {"show crypto gdoi ks coop", "Show the key servers and the primary",
     PER_GROUP(NEED_UPSTREAM | WITH_CLUSTER | CLUSTER_JSON, render_coop)},
    {"show crypto gdoi ks coop detail", "Show each key server session in detail",
     PER_GROUP(NEED_UPSTREAM | WITH_CLUSTER | CLUSTER_JSON, render_coop_detail)},
    {"show crypto gdoi ks coop version", "Show the cluster protocol version",
     PER_GROUP(WITH_CLUSTER | CLUSTER_JSON, render_coop_version)},
    {"show crypto gdoi ks coop identifier", "Show sender IDs by key server",
     PER_GROUP(WITH_CLUSTER, render_coop_identifier)},
    {"show crypto gdoi ks coop identifier detail", "Show sender ID details by key server",
     PER_GROUP(WITH_CLUSTER, render_coop_identifier)},
    {"show groups", "List groups, one per line", PER_GROUP(NEED_GROUP, render_groups)},
    {0},
};
