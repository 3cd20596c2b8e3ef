/* command_explain.c - "explain gm MEMBER": asks for the facts, and prints the answer. */
#include <string.h>
#include <strings.h>

#include "base/addr.h"
#include "base/ignore.h"
#include "tools/ksctl/command.h"
#include "tools/ksctl/explain_gm.h"

static const char no_peer[] = "0.0.0.0";

static void render(FILE *out, const json_t *answer)
{
    size_t i;
    const json_t *step;
    json_array_foreach(value_at(answer, "steps"), i, step)
    {
        const char *verdict = text_at(step, "verdict");
        const char *mark = strcmp(verdict, "good") == 0   ? "ok"
                           : strcmp(verdict, "open") == 0 ? "-"
                           : strcmp(verdict, "odd") == 0  ? "?"
                                                          : "FAILS";
        fprintf(out, "%-21s %-6s %s\n", text_at(step, "step"), mark, text_at(step, "found"));
        if (text_at(step, "remedy")[0] != '\0')
            fprintf(out, "%-28s %s\n", "", text_at(step, "remedy"));
    }
    const json_t *problems = value_at(answer, "problems");
    fputs(is_there(answer, "health") || json_array_size(problems) > 0 ? "\n" : "", out);
    render_verdict(out, answer);
    for (i = 0; i < json_array_size(problems); i++)
        if (strcmp(text_at(json_array_get(problems, i), "cause"), text_at(answer, "health.cause")) != 0)
            render_problem(out, json_array_get(problems, i), false);
}

/* By its address, whatever it is called. */
static void peer_of(const char *argument, const json_t *groups, char out[ADDR_TEXT_MAX])
{
    size_t i;
    const json_t *entry;
    struct endpoint endpoint;
    struct addr addr;
    snprintf(out, ADDR_TEXT_MAX, "%s", addr_parse(&addr, argument) == E_OK ? argument : no_peer);
    json_array_foreach(groups, i, entry)
    {
        const json_t *member = json_array_get(value_at(entry, "members.members"), 0);
        if (endpoint_parse(&endpoint, text_at(member, "endpoint"), GDOI_PORT_DEFAULT) == E_OK)
            addr_format(&endpoint.addr, out);
    }
}

/* The name of an unlisted peer appears only in the traces of its refusals, as "NAME: reason". */
static void find_refused_peer(struct ksctl *k, const char *name, char out[ADDR_TEXT_MAX])
{
    json_t *response = NULL;
    IGNORE(client_get(k->client, PATH_event_traces, "", "", "?limit=4096&kind=exit", true, &response));
    const json_t *traces = value_at(response, "traces");
    for (size_t i = 0; i < json_array_size(traces); i++) {
        const json_t *trace = json_array_get(traces, i);
        const char *text = text_at(trace, "text");
        if (is_there(trace, "peer") && strncasecmp(text, name, strlen(name)) == 0 &&
            text[strlen(name)] == ':')
            snprintf(out, ADDR_TEXT_MAX, "%s", text_at(trace, "peer"));
    }
    json_decref(response);
}

/* Adds members that are at this address but registered under a name or subject. */
static void add_by_address(struct ksctl *k, const char *argument, json_t *groups)
{
    char query[160], text[ADDR_TEXT_MAX];
    struct addr addr;
    struct endpoint at;
    json_t *found = NULL, *member, *entry;
    size_t i, g;
    if (groups == NULL || addr_parse(&addr, argument) != E_OK)
        return;
    snprintf(query, sizeof(query), "?limit=1000&q=%s", addr_format(&addr, text));
    bool answered = client_get(k->client, PATH_search, "", "", query, true, &found) == EXIT_DONE;
    json_array_foreach(answered ? value_at(found, "members") : NULL, i, member)
    {
        if (endpoint_parse(&at, text_at(member, "endpoint"), GDOI_PORT_DEFAULT) != E_OK ||
            !addr_equal(&at.addr, &addr))
            continue;
        json_array_foreach(groups, g, entry)
        {
            if (strcmp(text_at(entry, "group.name"), text_at(member, "group")) == 0)
                json_array_append(json_object_get(json_object_get(entry, "members"), "members"), member);
        }
    }
    json_decref(found);
}

static enum exit_code explain(struct ksctl *k, json_t **out)
{
    const char *argument = last_argument(k);
    char query[160], peer[ADDR_TEXT_MAX];
    json_t *health = NULL, *cluster = NULL, *groups = NULL, *traces = NULL, *status = NULL;
    enum exit_code code = client_get(k->client, PATH_readyz, "", "", "", true, &health);
    if (code == EXIT_REFUSED) /* not ready, but it tells all the same */
        code = EXIT_DONE;
    if (code == EXIT_DONE &&
        client_get(k->client, PATH_cluster, "", "", "", true, &cluster) == EXIT_UNREACHABLE)
        code = EXIT_UNREACHABLE;
    if (code == EXIT_DONE && true_at(health, "ready"))
        code = fetch_groups(k, NEED_MEMBERS | NEED_REKEYS | NEED_BARRED, argument, &groups);
    add_by_address(k, argument, groups);
    peer_of(is_there(k->named, "address") ? text_at(k->named, "address") : argument, groups, peer);
    if (code == EXIT_DONE && strcmp(peer, no_peer) == 0)
        find_refused_peer(k, argument, peer);
    snprintf(query, sizeof(query), "?limit=4096&peer=%s", peer);
    if (code == EXIT_DONE)
        code = client_get(k->client, PATH_event_traces, "", "", query, false, &traces);
    snprintf(query, sizeof(query), "?address=%s", peer);
    if (code == EXIT_DONE)
        IGNORE(client_get(k->client, PATH_health, "", "", query, true, &status));
    struct explain_facts facts = {.problems = value_at(status, "problems"),
                                  .verdict = value_at(k->named, "health"),
                                  .address = argument,
                                  .group = k->group,
                                  .health = health,
                                  .cluster = cluster,
                                  .groups = groups,
                                  .traces = value_at(traces, "traces")};
    bool gone = code == EXIT_UNREACHABLE && health == NULL; /* which is an answer, too */
    json_t *answer = code == EXIT_DONE || gone ? explain_gm(&facts) : NULL;
    json_object_set(answer, "problems", json_object_get(status, "problems"));
    json_object_set(answer, "health", json_object_get(k->named, "health"));
    *out = answer;
    json_t *all[] = {health, cluster, groups, traces, status};
    for (size_t i = 0; i < sizeof(all) / sizeof(all[0]); i++)
        json_decref(all[i]);
    return code;
}

const struct command explain_commands[] = {
    {"explain gm MEMBER",
     "Diagnose a member step by step\n"
     "MEMBER is an address, name or site. Stops at the first failed check, suggests\n"
     "a fix, and ends with the router's health as in \"branch list\".",
     "explain gm 10.1.13.2", .run = explain, .render = render, .name = NAME_MEMBER,
     .flags = USES_GROUP | IS_CHECK | RUNS_UNREACHABLE},
    {0},
};
