#include "api/route.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "api/handlers/handlers.h"
#include "api/view/view.h"

struct route {
    enum method method;
    const char *path;
    void (*handle)(struct call *call, struct reply *reply);
    enum need need;
};

static const struct route routes[] = {
#define ROUTE(name, method, path, command, summary, role) {METHOD_##method, path, handle_##name, NEED_##role},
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

static void add_allowed(char allow[REPLY_ALLOW_MAX], enum method method)
{
    static const char *const words[] = {
        [METHOD_GET] = "GET, HEAD", [METHOD_POST] = "POST", [METHOD_PUT] = "PUT", [METHOD_PATCH] = "PATCH"};
    const char *word = words[method];
    size_t len = strlen(allow);
    snprintf(allow + len, REPLY_ALLOW_MAX - len, "%s%s", len > 0 ? ", " : "", word);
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

/* The tag names the cluster and the applied index: rows are the same wherever both are. It is weak, since
 * seconds that remain are told too. */
static void set_tag(struct call *call, struct reply *reply)
{
    struct row_key key = single_row_key();
    struct bytes row;
    struct cluster_record cluster;
    if (store_get(call->txn, TABLE_META, (struct bytes){key.data, key.len}, &row) != E_OK ||
        cluster_record_decode(&cluster, row) != E_OK)
        return;
    const uint8_t *id = cluster.cluster_id;
    snprintf(reply->tag, sizeof(reply->tag), "W/\"%02x%02x%02x%02x-%" PRIu64 "\"", id[0], id[1], id[2], id[3],
             reply->applied_index);
}

err_t call_read(struct call *call, struct reply *reply)
{
    uint64_t term;
    struct store *store = call->options->store;
    err_t err = store != NULL ? store_begin_read(store, &call->txn) : E_NO_CLUSTER;
    if (err == E_OK)
        err = store_applied(call->txn, &reply->applied_index, &term);
    if (err == E_OK) {
        reply->has_index = true;
        set_tag(call, reply);
        err = store_error(call->txn);
    }
    return err;
}

void route_spare(struct reply *reply, const char *if_none_match)
{
    if (if_none_match == NULL || reply->status != 200 || reply->tag[0] == '\0' ||
        !tag_matches(if_none_match, reply->tag))
        return;
    json_decref(reply->body);
    reply->body = NULL;
    reply->octets = (struct bytes){0};
    reply->status = 304;
}

/* Elsewhere there is nothing that a client could have the version of: it is not to believe that it was compared. */
static bool takes_match(const struct route *route)
{
    static void (*const takers[])(struct call * call, struct reply * reply) = {
        handle_rekey,        handle_clear, handle_policy_put, handle_policy_patch, handle_policy_group_patch,
        handle_policy_rollback};
    for (size_t i = 0; i < ARRAY_LEN(takers); i++)
        if (route->handle == takers[i])
            return true;
    return false;
}

static void run_handler(const struct route *route, struct call *call, struct reply *reply)
{
    if (call->method != METHOD_GET && call->if_match != NULL && strcmp(call->if_match, "*") != 0 &&
        !takes_match(route)) {
        reply_problem(reply, PROBLEM_CHANGED, "This resource is not versioned; omit If-Match");
        return;
    }
    route->handle(call, reply);
    if (call->txn != NULL) {
        err_t err = store_commit(call->txn);
        call->txn = NULL;
        if (err != E_OK)
            reply_error(reply, err, "Reading the state");
    }
    route_spare(reply, call->if_none_match);
}

void route_run(struct call *call, struct reply *reply)
{
    char allow[REPLY_ALLOW_MAX];
    const struct route *route = find_route(call, allow);
    if (route != NULL) {
        run_handler(route, call, reply);
    } else if (allow[0] != '\0') {
        reply_problem(reply, PROBLEM_BAD_METHOD, "Allowed methods: %s", allow);
        memcpy(reply->allow, allow, sizeof(allow));
    } else if (!page_give(call, reply)) {
        reply_problem(reply, PROBLEM_NO_SUCH_PATH, "See docs/reference/api.md for the paths");
    }
}

static json_t *cluster_answer(const struct mail *mail, const struct mail_answer *answer)
{
    char text[ADDR_TEXT_MAX];
    switch (mail->kind) {
    case MAIL_REKEY:
        return keys_answer(mail, answer);
    case MAIL_JOIN_TOKEN:
    case MAIL_ENROL_TOKEN:
        return json_pack("{s:s}", "token", answer->text);
    case MAIL_ENROL_REVOKE:
        return json_pack("{s:s}", "revoked", addr_format(&mail->member, text));
    case MAIL_CERT_RENEW:
        return json_pack("{s:s}", "renewing", mail->group);
    case MAIL_NODE_REMOVE:
        return json_pack("{s:s}", "removed", mail->group);
    case MAIL_PRIORITY:
        return json_pack("{s:s, s:I}", "node", mail->group, "priority", (json_int_t)mail->number);
    case MAIL_SIGNING_ROTATE:
        return json_pack("{s:I, s:I}", "signing_version", (json_int_t)answer->seq, "applied_index",
                         (json_int_t)answer->index);
    case MAIL_MEMBER_REMOVE:
    case MAIL_MEMBER_ADMIT:
        return put_out_answer(mail, answer);
    case MAIL_ACCESS_MAKE:
        return json_pack("{s:s, s:s, s:s, s:o}", "token", answer->text, "name", mail->text, "role",
                         access_role_name((enum access_role)mail->number), "expires", view_time((uint64_t)answer->seq * 1000));
    case MAIL_ACCESS_DROP:
        return json_pack("{s:s}", "revoked", mail->text);
    case MAIL_INIT:
    case MAIL_JOIN:
        return json_pack("{s:s}", "node_id", answer->text);
    case MAIL_TRANSFER:
        return json_pack("{s:s}", "leader", answer->text);
    case MAIL_STEP_DOWN:
        return json_pack("{s:s, s:I}", "primary", answer->text, "epoch", (json_int_t)answer->seq);
    default:
        return json_pack("{s:I}", "applied_index", (json_int_t)answer->index);
    }
}

static bool is_about_key(err_t err)
{
    return err == E_MISSING || err == E_NOT_FOUND || err == E_PERMISSION || err == E_BAD_LENGTH;
}

static const char *subject_of(enum mailbox_kind kind)
{
    switch (kind) {
    case MAIL_REKEY:
        return "Rekey";
    case MAIL_SIGNING_ROTATE:
        return "Signing key";
    case MAIL_ENROL_TOKEN:
    case MAIL_ENROL_REVOKE:
        return "Enrolment";
    case MAIL_MEMBER_REMOVE:
    case MAIL_MEMBER_ADMIT:
        return "Member";
    case MAIL_ACCESS_MAKE:
    case MAIL_ACCESS_DROP:
        return "Token";
    case MAIL_POLICY:
        return "Policy";
    default:
        return "Cluster";
    }
}

/* Not found, but what? Groups and the rest are told apart by their errors. */
static enum problem missing(enum mailbox_kind kind)
{
    bool is_member = kind == MAIL_MEMBER_REMOVE || kind == MAIL_MEMBER_ADMIT || kind == MAIL_ENROL_REVOKE;
    bool is_node = kind == MAIL_NODE_REMOVE || kind == MAIL_TRANSFER || kind == MAIL_PRIORITY || kind == MAIL_CERT_RENEW;
    if (kind == MAIL_ACCESS_DROP)
        return PROBLEM_NO_SUCH_TOKEN;
    return is_member ? PROBLEM_NO_SUCH_MEMBER : is_node ? PROBLEM_NO_SUCH_NODE : PROBLEM_NO_SUCH_GROUP;
}

/* The loop knows the cause. */
static void told_problem(struct reply *reply, enum mailbox_kind kind, const struct mail_answer *answer)
{
    err_t err = answer->err;
    reply_error(reply, err, subject_of(kind)); /* its kind, and when to come again */
    if (err == E_UNSUPPORTED)
        reply_problem(reply, PROBLEM_CLUSTER_LEVEL, "%s: %s", subject_of(kind), answer->text);
    else if (err == E_NOT_FOUND)
        reply_problem(reply, missing(kind), "%s", answer->text);
    else if (err == E_FULL) {
        reply_problem(reply, PROBLEM_LIMIT, "%s", answer->text);
        reply->retry_after_s = 0;
    } else
        reply_add(reply, "detail", json_string(answer->text));
    reply_add(reply, "error", json_string(err_name(err)));
}

static void answer_problem(struct reply *reply, const struct mail *mail, const struct mail_answer *answer)
{
    enum mailbox_kind kind = mail->kind;
    err_t err = answer->err;
    bool is_open = err == E_TIMEOUT && answer->text[0] == '\0'; /* the loop has not answered, and may yet do it */
    if ((kind == MAIL_INIT || kind == MAIL_JOIN) && !is_open) {
        bool has = err == E_EXISTS;
        reply_problem(reply, has ? PROBLEM_HAS_CLUSTER : PROBLEM_CONFLICT, "%s: %s",
                      kind == MAIL_INIT ? "Bootstrapping the cluster" : "Joining the cluster",
                      answer->text[0] != '\0' ? answer->text : err_text(err));
        reply_add(reply, "error", json_string(err_name(err)));
    } else if (kind == MAIL_BACKUP && is_about_key(err)) {
        reply_problem(reply, PROBLEM_CONFLICT, "Cannot use the backup key (node.backup_key_file): %s",
                      err == E_MISSING ? "it is not configured; see docs/how-to/backup-restore.md" : err_text(err));
    } else if (kind == MAIL_SIGNING_ROTATE && err == E_STATE) {
        reply_problem(reply, PROBLEM_ROTATION_UNFINISHED,
                      "A group still uses the previous signing key; retry after its KEK rekey");
        reply_add(reply, "error", json_string(err_name(err)));
    } else if (err == E_STALE && mail->seen_seq != 0) {
        reply_problem(reply, PROBLEM_CHANGED,
                      "Group %s has been rekeyed since sequence number %u; check its state and retry",
                      mail->group, mail->seen_seq);
    } else if (answer->text[0] != '\0') {
        told_problem(reply, kind, answer);
    } else {
        reply_error(reply, err, subject_of(kind));
    }
}

void route_answered(struct reply *reply, const struct mail_answer *answer)
{
    struct mail mail = reply->mail;
    reply->deferred = false;
    if (answer->reply != NULL) { /* complete, but for the entity tag that the client may have */
        struct reply *made = answer->reply;
        reply_close(reply);
        *reply = *made;
        *made = (struct reply){0};
        return;
    }
    if (answer->err != E_OK) {
        answer_problem(reply, &mail, answer);
        return;
    }
    if (mail.kind == MAIL_BACKUP) {
        reply->has_index = true;
        reply->applied_index = answer->index;
        reply->status = 200;
        reply->octets = (struct bytes){answer->octets, answer->octets_len};
        return;
    }
    if (mail.kind == MAIL_PUSH_LOOK) {
        reply_json(reply, 200, push_answer(&mail, answer));
        return;
    }
    if (mail.kind == MAIL_ISAKMP_SAS) {
        reply_json(reply, 200, isakmp_answer(answer));
        return;
    }
    reply->has_index = true;
    reply->applied_index = answer->index;
    reply->operation = answer->operation;
    reply_json(reply, 202, cluster_answer(&mail, answer));
}
