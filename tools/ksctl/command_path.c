/* command_path.c - "path": the paths between branches. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "tools/ksctl/command.h"

enum { POLL_MS = 250, POLL_MAX = 240 };

static bool has_text(const json_t *object, const char *path, const char *text)
{
    return strcmp(text_at(object, path), text) == 0;
}

static void render_end(FILE *out, const char *label, const json_t *end)
{
    const json_t *routers = value_at(end, "routers");
    fprintf(out, "%-12s%s", label, is_there(end, "branch") ? text_at(end, "branch") : "unknown branch");
    if (is_there(end, "address"))
        fprintf(out, " (%s)", text_at(end, "address"));
    if (is_there(end, "probe_address"))
        fprintf(out, ", probed at %s", text_at(end, "probe_address"));
    fputc('\n', out);
    for (size_t i = 0; json_array_size(routers) > 1 && i < json_array_size(routers); i++)
        fprintf(out, "  Router    %s%s\n", text_at(json_array_get(routers, i), "identity"),
                true_at(json_array_get(routers, i), "answered") ? "" : " (did not answer)");
}

static void render_check(FILE *out, const json_t *check)
{
    if (!is_there(check, "directions"))
        return;
    const char *is_shared = true_at(check, "shared_key") ? "yes" : "no";
    render_end(out, "From", value_at(check, "from"));
    render_end(out, "To", value_at(check, "to"));
    fprintf(out, "Group       %s\nShared key  %s\n", text_at(check, "group"),
            is_there(check, "shared_key") ? is_shared : "unknown");
    for (size_t i = 0; i < 2; i++) {
        const json_t *direction = json_array_get(value_at(check, "directions"), i);
        fprintf(out, "\n%s -> %s: %s\n", text_at(direction, "from"), text_at(direction, "to"),
                text_at(direction, "state"));
        if (has_text(direction, "acl", "unknown"))
            fputs("  ACL       depends on the hosts' addresses\n", out);
        else
            fprintf(out, "  ACL       protects %s of this traffic\n", text_at(direction, "acl"));
        fprintf(out, "  Result    %s\n", text_at(direction, "detail"));
        if (is_there(direction, "remedy"))
            fprintf(out, "  Next step %s\n", text_at(direction, "remedy"));
    }
    fprintf(out, "\n%s\n", text_at(check, "summary"));
}

static enum exit_code send_request(struct ksctl *k, struct client_request request, json_t **out)
{
    request.quiet = true;
    const enum exit_code code = client_send(k->client, request, out);
    if (has_text(*out, "type", "urn:quorate:problem:no-such-path"))
        return refuse(
            k, "no-such-path", 404,
            json_string("this key server's release has no path checks; upgrade all key servers first"));
    if (code != EXIT_DONE && *out != NULL)
        client_explain(k->client, *out);
    return code;
}

static enum exit_code send_ends(struct ksctl *k, enum path route, int turn, json_t **out)
{
    char **from = argument_find(k, "FROM"), **to = argument_find(k, "TO");
    json_t *body =
        json_pack("{s:s, s:s, s:s*, s:o*}", "from", from != NULL ? *from : "any", "to",
                  to != NULL ? *to : "any", "group", k->group, "turn", turn != 0 ? json_integer(turn) : NULL);
    const enum exit_code code = send_request(k, (struct client_request){route, "", "", .body = body}, out);
    json_decref(body);
    return code;
}

static enum exit_code run_turn(struct ksctl *k, int turn, json_t **out)
{
    char id[24];
    enum exit_code code = send_ends(k, PATH_path_check, turn, out);
    snprintf(id, sizeof(id), "%lld", (long long)number_at(*out, "id"));
    for (int i = 0; i < POLL_MAX && code == EXIT_DONE && has_text(*out, "state", "running"); i++) {
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
        json_decref(*out);
        code = client_get(k->client, PATH_path_check_result, id, "", "", false, out);
    }
    return code == EXIT_DONE && !true_at(*out, "ok") ? EXIT_REFUSED : code;
}

/* Any router of a site may carry its traffic, so they take turns to send. The first failure is the result. */
static enum exit_code run_check(struct ksctl *k, json_t **out)
{
    enum exit_code code = run_turn(k, 0, out);
    for (int turn = 1; code == EXIT_DONE && turn < number_at(*out, "turns"); turn++) {
        json_t *next = NULL;
        code = run_turn(k, turn, &next);
        json_decref(code == EXIT_DONE ? next : *out);
        *out = code == EXIT_DONE ? *out : next;
    }
    return code;
}

