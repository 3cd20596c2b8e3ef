/* rest.c - runs a request through the product's router and operations. It takes the place of the HTTP server and of
 * server/daemon/dispatch.c, which need threads and the real clock. There is no audit record. */
#include "server/rest/rest.h"

#include <stdlib.h>
#include <string.h>

#include "api/http/api_calendar.h"
#include "server/status/status.h"
#include "tests/sim/product/promise/promise.h"

enum { RESTART_MS = 5, RESTART_MAX = 100 };

static const struct {
    const char *name;
    enum method method;
} routes[] = {
#define ROUTE(name, method, ...) {#name, METHOD_##method},
#include "api/routes.def"
#undef ROUTE
};

const char *rest_route_name(enum rest_row row)
{
    return routes[row].name;
}

bool rest_route_writes(enum rest_row row)
{
    return routes[row].method != METHOD_GET;
}

static struct rest_call *call_of(const struct op *op)
{
    return (struct rest_call *)(void *)op->server;
}

static void answer(struct rest_call *call, const struct reply *reply)
{
    call->done = true;
    call->status = reply->status;
    call->response = json_incref(reply->body);
    call->file = sim_copy(reply->octets);
    call->file_len = reply->octets.len;
    if (call->server->sim->promise->answered != NULL)
        call->server->sim->promise->answered(call);
}

void op_finish(struct op *op, err_t err)
{
    if (op_is_abandoned(op)) {
        op_free(op);
        return;
    }
    op_render(op, err, op->cluster->applied_index);
    answer(call_of(op), &op->reply);
    for (size_t i = 0; i < ROW_COUNT && !op->reply.is_problem; i++)
        if (call_of(op)->server->sim->promise->operations[i] == op->def)
            tally("route", routes[i].name);
    op_free(op);
}

static void run(struct sim *sim, void *arg, bool live)
{
    struct op *op = arg;
    struct rest_call *call = call_of(op);
    (void)sim;
    if (!live) {
        op_free(op);
        return;
    }
    call->running = true;
    err_t err = op->def->run(op);
    if (err != E_OK)
        op_finish(op, err);
    call->running = false;
    shell_turn_soon(call->server);
}

/* The simulator has no worker thread, so an operation does all its work in one step. */
bool op_yield(struct op *op, core_task_fn next)
{
    (void)op, (void)next;
    return false;
}

bool op_restart(struct op *op)
{
    struct sim_server *s = call_of(op)->server;
    if (op->restarts++ == RESTART_MAX)
        return false;
    tally("case", "request lost a race and ran again");
    reply_close(&op->reply);
    sim_at(s->sim, s->sim->now_ms + RESTART_MS, s->index, run, op);
    return true;
}

void op_committed(void *op, const struct apply_result *result)
{
    op_finish(op, result->err);
}

err_t op_propose(struct op *op, struct command *command)
{
    command->time_ms = cluster_now_ms(op->cluster);
    return cluster_propose(op->cluster, command, op_committed, op);
}

bool op_is_abandoned(const struct op *op)
{
    return call_of(op)->server->cluster == NULL;
}

const struct ksd_config *op_config(const struct op *op)
{
    return &call_of(op)->server->config;
}

static uint64_t cluster_time_ms(void *server)
{
    return cluster_now_ms(((struct sim_server *)server)->cluster);
}

static struct status_source source_of(const struct sim_server *s)
{
    return (struct status_source){.cluster = s->cluster, .core = s->core};
}

static void health(void *server, struct api_health *out)
{
    const struct status_source source = source_of(server);
    status_health(&source, out);
}

static void peers(void *server, struct api_cluster *out)
{
    const struct status_source source = source_of(server);
    status_cluster(&source, out);
}

static uint32_t report_time_s(void *context, uint32_t slot, uint32_t stored_s)
{
    return cluster_report_time_s(((struct sim_server *)context)->cluster, slot, stored_s);
}

static struct path_map *current_paths(void *server)
{
    return core_path_map(source_of(server).core);
}

static void observations(void *server, struct api_observations *out)
{
    const struct status_source source = source_of(server);
    status_observations(&source, out);
}

struct api_options rest_options(struct sim_server *s)
{
    api_calendar_follow(&cluster_state(s->cluster)->cluster);
    return (struct api_options){.store = cluster_store(s->cluster),
                                .operations = s->sim->promise->operations,
                                .context = s,
                                .peers = peers,
                                .report_time_s = report_time_s,
                                .path_map = current_paths,
                                .observations = observations,
                                .health = health,
                                .now_ms = cluster_time_ms};
}

void rest_start(struct rest_call *call)
{
    static const struct api_user officer = {.name = "officer", .role = ROLE_CRYPTO_OFFICER, .by_token = true};
    static const struct operation_mark no_mark;
    struct sim_server *s = call->server;
    struct api_options options = rest_options(s);
    struct request request;
    struct reply reply = {0};
    char *body = call->request != NULL ? json_dumps(call->request, JSON_COMPACT) : NULL;
    struct call routed = {
        .options = &options,
        .user = &officer,
        .request = &request,
        .if_match = strcmp(call->path, "/v1/policy") == 0 && strcmp(call->method, "PUT") == 0 ? "*" : NULL,
        .body = bytes_of_text(body != NULL ? body : ""),
        .mark = &no_mark};
    while (strcmp(method_name(routed.method), call->method) != 0)
        routed.method++;
    /* Unless a call has its own query, the operator intends all effects of a policy change. */
    char target[2 * PATH_TEXT_MAX];
    const bool changes_policy = routed.method != METHOD_GET && strncmp(call->path, "/v1/policy", 10) == 0;
    const char *usual = changes_policy ? "?confirm=true&readmit=true" : "";
    snprintf(target, sizeof(target), "%s%s", call->path, call->query != NULL ? call->query : usual);
    if (request_parse(&request, target) != E_OK)
        abort();
    if (routed.method != METHOD_GET)
        sim_trace(s->sim, "operator at server %d: %s %s %.400s", s->index, call->method, target,
                  body != NULL ? body : "");
    struct op *op = route_run(&routed, &reply);
    if (op != NULL) {
        op->server = (struct server *)(void *)call;
        op->cluster = s->cluster;
        op->core = s->core;
        sim_at(s->sim, s->sim->now_ms + sim_below(s->sim, RESTART_MS), s->index, run, op);
    } else {
        answer(call, &reply);
    }
    reply_close(&reply);
    free(body);
}

void rest_close(struct rest_call *call)
{
    json_decref(call->request);
    json_decref(call->response);
    free(call->file);
}
