#include "gm-agent/daemon/responder.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/text/ip_traffic.h"
#include "base/trail/debug.h"
#include "gm-agent/explain/summary.h"
#include "gm-agent/show/renderers.h"

enum { CONTACT_WAIT_MS = 3000, CONTACT_POLL_MS = 20 };

/* Returns 0 if there is no such interface. */
static uint32_t read_mtu(const char *interface)
{
    char path[64], text[16] = "";
    snprintf(path, sizeof(path), "/sys/class/net/%s/mtu", interface);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return 0;
    const bool is_read = fgets(text, sizeof(text), file) != NULL;
    fclose(file);
    return is_read ? (uint32_t)strtoul(text, NULL, 10) : 0;
}

/* The counters must have been read first. */
static void add_backend(const struct datapath *backend, struct status_view *view)
{
    view->engine = datapath_engine(backend);
    if (backend == NULL)
        return;
    view->has_dscp = backend->ops->dscp != NULL;
    if (view->has_dscp)
        backend->ops->dscp(backend, &view->dscp);
    if (backend->ops->plaintext_mtu != NULL) {
        view->plaintext_mtu[0] = backend->ops->plaintext_mtu(backend, AF_INET);
        view->plaintext_mtu[1] = backend->ops->plaintext_mtu(backend, AF_INET6);
    }
    if (backend->ops->lanes != NULL)
        view->lane_count = backend->ops->lanes(backend, view->lanes);
}

static size_t render(const struct health_monitor *monitor, const struct query *query,
                     struct status_request *request)
{
    const struct sampler *sampler = monitor->sampler;
    struct datapath *backend = datapath_driver_backend(sampler->datapath);
    const struct finding_list *findings = &monitor->health.evidence.findings;
    struct datapath_ability abilities[DATAPATH_ABILITY_MAX];
    struct ip_traffic traffic;
    struct status_view view;
    const size_t ability_count =
        (query->flags & QUERY_TESTS_CIPHERS) != 0 ? datapath_abilities(backend, abilities) : 0;
    sampler_read_status(sampler, &view);
    view.abilities = abilities;
    view.ability_count = ability_count;
    view.line = request->line;
    view.route_lookup = route_lookup;
    view.traffic = ip_traffic_read(&traffic) == E_OK ? &traffic : NULL;
    view.wan_mtu = read_mtu(view.agent->config->datapath.wan);
    _Static_assert((int)FINDING_LIST_MAX <= (int)STATUS_ROUTER_MAX, "the view holds every finding");
    for (size_t i = 0; i < findings->count; i++) /* The query has refreshed only the fast ones. */
        if (finding_table[findings->items[i].id].scope == CHECK_FAST)
            view.router[view.router_count++] = findings->items[i].text;
    add_backend(backend, &view);
    return (request->json ? status_json : status_text)(&view, &query->renderer, request->answer,
                                                       STATUS_ANSWER_MAX);
}

static size_t run_debug(struct status_request *request)
{
    char text[DEBUG_SAID_MAX];
    const bool is_valid = debug_command(DEBUG_GM, request->line, clock_mono_ms(&clock_system), text) == E_OK;
    return (size_t)snprintf(request->answer, STATUS_ANSWER_MAX, is_valid ? "%s" : "%% %s\n", text);
}

static size_t summarize(const struct health_monitor *monitor, struct status_request *request)
{
    struct status_view status;
    struct host_sample sample;
    struct condition_list conditions;
    sampler_read_host(monitor->sampler, &status, &sample);
    host_health_conditions(&monitor->health, &sample, &conditions);
    const struct explain_view view = {&status, &conditions, .networks = &sample.networks};
    return (request->json ? summary_json : summary_text)(&view, request->answer, STATUS_ANSWER_MAX);
}

static void finish_explain(void *context, struct status_request *request)
{
    const struct health_monitor *monitor = context;
    struct status_view status;
    struct host_sample sample;
    struct condition_list conditions, symptoms;
    struct explain explain;
    sampler_read_host(monitor->sampler, &status, &sample);
    host_health_conditions(&monitor->health, &sample, &conditions);
    host_health_symptoms(&monitor->health, &request->before, &sample, &symptoms);
    const struct explain_view view = {.status = &status,
                                      .conditions = &conditions,
                                      .symptoms = &symptoms,
                                      .networks = &sample.networks,
                                      .sent = traffic_moved(&request->before, &sample.traffic, DP_ENCAPS),
                                      .received = traffic_moved(&request->before, &sample.traffic, DP_DECAPS),
                                      .legacy_unread = monitor->health.evidence.findings.legacy_unread};
    explain_member(&view, &explain);
    status_server_answer(
        request, (request->json ? explain_json : explain_text)(&explain, request->answer, STATUS_ANSWER_MAX));
}

static void start_explain(struct health_monitor *monitor, struct status_request *request)
{
    struct status_view status;
    struct host_sample sample;
    sampler_read_host(monitor->sampler, &status, &sample);
    request->before = sample.traffic;
    health_monitor_inspect(monitor);
    status_server_defer(request, EXPLAIN_WATCH_MS, finish_explain, monitor);
}

static void await_contact(void *context, struct status_request *request)
{
    const struct health_monitor *monitor = context;
    const struct agent *agent = monitor->sampler->datapath->agent;
    const enum clear_risk risk = agent_clear_risk(agent, request->started_ms);
    if (risk == CLEAR_NO_ANSWER && clock_mono_ms(&clock_system) < request->started_ms + CONTACT_WAIT_MS)
        status_server_defer(request, CONTACT_POLL_MS, await_contact, context);
    else
        status_server_answer(request, status_clear_risk(agent, risk, request->answer, STATUS_ANSWER_MAX));
}

void responder_answer(struct health_monitor *monitor, const struct query *query,
                      struct status_request *request)
{
    const struct query unknown = {QUERY_RENDER, .renderer = status_unknown};
    char words[STATUS_COMMAND_MAX];
    request->json = status_normalize(request->line, words);
    request->started_ms = clock_mono_ms(&clock_system);
    if (query == NULL)
        query = &unknown;
    if (query->kind == QUERY_EXPLAIN)
        start_explain(monitor, request);
    else if (query->kind == QUERY_CONTACT)
        await_contact(monitor, request);
    else if (query->kind == QUERY_SUMMARY)
        status_server_answer(request, summarize(monitor, request));
    else if (query->kind == QUERY_DEBUG)
        status_server_answer(request, run_debug(request));
    else
        status_server_answer(request, render(monitor, query, request));
}
