/* command_gdoi.c - 'show crypto gdoi ...': what each command fetches, and what draws it. */
#include <string.h>

#include "base/text/gdoi_features.h"
#include "tools/ksctl/ksctl.h"

/* Beside the parts of groups (enum need): what is said of the server itself. */
enum { WITH_SERVER = 256, WITH_CLUSTER = 512, CLUSTER_JSON = 1024 /* and the JSON is the cluster's */ };

/* A server that belongs to no cluster stands in no table of nodes; it is a key server all the same. 1 is the priority that routers begin with. */
static void add_lone(json_t *cluster, const json_t *server, const json_t *groups)
{
    char address[64];
    const char *listen = text_at(server, "listen");
    const char *port = strrchr(listen, ':');
    snprintf(address, sizeof(address), "%.*s", port != NULL ? (int)(port - listen) : 0, listen);
    if (strcmp(address, "0.0.0.0") ==
        0) /* it listens at all of them; members know the one that the policy has */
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
    if (code == EXIT_REFUSED) /* not ready, but it tells all the same */
        code = EXIT_DONE;
    if (code == EXIT_DONE && (needs & WITH_CLUSTER) != 0)
        code = client_get(k->client, PATH_cluster, "", "", "", false, cluster);
    if (*cluster != NULL && !k->json && json_array_size(value_at(*cluster, "nodes")) == 0)
        add_lone(*cluster, *server, groups);
    return code;
}

static enum exit_code show_member(struct ksctl *k, unsigned needs, const char *member, const char *word,
                                  render_fn render)
{
    json_t *groups = NULL, *server = NULL, *cluster = NULL;
    enum exit_code code = fetch_groups(k, needs & (WITH_SERVER - 1), member, &groups);
    if (code == EXIT_DONE && member != NULL) {
        for (size_t i = json_array_size(groups); i-- > 0;)
            if (json_array_size(value_at(json_array_get(groups, i), "members.members")) == 0 &&
                json_array_size(value_at(json_array_get(groups, i), "elsewhere.members")) == 0)
                json_array_remove(groups, i);
        if (json_array_size(groups) == 0) {
            fprintf(stderr, "ksctl: member %s is not registered in %s%s; 'ksctl explain gm' can show why\n",
                    member, k->group != NULL ? "group " : "any group", k->group != NULL ? k->group : "");
            code = EXIT_REFUSED;
        }
    }
    if (code == EXIT_DONE && (!k->json || (needs & CLUSTER_JSON) != 0))
        code = fetch_rest(k, needs, groups, &server, &cluster);
    struct shown shown = {groups, server, cluster, word};
    if (code == EXIT_DONE && k->json)
        print_json(k, (needs & CLUSTER_JSON) != 0 ? cluster : groups);
    else if (code == EXIT_DONE)
        render(k->out, &shown);
    json_decref(groups);
    json_decref(server);
    json_decref(cluster);
    return code;
}

#define SHOW(name, needs, render)                                                                            \
    static enum exit_code show_##name(struct ksctl *k, const char *argument)                                 \
    {                                                                                                        \
        (void)argument;                                                                                      \
        return show_member(k, needs, NULL, "", render);                                                      \
    }
SHOW(gdoi, NEED_POLICY, render_gdoi)
SHOW(ks, NEED_GROUP, render_ks)
SHOW(ks_detail, NEED_GROUP | WITH_SERVER | WITH_CLUSTER, render_ks_detail)
SHOW(policy, NEED_POLICY | WITH_SERVER | WITH_CLUSTER, render_policy)
SHOW(members, NEED_MEMBERS | NEED_ELSEWHERE | WITH_CLUSTER, render_members)
SHOW(members_summary, NEED_MEMBERS | NEED_ELSEWHERE | WITH_CLUSTER, render_members_summary)
SHOW(rekey, NEED_POLICY | NEED_REKEYS, render_rekey)
SHOW(acl, NEED_GROUP, render_acl)
SHOW(coop, NEED_UPSTREAM | WITH_CLUSTER | CLUSTER_JSON, render_coop)
SHOW(coop_detail, NEED_UPSTREAM | WITH_CLUSTER | CLUSTER_JSON, render_coop_detail)
SHOW(coop_version, NEED_GROUP | WITH_CLUSTER | CLUSTER_JSON, render_coop_version)
SHOW(coop_identifier, NEED_GROUP | WITH_CLUSTER, render_coop_identifier)
SHOW(identifier, NEED_GROUP, render_identifier)
SHOW(identifier_detail, NEED_GROUP, render_identifier_detail)
SHOW(feature, NEED_MEMBERS | WITH_CLUSTER, render_feature)
SHOW(groups, NEED_GROUP, render_groups)
#undef SHOW

