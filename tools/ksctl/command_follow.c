/* command_follow.c - groups that use the keys of key servers outside the cluster. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "tools/ksctl/command.h"

enum { LINE_MAX_LEN = 512, WORD_MAX_LEN = 64 };

static const char *member_state(const json_t *told)
{
    const char *state = text_at(told, "member.state");
    if (strcmp(state, "following") == 0)
        return "registered upstream, receiving rekeys";
    if (strcmp(state, "joining") == 0)
        return "registering upstream";
    return strcmp(state, "watching") == 0 ? "probing upstream once a minute; 'upstream follow' resumes "
                                            "following, 'upstream lead' stops probing"
                                          : "no key available from upstream";
}

static void print_member(FILE *out, const json_t *told)
{
    if (strcmp(text_at(told, "why"), "elected") == 0) {
        fprintf(out, "  Keys arrive in announcements; see 'ksctl show crypto gdoi ks coop'\n");
        return;
    }
    if (!is_there(told, "primary") && !is_there(told, "member")) {
        fprintf(out, "  No quorum    : upstream is not contacted; members keep their current keys\n");
        return;
    }
    if (!is_there(told, "member")) {
        fprintf(out, "  The primary, %s, holds the upstream registration; query it for details\n",
                text_at(told, "primary"));
        return;
    }
    fprintf(out, "  State        : %s\n", member_state(told));
    fprintf(out, "  Server       : %s", text_at(told, "member.server"));
    if (strcmp(text_at(told, "member.registered_as"), "none") != 0)
        fprintf(out, ", as %s", text_at(told, "member.registered_as"));
    fputc('\n', out);
    if (is_there(told, "member.heard_s"))
        fprintf(out, "  Last heard   : %lld s ago\n", (long long)number_at(told, "member.heard_s"));
    if (is_there(told, "member.rekey_s"))
        fprintf(out, "  Last rekey   : %lld s ago, sequence number %lld\n",
                (long long)number_at(told, "member.rekey_s"), (long long)number_at(told, "member.rekey_seq"));
    if (strcmp(text_at(told, "keys_made"), "there") == 0)
        fprintf(out, "  Next key     : requested in %lld s unless a rekey arrives first\n",
                (long long)number_at(told, "member.next_s"));
    if (number_at(told, "member.refused") != 0)
        fprintf(out, "  Refused      : %lld messages\n", (long long)number_at(told, "member.refused"));
    if (*text_at(told, "member.why") != '\0')
        fprintf(out, "! %s\n", text_at(told, "member.why"));
}

static void print_upstream(FILE *out, const json_t *told)
{
    size_t i;
    const json_t *at;
    bool there = strcmp(text_at(told, "keys_made"), "there") == 0;
    fprintf(out, "Group %s: traffic keys are generated %s", text_at(told, "group"),
            there ? "by key servers outside the cluster" : "here");
    if (is_there(told, "since"))
        fprintf(out, " (term %lld), since %s", (long long)number_at(told, "term"), text_at(told, "since"));
    fputc('\n', out);
    if (strcmp(text_at(told, "why"), "given") == 0)
        fprintf(out, "  Handed over  : the highest-priority reachable peer takes over; see 'ksctl show "
                     "crypto gdoi ks coop'\n");
    if (!is_there(told, "identity"))
        return;
    fprintf(out, "  Key servers  :");
    json_array_foreach(json_object_get(told, "servers"), i, at) fprintf(out, " %s", json_string_value(at));
    fprintf(out, ", upstream group %s\n", text_at(told, "identity"));
    if (there && strcmp(text_at(told, "why"), "elected") == 0)
        fprintf(out, "  If they fail : the highest-priority remaining key server generates the keys\n");
    else if (there)
        fprintf(out, "  If they fail : %s\n",
                strcmp(text_at(told, "on_loss"), "hold") == 0
                    ? "members have no key after the last one expires (hold)"
                    : "this cluster generates keys before the last one expires (lead)");
    if (there || is_there(told, "member"))
        print_member(out, told);
    json_array_foreach(json_object_get(told, "keys"), i, at) fprintf(
        out, "  Key          : %s %s, %lld s left%s\n", text_at(at, "spi"), text_at(at, "transform"),
        (long long)number_at(at, "remaining_s"), true_at(at, "told") ? "" : ", not yet sent to members");
    json_array_foreach(json_object_get(told, "warnings"), i, at)
        fprintf(out, "! Upstream traffic keys: %s\n", json_string_value(at));
    if (true_at(told, "policy_waits"))
        fprintf(out, "! A policy change is pending until the next upstream key\n");
}

/* States when the cluster's members lose contact with those that remain upstream. */
static void print_lead_effect(struct ksctl *k, const json_t *response)
{
    const char *group = argument_of(k, "GROUP");
    const long long left = strtoll(option_of(k, "--left"), NULL, 10);
    print_upstream(k->out, response);
    json_t *told = NULL;
    const json_t *teks = NULL, *last = NULL;
    if (client_get(k->client, PATH_policy, group, "", "", true, &told) == EXIT_DONE)
        teks = json_object_get(told, "teks");
    last = json_array_get(teks, json_array_size(teks) - 1);
    fprintf(k->out, "The current key stays valid for at most %lld s; this cluster generates the next one.\n",
            (long long)number_at(last, "remaining_s"));
    if (left != 0)
        fprintf(k->out,
                "After that, members of this cluster cannot exchange traffic with the members still upstream "
                "(%lld).\n",
                left);
    fprintf(k->out, "To undo: ksctl upstream follow %s\n", group);
    json_decref(told);
}

