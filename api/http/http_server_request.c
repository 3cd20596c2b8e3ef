/* http_server_request.c - a request as libmicrohttpd hands it over, and the answer as it wants it. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/http/gzip.h"
#include "api/http/http_server_internal.h"
#include "base/secret.h"

/* When not even a problem can be built. */
static const char no_memory_body[] = "{\"type\":\"urn:quorate:problem:no-memory\",\"status\":503}\n";

void *http_on_target(void *context, const char *target, struct MHD_Connection *connection)
{
    const struct http_door *door = context;
    struct http_server *server = door->server;
    struct exchange *x = calloc(1, sizeof(*x));
    if (x == NULL)
        return NULL;
    x->door = door;
    x->server = server;
    x->connection = connection;
    size_t len = strnlen(target, TARGET_MAX + 1);
    memcpy(x->target, target, len);
    pthread_mutex_lock(&server->lock);
    server->active++;
    pthread_mutex_unlock(&server->lock);
    return x;
}

static void release_body(struct exchange *x)
{
    if (x->body != NULL)
        secret_wipe(x->body, x->body_len); /* a policy may bring pre-shared keys */
    free(x->body);
    x->body = NULL;
    x->body_len = x->body_cap = 0;
}

void http_on_completed(void *context, struct MHD_Connection *connection, void **exchange,
                       enum MHD_RequestTerminationCode code)
{
    struct http_server *server = context;
    struct exchange *x = *exchange;
    (void)code;
    if (x == NULL)
        return;
    *exchange = NULL;
    bool was_large = x->is_large;
    http_stream_close(x);
    reply_close(&x->reply);
    release_body(x);
    free(x);
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    pthread_mutex_lock(&server->lock);
    server->active--;
    server->large -= was_large;
    if (info != NULL && info->socket_context != NULL) {
        struct http_connection *slot = info->socket_context;
        slot->owes_response = false;
        http_connection_rearm(server, slot);
    }
    pthread_cond_broadcast(&server->changed);
    pthread_mutex_unlock(&server->lock);
}

static const char *header(const struct exchange *x, const char *name)
{
    return MHD_lookup_connection_value(x->connection, MHD_HEADER_KIND, name);
}

static enum method method_of(const char *method)
{
    if (strcmp(method, "HEAD") == 0)
        return METHOD_GET;
    size_t i = 0;
    while (i < METHOD_OTHER && strcmp(method, method_name((enum method)i)) != 0)
        i++;
    return (enum method)i;
}

/* A page of another site may make a browser send requests here: it gives itself away by Host, if it had its
 * name point to us, or else by Origin. */
static void check_origin(struct exchange *x, const char *version)
{
    bool any_name = x->server->options.allow_remote ||
                    x->is_remote; /* there a token has to come, which no browser adds by itself */
    const char *host = header(x, "Host");
    const char *origin = header(x, "Origin");
    if (host == NULL && origin == NULL && strcmp(version, "HTTP/1.0") == 0)
        return; /* a load balancer's probe */
    if (host == NULL)
        reply_problem(&x->reply, PROBLEM_BAD_REQUEST, "The Host header is missing");
    else if (!host_is_ours(host, any_name))
        reply_problem(&x->reply, PROBLEM_FOREIGN_HOST, "The Host header must be an IP address or localhost");
    else if (origin != NULL && !origin_is_ours(origin, host, x->door->is_remote || x->by_trusted_proxy)) {
        http_find_user(x); /* for the audit record */
        reply_close(&x->reply);
        reply_problem(&x->reply, PROBLEM_FOREIGN_ORIGIN, "Origin and Host differ");
    }
}

enum { HEADER_TWICE = 1 << 16 };

/* Which of the two would count here is not what counts elsewhere. */
static enum MHD_Result find_twice(void *context, enum MHD_ValueKind kind, const char *name, const char *value)
{
    static const char *const once[] = {"Host",     "Content-Length",    "Authorization",
                                       "If-Match", "Transfer-Encoding", HTTP_IDEMPOTENCY_KEY};
    unsigned *seen = context;
    (void)kind, (void)value;
    for (size_t i = 0; i < ARRAY_LEN(once); i++) {
        if (strcasecmp(name, once[i]) != 0)
            continue;
        if ((*seen & 1U << i) != 0)
            *seen |= HEADER_TWICE;
        *seen |= 1U << i;
    }
    return MHD_YES;
}

