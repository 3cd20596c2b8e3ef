/* command_trace.c - event traces and debug logging, in IOS syntax. */
#include <time.h>

#include "base/clock.h"
#include "base/text/text_append.h"
#include "base/trail/trail_show.h"
#include "tools/ksctl/command.h"

enum {
    PAGE = 4096,
    PAGES_MAX = 1300,
    WORDS_BEFORE = 4 /* show monitor event-trace gdoi */,
    DEBUG_LINE_MAX = 256
};

static void render_parameters(FILE *out, const struct trail_request *request, const json_t *answer)
{
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        if ((request->kinds >> i & 1) != 0)
            fprintf(out, "%s: Trace has %lld entries\n", trail_kind_name((enum trail_kind)i),
                    (long long)number_at(value_at(answer, "entries"), trail_kind_name((enum trail_kind)i)));
    fprintf(out, "Stacktrace is enabled for errors\n");
}

/* Fetches the buffer sizes and the server's start time, to which from-boot is relative. */
static enum exit_code begin(struct ksctl *k, struct trail_request *request, json_t **first)
{
    enum exit_code code = client_get(k->client, PATH_event_traces, "", "", "?limit=1", false, first);
    if (code == EXIT_DONE && request->from_boot)
        request->from_ms += ms_of(text_at(*first, "started"));
    return code;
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
                render_strings(k->out, "", value_at(trace, "detail"));
            else
                fprintf(k->out, "%s\n", text_at(trace, "line"));
        }
    return json_array_size(traces);
}

static enum exit_code show_traces(struct ksctl *k, json_t **out)
{
    struct trail_request request;
    char said[TRAIL_SAID_MAX], query[160], kind[32] = "";
    json_t *page = NULL;
    if (trail_request_parse(&request, k->words + WORDS_BEFORE, k->word_count - WORDS_BEFORE,
                            clock_wall_ms(&clock_system), said) != E_OK) {
        fprintf(stderr, "ksctl: %s\n", said);
        return EXIT_USAGE;
    }
    for (int i = 0; i < TRAIL_KIND_COUNT; i++)
        if (request.kinds == 1u << i)
            snprintf(kind, sizeof(kind), "&kind=%s", trail_kind_name((enum trail_kind)i));
    enum exit_code code = begin(k, &request, &page);
    *out = request.parameters ? json_pack("{s:O?}", "entries", value_at(page, "entries")) : json_array();
    if (code == EXIT_DONE && request.parameters && !k->json)
        render_parameters(k->out, &request, page);
    json_int_t after = 0;
    for (unsigned i = 0; i < PAGES_MAX && code == EXIT_DONE && !request.parameters; i++) {
        json_decref(page);
        snprintf(query, sizeof(query), "?limit=%d&after=%lld&from_ms=%llu%s%s", PAGE, (long long)after,
                 (unsigned long long)request.from_ms, kind, request.latest ? "&latest=true" : "");
        code = client_get(k->client, PATH_event_traces, "", "", query, false, &page);
        after = number_at(page, "last");
        if (code != EXIT_DONE || show_page(k, &request, page, *out) < PAGE)
            break;
    }
    json_decref(page);
    return code;
}

/* The server parses the arguments. */
static enum exit_code debug(struct ksctl *k, json_t **out)
{
    char line[DEBUG_LINE_MAX] = "";
    for (size_t i = 0; i < k->word_count; i++)
        text_append(line, sizeof(line), "%s%s", i > 0 ? " " : "", k->words[i]);
    return command_send(k, json_pack("{s:s}", "command", line), out);
}

const struct command trace_commands[] = {
    {"show monitor event-trace gdoi ...",
     "Show event traces\n"
     "Arguments: [KIND] [RANGE] [detail], or parameters for the buffer sizes.\n"
     "KIND: coop, infra, registration, rekey, exit or merged.\n"
     "RANGE: all, latest, back MINUTES, clock HH:MM or from-boot SECONDS.",
     "show monitor event-trace gdoi rekey back 10", .run = show_traces},
    {"show debug", "Show enabled debugs", .route = PATH_debug_show, .render = render_lines},
    {"show crypto gdoi debug-condition", "Show active debug filters", .route = PATH_debug_show,
     .query = "?conditions=true", .render = render_lines},
    {"debug crypto gdoi ...",
     "Enable GDOI debug logging, or set a filter\n"
     "Enable: ks [FEATURE] [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "FEATURE: coop, infrastructure, registration, rekey, replay or all-features.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.\n"
     "Filter: condition {peer | group} {add | remove} VALUE.",
     "debug crypto gdoi ks registration detail for 5", .route = PATH_debug, .run = debug,
     .render = render_lines, .name = NAME_PEER_FILTER},
    {"debug crypto isakmp ...",
     "Enable IKE phase 1 debug logging\n"
     "Arguments: [LEVEL] [for MINUTES]. Debugging stops automatically.\n"
     "LEVEL: error, terse, event, detail, packet or all-levels.",
     "debug crypto isakmp detail", .route = PATH_debug, .run = debug, .render = render_lines},
    {"undebug all", "Disable all debug logging", .route = PATH_debug, .run = debug, .render = render_lines},
    {"undebug crypto ...",
     "Disable one debug\n"
     "Accepts the same arguments as \"debug crypto\".",
     "undebug crypto isakmp", .route = PATH_debug, .run = debug, .render = render_lines,
     .name = NAME_PEER_FILTER},
    {0},
};
