/* command_path.c - "path": the paths between branches. */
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

static enum exit_code run_check(struct ksctl *k, json_t **out)
{
    char id[24];
    json_t *body = json_pack("{s:s, s:s, s:s*}", "from", argument_of(k, "FROM"), "to", argument_of(k, "TO"),
                             "group", k->group);
    enum exit_code code = client_send(
        k->client, (struct client_request){PATH_path_check, "", "", .body = body, .quiet = true}, out);
    json_decref(body);
    if (has_text(*out, "type", "urn:quorate:problem:no-such-path"))
        return refuse(
            k, "no-such-path", 404,
            json_string("this key server's release has no path checks; upgrade all key servers first"));
    if (code != EXIT_DONE && *out != NULL)
        client_explain(k->client, *out);
    snprintf(id, sizeof(id), "%lld", (long long)number_at(*out, "id"));
    for (int i = 0; i < POLL_MAX && code == EXIT_DONE && has_text(*out, "state", "running"); i++) {
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
        json_decref(*out);
        code = client_get(k->client, PATH_path_check_result, id, "", "", false, out);
    }
    return code == EXIT_DONE && !true_at(*out, "ok") ? EXIT_REFUSED : code;
}

const struct command path_commands[] = {
    {"path FROM TO",
     "Check the paths between two branches\n"
     "Each end is a branch's name or a host's address. Shows whether the ACL protects\n"
     "the pair, whether they share a key, and the largest packet that arrives in each\n"
     "direction. Exits with 0 only if full-size packets arrive in both directions.",
     "path Leeds 192.168.14.10", .run = run_check, .render = render_check, .flags = USES_GROUP | IS_CHECK},
    {0},
};