static void check_headers(struct exchange *x)
{
    unsigned seen = 0;
    MHD_get_connection_values(x->connection, MHD_HEADER_KIND, find_twice, &seen);
    if ((seen & HEADER_TWICE) != 0)
        reply_problem(&x->reply, PROBLEM_BAD_REQUEST, "A single-valued header appears more than once");
}

/* Who may send large bodies may do so slowly: they have room for a few, and nobody else waits for it. */
static bool has_room(struct exchange *x, uint64_t len)
{
    if (len <= HTTP_BODY_MAX || x->is_large)
        return true;
    pthread_mutex_lock(&x->server->lock);
    x->is_large = x->server->large < HTTP_LARGE_MAX;
    x->server->large += x->is_large;
    pthread_mutex_unlock(&x->server->lock);
    return x->is_large;
}

/* Makes room for a body of len bytes, or puts the problem in the reply. Bodies can contain keys, so a buffer is
 * wiped rather than reallocated. */
static void reserve_body(struct exchange *x, uint64_t len)
{
    if (len <= x->body_cap)
        return;
    const char *type = header(x, "Content-Type");
    size_t max = route_body_max(x->method, &x->request);
    size_t cap = len > 2 * x->body_cap ? (size_t)len : 2 * x->body_cap;
    uint8_t *body = NULL;
    cap = cap < max ? cap : max;
    if (len > max)
        reply_problem(&x->reply, PROBLEM_TOO_LARGE, "The body is limited to %zu bytes", max);
    else if (type == NULL || !(media_is_json(type) ||
                               (x->method == METHOD_PATCH && media_is(type, "application/merge-patch+json"))))
        reply_problem(&x->reply, PROBLEM_BAD_MEDIA_TYPE, "Send application/json, or no body");
    else if (!has_room(x, cap))
        reply_problem(&x->reply, PROBLEM_BUSY, "%d large requests are already in progress", HTTP_LARGE_MAX);
    else if ((body = malloc(cap)) == NULL)
        reply_problem(&x->reply, PROBLEM_NO_MEMORY, "Cannot allocate memory for the body");
    if (body == NULL)
        return;
    if (x->body != NULL) {
        memcpy(body, x->body, x->body_len);
        secret_wipe(x->body, x->body_len);
    }
    free(x->body);
    x->body = body;
    x->body_cap = cap;
}

static void check_body(struct exchange *x)
{
    const char *length = header(x, "Content-Length"), *coding = header(x, "Transfer-Encoding");
    uint64_t len = 0;
    if (coding != NULL && strcasecmp(coding, "chunked") != 0)
        reply_problem(&x->reply, PROBLEM_NO_LENGTH, "The only supported Transfer-Encoding is chunked");
    else if (coding != NULL && length != NULL)
        reply_problem(&x->reply, PROBLEM_BAD_REQUEST, "Send either Content-Length or Transfer-Encoding");
    else if (length != NULL && content_length_parse(length, &len) != E_OK)
        reply_problem(&x->reply, PROBLEM_BAD_REQUEST, "Content-Length is not a number");
    else
        reserve_body(x, len);
}

static void check_target(struct exchange *x)
{
    err_t err = request_parse(&x->request, x->target);
    if (err == E_LIMIT)
        reply_problem(&x->reply, PROBLEM_TOO_LONG,
                      "The URL is limited to %d bytes, %d segments and %d parameters", TARGET_MAX,
                      SEGMENT_MAX, QUERY_MAX);
    else if (err != E_OK)
        reply_problem(&x->reply, PROBLEM_BAD_REQUEST, "Invalid path or query: %s", err_text(err));
}

enum { REPEAT_KEY_MAX = 255 };

static void check_repeat(struct exchange *x)
{
    const char *key = header(x, HTTP_IDEMPOTENCY_KEY);
    size_t len = key != NULL ? strlen(key) : 1;
    if (len == 0 || len > REPEAT_KEY_MAX)
        reply_problem(&x->reply, PROBLEM_BAD_REQUEST, "%s: expected 1 to %d random characters",
                      HTTP_IDEMPOTENCY_KEY, REPEAT_KEY_MAX);
}