static enum exit_code get_all(struct ksctl *k, json_t **out)
{
    json_t *groups, *all = json_array();
    const json_t *one;
    size_t i;
    enum exit_code code = fetch_groups(k, NEED_GROUP, NULL, &groups);
    json_array_foreach(groups, i, one)
    {
        json_t *told = NULL;
        if (code == EXIT_DONE)
            code = client_get(k->client, PATH_upstream, text_at(one, "group.name"), "", "", false, &told);
        if (code == EXIT_DONE)
            json_array_append(all, told);
        json_decref(told);
    }
    json_decref(groups);
    *out = all;
    return code;
}

static void render_all(FILE *out, const json_t *all)
{
    for (size_t i = 0; i < json_array_size(all); i++)
        print_upstream(out, json_array_get(all, i));
}

/* An answer to group's GET; NULL: none, as of a server of before. */
static json_t *look_at(struct ksctl *k, const char *group)
{
    json_t *told;
    if (client_get(k->client, PATH_upstream, group, "", "", true, &told) == EXIT_DONE)
        return told;
    json_decref(told);
    return NULL;
}

bool follows_others(struct ksctl *k, const char *group)
{
    json_t *told = look_at(k, group);
    bool there = strcmp(text_at(told, "keys_made"), "there") == 0;
    json_decref(told);
    return there;
}

void put_upstream(FILE *out, const json_t *told)
{
    static const char indent[] = "                ";
    const json_t *keys = json_object_get(told, "keys"),
                 *last = json_array_get(keys, json_array_size(keys) - 1);
    const char *first = json_string_value(json_array_get(json_object_get(told, "servers"), 0));
    bool known = is_there(told, "member");
    if (number_at(told, "term") == 0 || first == NULL)
        return;
    fprintf(out, "        Upstream Session:\n");
    fprintf(out, "%sUpstream Address: %s\n", indent, known ? text_at(told, "member.server") : first);
    if (known)
        fprintf(out, "%sUpstream Status: %s\n", indent,
                strcmp(text_at(told, "member.state"), "following") == 0 ? "Alive"
                : strcmp(text_at(told, "member.state"), "joining") == 0 ? "Unknown"
                                                                        : "Dead");
    fprintf(out, "%sKeys generated: %s (term %lld), since %s\n", indent, text_at(told, "keys_made"),
            (long long)number_at(told, "term"), text_at(told, "since"));
    if (known && is_there(told, "member.rekey_s"))
        fprintf(out, "%sRegistered as: %s, last rekey seq %lld, %lld sec ago\n", indent,
                text_at(told, "member.registered_as"), (long long)number_at(told, "member.rekey_seq"),
                (long long)number_at(told, "member.rekey_s"));
    if (last != NULL)
        fprintf(out, "%sKeys received: %zu, last spi %s, expires in %lld sec\n", indent,
                json_array_size(keys), text_at(last, "spi"), (long long)number_at(last, "remaining_s"));
}

