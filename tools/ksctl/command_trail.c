/* command_trail.c - event traces and debugging, by the words of routers. */
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/trail/trail_show.h"
#include "tools/ksctl/ksctl.h"

enum {
    PAGE = 4096,
    PAGES_MAX = 1300,
    WORDS_BEFORE = 4 /* show monitor event-trace gdoi */,
    LINE_MAX_OCTETS = 256
};

static void render_parameters(FILE *out, const struct trail_request *request, const json_t *answer)
{
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        if ((request->kinds >> i & 1) != 0)
            fprintf(out, "%s: Trace has %lld entries\n", trail_kind_name((enum trail_kind)i),
                    (long long)number_at(value_at(answer, "entries"), trail_kind_name((enum trail_kind)i)));
    fprintf(out, "Stacktrace is enabled for errors\n");
}

/* The start of the server, if times are to count from there. */
static enum exit_code begin(struct ksctl *k, struct trail_request *request, json_t **first)
{
    enum exit_code code = client_get(k->client, PATH_event_traces, "", "", "?limit=1", false, first);
    if (code == EXIT_DONE && request->from_boot)
        request->from_ms += ms_of(text_at(*first, "started"));
    return code;
}

static void print_lines(FILE *out, const json_t *lines)
{
    size_t i;
    const json_t *line;
    json_array_foreach(lines, i, line) fprintf(out, "%s\n", json_string_value(line));
}

static size_t show_page(struct ksctl *k, const struct trail_request *request, const json_t *page, json_t *all)
{
    size_t i;
    const json_t *trace, *traces = value_at(page, "traces");
    if (k->json)
        json_array_extend(all, json_object_get(page, "traces"));
    else
        json_array_foreach(traces, i, trace)
        {
            if (request->detail)
                print_lines(k->out, value_at(trace, "detail"));
            else
                fprintf(k->out, "%s\n", text_at(trace, "line"));
        }
    return json_array_size(traces);
}

static enum exit_code show_traces(struct ksctl *k, const char *argument)
{
    struct trail_request request;
    char said[TRAIL_SAID_MAX], query[160], kind[32] = "";
    json_t *page = NULL, *all = json_array();
    (void)argument;
    if (trail_request_parse(&request, k->words + WORDS_BEFORE, k->word_count - WORDS_BEFORE,
                            clock_wall_ms(&clock_system), said) != E_OK) {
        fprintf(stderr, "ksctl: %s\n", said);
        json_decref(all);
        return EXIT_USAGE;
    }
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        if (request.kinds == 1u << i)
            snprintf(kind, sizeof(kind), "&kind=%s", trail_kind_name((enum trail_kind)i));
    enum exit_code code = begin(k, &request, &page);
    json_t *sizes = json_pack("{s:O?}", "entries", json_object_get(page, "entries"));
    if (code == EXIT_DONE && request.parameters && k->json)
        print_json(k, sizes);
    else if (code == EXIT_DONE && request.parameters)
        render_parameters(k->out, &request, page);
    json_decref(sizes);
    json_int_t after = 0;
    for (unsigned i = 0; i < PAGES_MAX && code == EXIT_DONE && !request.parameters; i++) {
        json_decref(page);
        snprintf(query, sizeof(query), "?limit=%d&after=%lld&from_ms=%llu%s%s", PAGE, (long long)after,
                 (unsigned long long)request.from_ms, kind, request.latest ? "&latest=true" : "");
        code = client_get(k->client, PATH_event_traces, "", "", query, false, &page);
        after = number_at(page, "last");
        if (code != EXIT_DONE || show_page(k, &request, page, all) < PAGE)
            break;
    }
    if (code == EXIT_DONE && k->json && !request.parameters)
        print_json(k, all);
    json_decref(page);
    json_decref(all);
    return code;
}

static enum exit_code print_text(struct ksctl *k, enum exit_code code, json_t *answer)
{
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        print_lines(k->out, value_at(answer, "lines"));
    json_decref(answer);
    return code;
}

static enum exit_code show_debug(struct ksctl *k, const char *argument)
{
    json_t *answer;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_debug_show, "", "", "", false, &answer);
    return print_text(k, code, answer);
}

static enum exit_code show_conditions(struct ksctl *k, const char *argument)
{
    json_t *answer;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_debug_show, "", "", "?conditions=true", false, &answer);
    return print_text(k, code, answer);
}

/* The server knows the words. */
static enum exit_code debug(struct ksctl *k, const char *argument)
{
    char line[LINE_MAX_OCTETS] = "";
    json_t *answer;
    (void)argument;
    for (size_t i = 0; i < k->word_count; i++) {
        size_t len = strlen(line);
        snprintf(line + len, sizeof(line) - len, "%s%s", i > 0 ? " " : "", k->words[i]);
    }
    json_t *body = json_pack("{s:s}", "command", line);
    enum exit_code code = client_post(k->client, PATH_debug, "", body, &answer);
    json_decref(body);
    return print_text(k, code, answer);
}

const struct command trail_commands[] = {
    {"show monitor event-trace gdoi ...", show_traces,
     "Show event traces\n"
     "Arguments: [KIND] [RANGE] [detail], or parameters for the buffer sizes.\n"
     "KIND: coop, infra, registration, rekey, exit or merged.\n"
     "RANGE: all, latest, back MINUTES, clock HH:MM or from-boot SECONDS.",
     "show monitor event-trace gdoi rekey back 10"},
    {"show debug", show_debug, "Show enabled debugs", NULL},
    {"show crypto gdoi debug-condition", show_conditions, "Show active debug filters", NULL},
    {"debug crypto gdoi ...", debug,
     "Enable GDOI debug logging, or set a filter\n"
     "Enable: ks [FEATURE] [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "FEATURE: coop, infrastructure, registration, rekey, replay or all-features.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.\n"
     "Filter: condition {peer | group} {add | remove} VALUE.",
     "debug crypto gdoi ks registration detail for 5"},
    {"debug crypto isakmp ...", debug,
     "Enable IKE phase 1 debug logging\n"
     "Arguments: [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.",
     "debug crypto isakmp detail"},
    {"undebug all", debug, "Disable all debug logging", NULL},
    {"undebug crypto ...", debug,
     "Disable one debug\n"
     "Accepts the same arguments as \"debug crypto\".",
     "undebug crypto isakmp"},
};
const size_t trail_command_count = sizeof(trail_commands) / sizeof(trail_commands[0]);