/* Everything that can be refused before the body comes. */
static void begin(struct exchange *x, const char *method, const char *version)
{
    static void (*const checks[])(struct exchange *x) = {check_headers,   http_find_user, check_target,
                                                         http_check_role, check_repeat,   check_body};
    x->method = method_of(method);
    http_find_client(x);
    check_origin(x, version);
    for (size_t i = 0; i < ARRAY_LEN(checks) && x->reply.status == 0; i++)
        checks[i](x);
}

/* MHD cannot reply during an upload, so the rest of a rejected chunked body is discarded until the deadline. */
static void take_body(struct exchange *x, const char *data, size_t len)
{
    if (x->reply.status == 0)
        reserve_body(x, (uint64_t)x->body_len + len);
    if (x->reply.status != 0)
        return;
    memcpy(x->body + x->body_len, data, len);
    x->body_len += len;
    http_body_progressed(x, len);
}

enum MHD_Result http_on_request(void *server, struct MHD_Connection *connection, const char *url,
                                const char *method, const char *version, const char *data, size_t *data_len,
                                void **exchange)
{
    struct exchange *x = *exchange;
    (void)server, (void)connection, (void)url;
    if (x == NULL)
        return MHD_NO;
    if (!x->begun) {
        x->begun = true;
        begin(x, method, version);
        return x->reply.status != 0 ? http_send(x) : MHD_YES;
    }
    if (*data_len > 0) {
        take_body(x, data, *data_len);
        *data_len = 0;
        return MHD_YES;
    }
    http_begin_work(x);
    if (x->operation != NULL) { /* resumed with its reply */
        reply_apply_if_none_match(&x->reply, header(x, "If-None-Match"));
        return http_send(x);
    }
    http_check_credential(x); /* the body may have arrived long after the headers */
    if (x->reply.status == 0)
        http_mark(x);
    if (x->reply.status != 0)
        return http_send(x);
    struct call call = {
        .options = &x->server->options,
        .mark = &x->mark,
        .user = &x->user,
        .method = x->method,
        .request = &x->request,
        .if_none_match = header(x, "If-None-Match"),
        .if_match = header(x, "If-Match"),
        .accept = header(x, "Accept"),
        .last_event = header(x, "Last-Event-ID"),
        .body = {x->body, x->body_len},
    };
    struct op *op = route_run(&call, &x->reply);
    if (op != NULL && x->method != METHOD_GET) {
        http_describe(x, (op->flags & OP_SECRET_BODY) == 0, &op->audit);
        op->mark = x->mark;
    }
    if (op != NULL)
        release_body(x); /* The operation has parsed it. */
    if (op != NULL && http_defer(x, op))
        return MHD_YES;
    if (x->method != METHOD_GET && !x->reply.is_problem)
        http_done(x);
    return http_send(x);
}

/* Lists alone: what is asked for by GET has no secret in it, so its length tells none, whatever names are in it. */
static char *pack(const struct exchange *x, char *text, size_t *len, bool *packed)
{
    size_t short_len = 0;
    char *shorter = x->method == METHOD_GET && x->reply.status == 200 && *len >= GZIP_LEN_MIN &&
                            gzip_is_taken(header(x, "Accept-Encoding"))
                        ? gzip_pack((struct bytes){(const uint8_t *)text, *len}, &short_len)
                        : NULL;
    *packed = shorter != NULL;
    if (shorter == NULL)
        return text;
    free(text);
    *len = short_len;
    return shorter;
}

static struct MHD_Response *response_of(const struct exchange *x)
{
    const struct reply *reply = &x->reply;
    bool packed;
    if (reply->status == 304)
        return MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
    if (reply->octets.len > 0)
        return MHD_create_response_from_buffer(reply->octets.len, (void *)(uintptr_t)reply->octets.data,
                                               MHD_RESPMEM_PERSISTENT);
    if (reply->is_text && reply->body != NULL)
        return MHD_create_response_from_buffer(json_string_length(reply->body),
                                               (void *)(uintptr_t)json_string_value(reply->body),
                                               MHD_RESPMEM_MUST_COPY);
    char *text = reply->body == NULL ? NULL : json_dumps(reply->body, JSON_INDENT(2));
    size_t len = text == NULL ? 0 : strlen(text);
    if (text != NULL) {
        text[len++] = '\n'; /* in the place of the NUL: a shell's prompt starts on its own line */
        text = pack(x, text, &len, &packed);
        struct MHD_Response *response = MHD_create_response_from_buffer(len, text, MHD_RESPMEM_MUST_FREE);
        if (response == NULL)
            free(text);
        else if (packed)
            MHD_add_response_header(response, "Content-Encoding", "gzip");
        return response;
    }
    return MHD_create_response_from_buffer(sizeof(no_memory_body) - 1, (void *)(uintptr_t)no_memory_body,
                                           MHD_RESPMEM_PERSISTENT);
}