/* ---- who is where ---- */

/* The addresses in the text of a router's 'show crypto gdoi ks members'. NULL: none can be read. */
static json_t *listed_in(const char *path)
{
    static const char label[] = "Group Member ID";
    char line[LINE_MAX_LEN], word[WORD_MAX_LEN];
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        fprintf(stderr, "ksctl: %s: %s\n", path, strerror(errno));
        return NULL;
    }
    json_t *list = json_array();
    while (fgets(line, sizeof(line), file) != NULL) {
        const char *at = strstr(line, label);
        at = at != NULL ? strchr(at, ':') : NULL;
        if (at != NULL && sscanf(at + 1, " %63[0-9a-zA-Z.:_-]", word) == 1)
            json_array_append_new(list, json_string(word));
    }
    fclose(file);
    if (json_array_size(list) != 0)
        return list;
    fprintf(
        stderr,
        "ksctl: %s: expected the upstream server's 'show crypto gdoi ks members' output, found no \"%s\"\n",
        path, label);
    json_decref(list);
    return NULL;
}

static bool has(const json_t *list, const char *name)
{
    size_t i;
    const json_t *at;
    json_array_foreach(list, i, at) if (strcasecmp(json_string_value(at), name) == 0) return true;
    return false;
}

static void sort_out(const json_t *from, const json_t *other, json_t *alone, json_t *both)
{
    size_t i;
    json_t *at;
    json_array_foreach(from, i, at) json_array_append(has(other, json_string_value(at)) ? both : alone, at);
}

static void print_list(FILE *out, const char *what, const json_t *list)
{
    size_t i;
    const json_t *at;
    fprintf(out, "%s: %zu\n", what, json_array_size(list));
    json_array_foreach(list, i, at) fprintf(out, "  %s\n", json_string_value(at));
}

/* servers: of this cluster. They register there as members, to be told the keys, and are no sites. */
static json_t *sorted_out(const json_t *there, const json_t *here, const json_t *servers)
{
    json_t *answer = json_pack("{s:[], s:[], s:[], s:[]}", "only_there", "only_here", "both", "key_servers"),
           *twice = json_array(), *sites = json_array();
    sort_out(there, servers, sites, json_object_get(answer, "key_servers"));
    sort_out(sites, here, json_object_get(answer, "only_there"), json_object_get(answer, "both"));
    json_decref(sites);
    sort_out(here, there, json_object_get(answer, "only_here"), twice);
    json_decref(twice);
    return answer;
}

static void print_compared(FILE *out, const json_t *answer)
{
    print_list(out, "Registered only upstream", json_object_get(answer, "only_there"));
    print_list(out, "In both lists (a member that has moved stays listed for a while)",
               json_object_get(answer, "both"));
    print_list(out, "Registered only with this cluster", json_object_get(answer, "only_here"));
    if (json_array_size(json_object_get(answer, "key_servers")) != 0)
        print_list(out, "Key servers of this cluster (not counted as members)",
                   json_object_get(answer, "key_servers"));
}