static enum exit_code run_accept(struct ksctl *k, json_t **out)
{
    /* In "path A B", A is a site. As an abbreviation, it would clear the alarms of B. */
    if (k->word_count == 3 && strcasecmp(k->words[1], "accept") != 0) {
        k->command = &path_commands[0];
        return run_check(k, out);
    }
    return send_ends(k, PATH_path_accept, 0, out);
}

static enum exit_code run_list(struct ksctl *k, json_t **out)
{
    char *group = k->group != NULL ? client_escape(k->client, k->group) : NULL;
    json_t *query = json_sprintf("?state=broken,limited,accepted,unverified&limit=1000%s%s",
                                 k->group != NULL ? "&group=" : "", group != NULL ? group : "");
    const enum exit_code code =
        send_request(k, (struct client_request){PATH_paths, "", "", .query = text_at(query, "")}, out);
    json_decref(query);
    free(group);
    return code;
}

static void render_site(FILE *out, const json_t *end)
{
    const char *site = text_at(end, "site");
    fprintf(out, "%s (%s%s%s)", text_at(end, "branch"), site, *site != '\0' ? ", " : "",
            text_at(end, "network"));
}

static void render_list(FILE *out, const json_t *response)
{
    static const char *const states[] = {"broken", "limited", "accepted", "unverified"};
    const json_t *paths = value_at(response, "paths");
    for (size_t i = 0; i < json_array_size(paths); i++) {
        const json_t *path = json_array_get(paths, i);
        fprintf(out, "%-10s  %s  ", text_at(path, "state"), text_at(path, "group"));
        render_site(out, value_at(path, "from"));
        fputs(" -> ", out);
        render_site(out, value_at(path, "to"));
        if (is_there(path, "largest_packet"))
            fprintf(out, ", up to %lld bytes", (long long)number_at(path, "largest_packet"));
        fprintf(out, "%s%s\n", is_there(path, "since") ? ", since " : "", text_at(path, "since"));
    }
    if (number_at(response, "total") > (json_int_t)json_array_size(paths))
        fprintf(out, "Only the worst %zu are listed.\n", json_array_size(paths));
    fprintf(out, "Paths: %lld working", (long long)number_at(response, "counts.works"));
    for (size_t i = 0; i < ARRAY_LEN(states); i++)
        fprintf(out, ", %lld %s", (long long)number_at(value_at(response, "counts"), states[i]), states[i]);
    fputc('\n', out);
}

static const char accepted[] =
    "Faults accepted: {accepted}. An acceptance ends when the path's state changes.";

const struct command path_commands[] = {
    {"path FROM TO",
     "Check the paths between two branches\n"
     "Each end is a branch's name or a host's address. Shows whether the ACL protects\n"
     "the pair, whether they share a key, and the largest packet that arrives in each\n"
     "direction. Exits with 0 only if full-size packets arrive in both directions.",
     "path Leeds 192.168.14.10", .run = run_check, .render = render_check, .flags = USES_GROUP | IS_CHECK},
    {"path list", "List the probed paths that are faulty or unverified", .run = run_list,
     .render = render_list, .flags = USES_GROUP},
    {"path accept FROM TO",
     "Accept the faults between two sites\n"
     "Clears the alarms of a path that is closed on purpose, in both directions. Each\n"
     "end is a branch's name or a network of \"path list\".",
     "path accept Leeds York", .run = run_accept, .message = accepted, .flags = USES_GROUP},
    {"path accept FROM", "Accept the faults of all paths of a site", "path accept Leeds", .run = run_accept,
     .message = accepted, .flags = USES_GROUP},
    {"path accept --all", "Accept the current faults of all paths", "path accept --all -g G1",
     .run = run_accept, .message = accepted, .flags = USES_GROUP},
    {0},
};