static enum exit_code show_one_member(struct ksctl *k, const char *argument)
{
    return show_member(k, NEED_MEMBERS | NEED_ELSEWHERE | WITH_CLUSTER, argument, "", render_members);
}

static enum exit_code show_group(struct ksctl *k, const char *argument)
{
    k->group = argument;
    return show_member(k, NEED_POLICY, NULL, "", render_gdoi_group);
}

static enum exit_code show_one_feature(struct ksctl *k, const char *argument)
{
    if (gdoi_feature_find(argument) != NULL)
        return show_member(k, NEED_MEMBERS | WITH_CLUSTER, NULL, argument, render_feature);
    fprintf(stderr, "ksctl: unknown feature \"%s\"; expected one of", argument);
    for (size_t i = 0; i < GDOI_FEATURE_COUNT; i++)
        fprintf(stderr, "%s %s", i > 0 ? "," : "", gdoi_features[i].name);
    fputc('\n', stderr);
    return EXIT_USAGE;
}

const struct command gdoi_commands[] = {
    {"show crypto gdoi", show_gdoi, "Show groups and their key lifetimes", NULL},
    {"show crypto gdoi detail", show_gdoi, "Alias of \"show crypto gdoi\"", NULL},
    {"show crypto gdoi group GROUP", show_group, "Show the status of one group", "show crypto gdoi group G1"},
    {"show crypto gdoi feature", show_feature, "Show key server and member versions", NULL},
    {"show crypto gdoi feature NAME", show_one_feature, "Show support for a feature",
     "show crypto gdoi feature suite-b"},
    {"show crypto gdoi ks", show_ks, "Show the groups this key server serves", NULL},
    {"show crypto gdoi ks detail", show_ks_detail, "Show groups and this server's role", NULL},
    {"show crypto gdoi ks policy", show_policy, "Show key SPIs, algorithms and lifetimes", NULL},
    {"show crypto gdoi ks members", show_members, "Show members and their rekey counters", NULL},
    {"show crypto gdoi ks members summary", show_members_summary, "List members, one per line", NULL},
    {"show crypto gdoi ks members MEMBER", show_one_member, "Show one member, by address, name or site",
     "show crypto gdoi ks members 10.1.13.2"},
    {"show crypto gdoi ks rekey", show_rekey, "Show rekey counters and the next rekey time", NULL},
    {"show crypto gdoi ks acl", show_acl, "Show each group's ACL", NULL},
    {"show crypto gdoi ks identifier", show_identifier, "Show sender IDs for counter-mode ciphers", NULL},
    {"show crypto gdoi ks identifier detail", show_identifier_detail, "Show used and remaining sender IDs",
     NULL},
    {"show crypto gdoi ks coop", show_coop, "Show the key servers and the primary", NULL},
    {"show crypto gdoi ks coop detail", show_coop_detail, "Show each key server session in detail", NULL},
    {"show crypto gdoi ks coop version", show_coop_version, "Show the cluster protocol version", NULL},
    {"show crypto gdoi ks coop identifier", show_coop_identifier, "Show sender IDs by key server", NULL},
    {"show crypto gdoi ks coop identifier detail", show_coop_identifier,
     "Show sender ID details by key server", NULL},
    {"show groups", show_groups, "List groups, one per line", NULL},
};
const size_t gdoi_command_count = sizeof(gdoi_commands) / sizeof(gdoi_commands[0]);