/* *out: {"only_there", "only_here", "both", "key_servers"}, or NULL. */
static enum exit_code sort_members(struct ksctl *k, const char *path, json_t **out)
{
    json_t *groups, *cluster = NULL, *here = json_array(), *servers = json_array();
    const json_t *member;
    size_t i;
    k->group = argument_of(k, "GROUP");
    enum exit_code code = fetch_groups(k, NEED_MEMBERS, NULL, &groups);
    if (code == EXIT_DONE)
        code = client_get(k->client, PATH_cluster, "", "", "", false, &cluster);
    json_t *there = code == EXIT_DONE ? listed_in(path) : NULL;
    json_array_foreach(json_object_get(cluster, "nodes"), i, member)
        json_array_append_new(servers, json_string(text_at(member, "address")));
    json_t *upstream = there != NULL ? look_at(k, k->group) : NULL;
    if (is_there(upstream, "member")) /* A standalone server has no address in the node list. */
        json_array_append_new(servers, json_string(text_at(upstream, "member.registered_as")));
    json_decref(upstream);
    json_array_foreach(value_at(json_array_get(groups, 0), "members.members"), i, member)
        json_array_append_new(here, json_string(text_at(member, "identity")));
    *out = there != NULL ? sorted_out(there, here, servers) : NULL;
    json_decref(groups);
    json_decref(cluster);
    json_decref(servers);
    json_decref(there);
    json_decref(here);
    return code == EXIT_DONE && *out == NULL ? EXIT_REFUSED : code;
}

static enum exit_code compare(struct ksctl *k, json_t **out)
{
    return sort_members(k, last_argument(k), out);
}

/* Only if as many are left as the operator thinks. */
static enum exit_code lead(struct ksctl *k, json_t **out)
{
    const char *expected = option_of(k, "--left"), *list = option_of(k, "--list");
    json_t *answer;
    if (list == NULL)
        return command_send(k, number_body("left", expected), out);
    enum exit_code code = sort_members(k, list, &answer);
    const json_t *left = json_object_get(answer, "only_there");
    size_t count = json_array_size(left);
    char number[WORD_MAX_LEN];
    snprintf(number, sizeof(number), "%zu", count);
    if (code == EXIT_DONE && strcmp(number, expected) != 0) {
        fprintf(stderr,
                "ksctl: nothing was changed: --left is %s, but the list shows %s registered only upstream\n",
                expected, number);
        print_list(stderr, "Registered only upstream", left);
        code = EXIT_REFUSED;
    }
    json_decref(answer);
    return code == EXIT_DONE ? command_send(k, number_body("left", expected), out) : code;
}

const struct command follow_commands[] = {
    {"show upstream", "Show the source of each group's traffic keys", .run = get_all, .render = render_all,
     .flags = USES_GROUP},
    {"show upstream GROUP", "Show the source of one group's traffic keys", "show upstream G1",
     .route = PATH_upstream, .render = print_upstream},
    {"upstream follow [GROUP]",
     "Use the traffic keys of upstream key servers\n"
     "The servers are listed in the group's \"upstream\" setting in ksd.conf. See\n"
     "docs/cisco/migrate.md.",
     "upstream follow G1", .route = PATH_upstream_follow, .render = print_upstream},
    {"upstream lead [GROUP] --left N [--list FILE]",
     "Generate the traffic keys in this cluster again\n"
     "N confirms how many members remain upstream. From the next key on, they\n"
     "cannot exchange traffic with this cluster's members. With --list, refused\n"
     "unless exactly N members in FILE are registered only upstream.",
     "upstream lead G1 --left 0", .route = PATH_upstream_lead, .run = lead, .print = print_lead_effect},
    {"upstream compare [GROUP] FILE",
     "Compare upstream and local member lists\n"
     "FILE holds the upstream server's \"show crypto gdoi ks members\" output.",
     "upstream compare G1 members.txt", .run = compare, .render = print_compared},
    {0},
};