/* Nothing from outside, no inline script or style, no frame around it, and text that never becomes markup. */
static const char page_policy[] =
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri "
    "'none'; "
    "form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'";

static void add_headers(struct MHD_Response *response, const struct reply *reply)
{
    char number[24];
    if (reply->status != 304) /* which has no content (RFC 9110 15.4.5) */
        MHD_add_response_header(response, "Content-Type",
                                reply->media != NULL    ? reply->media
                                : reply->more != NULL   ? "text/event-stream"
                                : reply->octets.len > 0 ? "application/octet-stream"
                                : reply->is_problem     ? "application/problem+json"
                                : reply->is_json_lines  ? "application/x-ndjson"
                                : reply->is_text        ? "text/plain; version=0.0.4; charset=utf-8"
                                                        : "application/json");
    MHD_add_response_header(response, "Cache-Control", reply->media != NULL ? "no-cache" : "no-store");
    if (reply->media != NULL)
        MHD_add_response_header(response, "Content-Security-Policy", page_policy);
    MHD_add_response_header(response, "X-Content-Type-Options", "nosniff");
    if ((reply->status == 200 || reply->status == 304) && reply->octets.len == 0 && reply->more == NULL)
        MHD_add_response_header(response, "Vary", "Accept-Encoding");
    if (reply->tag[0] != '\0')
        MHD_add_response_header(response, "ETag", reply->tag);
    if (reply->more != NULL) /* nginx would otherwise buffer the events */
        MHD_add_response_header(response, "X-Accel-Buffering", "no");
    if (reply->status == 401)
        MHD_add_response_header(response, "WWW-Authenticate", "Bearer realm=\"Quorate\"");
    if (reply->allow[0] != '\0')
        MHD_add_response_header(response, "Allow", reply->allow);
    if (reply->operation != 0) {
        char where[64];
        snprintf(where, sizeof(where), "/v1/operations/%llu", (unsigned long long)reply->operation);
        MHD_add_response_header(response, "Location", where);
    }
    if (reply->has_index) {
        snprintf(number, sizeof(number), "%llu", (unsigned long long)reply->applied_index);
        MHD_add_response_header(response, "X-Applied-Index", number);
    }
    if (reply->stale_s > 0) {
        snprintf(number, sizeof(number), "%llu", (unsigned long long)reply->stale_s);
        MHD_add_response_header(response, "X-Stale-Seconds", number);
    }
    if (reply->retry_after_s > 0) {
        snprintf(number, sizeof(number), "%u", reply->retry_after_s);
        MHD_add_response_header(response, "Retry-After", number);
    }
}

enum MHD_Result http_send(struct exchange *x)
{
    if (x->reply.status == 401 || x->reply.status == 403 || x->reply.status == 429)
        http_refused(x);
    struct MHD_Response *response = x->reply.more != NULL ? http_stream_open(x) : NULL;
    if (x->reply.more != NULL && response == NULL) {
        x->reply.more = NULL;
        reply_problem(&x->reply, PROBLEM_BUSY, "%d event streams are already open", HTTP_STREAM_MAX);
    }
    if (response == NULL)
        response = response_of(x);
    if (response == NULL)
        return MHD_NO;
    add_headers(response, &x->reply);
    bool has_body =
        x->reply.body != NULL || x->reply.octets.len > 0 || x->reply.status == 304 || x->reply.more != NULL;
    enum MHD_Result result = MHD_queue_response(x->connection, has_body ? x->reply.status : 503, response);
    MHD_destroy_response(response);
    json_decref(x->reply.body); /* it is text now, which is much smaller, and the client may take its time */
    x->reply.body = NULL;
    if (!x->stream.open)
        http_expect_reading(x);
    return result;
}
