#include "api/route.h"

#include <string.h>

#include "api/handlers/handlers.h"
#include "api/http/body_limits.h"
#include "base/text/text_append.h"

struct route {
    enum method method;
    const char *path;
    void (*handle)(struct call *call, struct reply *reply);
    enum need need;
    unsigned flags;
};

static const struct route routes[] = {
#define ROUTE(name, method, path, command, summary, role, flags) {METHOD_##method, path, handle_##name, NEED_##role, flags},
#define OPERATION(name, method, path, command, summary, role, flags) {METHOD_##method, path, NULL, NEED_##role, flags},
#include "api/routes.def"
#undef ROUTE
};

/* Compares part by part; "{...}" takes any part. */
static bool path_matches(const char *path, const struct request *request, const char *params[ROUTE_PARAM_MAX])
{
    size_t param_count = 0;
    for (size_t i = 0; i < request->segment_count; i++) {
        if (*path != '/')
            return false;
        size_t len = strcspn(++path, "/");
        const char *segment = request->segments[i];
        if (*path == '{' && param_count < ROUTE_PARAM_MAX)
            params[param_count++] = segment;
        else if (strlen(segment) != len || memcmp(segment, path, len) != 0)
            return false;
        path += len;
    }
    return *path == '\0';
}

const char *method_name(enum method method)
{
    static const char *const names[] = {"GET", "POST", "PUT", "PATCH", "DELETE", "OTHER"};
    return names[method];
}

static void add_allowed(char allow[REPLY_ALLOW_MAX], enum method method)
{
    const char *word = method == METHOD_GET ? "GET, HEAD" : method_name(method);
    text_append(allow, REPLY_ALLOW_MAX, "%s%s", allow[0] != '\0' ? ", " : "", word);
}

static const struct route *find_route(struct call *call, char allow[REPLY_ALLOW_MAX])
{
    allow[0] = '\0';
    if (call->request->segment_count == 0)
        return NULL;
    for (size_t i = 0; i < ARRAY_LEN(routes); i++) {
        if (!path_matches(routes[i].path, call->request, call->params))
            continue;
        if (routes[i].method == call->method)
            return &routes[i];
        add_allowed(allow, routes[i].method);
    }
    return NULL;
}

enum need route_need(enum method method, const struct request *request)
{
    struct call call = {.method = method, .request = request};
    char allow[REPLY_ALLOW_MAX];
    const struct route *route = find_route(&call, allow);
    if (route != NULL)
        return route->need;
    return method == METHOD_GET && page_has(request) ? NEED_ANYONE : NEED_VIEWER;
}

bool route_has_flag(enum method method, const struct request *request, enum route_flag flag)
{
    char allow[REPLY_ALLOW_MAX];
    const struct route *route = find_route(&(struct call){.method = method, .request = request}, allow);
    return route != NULL && (route->flags & flag) != 0;
}

size_t route_body_max(enum method method, const struct request *request)
{
    char allow[REPLY_ALLOW_MAX];
    const struct route *route = find_route(&(struct call){.method = method, .request = request}, allow);
    return body_limits_of(route != NULL ? route->flags : 0)->bytes_max;
}

static struct op *parse_operation(const struct op_def *def, struct call *call, struct reply *reply)
{
    const char *fields = def->fields != NULL ? def->fields : "";
    if (handler_refuses_query(call, reply, def->query))
        return NULL;
    if (call->method != METHOD_GET && strcmp(fields, "*") != 0)
        call->json = handler_body(call, reply, fields);
    if (reply->is_problem)
        return NULL;
    struct op *op = op_new(def);
    if (op == NULL) {
        reply_error(reply, E_NO_MEMORY, def->subject);
    } else if (def->parse != NULL) {
        def->parse(op, call);
        *reply = op->reply;
        op->reply = (struct reply){0};
    }
    json_decref(call->json);
    return op;
}

static struct op *run_route(const struct route *route, struct call *call, struct reply *reply)
{
    struct op *op = NULL;
    if (call->method != METHOD_GET && !body_scan(call->body, body_limits_of(route->flags), reply))
        return NULL;
    if (call->method != METHOD_GET && call->if_match != NULL && strcmp(call->if_match, "*") != 0 &&
        (route->flags & ROUTE_VERSIONED) == 0)
        reply_problem(reply, PROBLEM_CHANGED, "This resource is not versioned; omit If-Match");
    else if (route->handle != NULL)
        route->handle(call, reply);
    else
        op = parse_operation(call->options->operations[route - routes], call, reply);
    if (call->txn != NULL) {
        err_t err = store_commit(call->txn);
        call->txn = NULL;
        if (err != E_OK)
            reply_error(reply, err, "Reading the state");
    }
    if (op != NULL)
        op->resolved = call->resolved;
    else if (call->resolved != NULL)
        reply_add(reply, "resolved", call->resolved);
    reply_apply_if_none_match(reply, call->if_none_match);
    if (!reply->is_problem)
        return op;
    op_free(op);
    return NULL;
}

struct op *route_run(struct call *call, struct reply *reply)
{
    char allow[REPLY_ALLOW_MAX];
    const struct route *route = find_route(call, allow);
    if (route != NULL)
        return run_route(route, call, reply);
    if (allow[0] != '\0') {
        reply_problem(reply, PROBLEM_BAD_METHOD, "Allowed methods: %s", allow);
        memcpy(reply->allow, allow, sizeof(allow));
    } else if (!page_give(call, reply)) {
        reply_problem(reply, PROBLEM_NO_SUCH_PATH, "See docs/reference/api.md for the paths");
    }
    return NULL;
}
