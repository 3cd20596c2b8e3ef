/* policy.c - requests that show or change the policy. server/policy evaluates them. */
#include <string.h>

#include "api/handlers/paging.h"
#include "api/view/conf_text.h"
#include "base/text/hex.h"
#include "server/policy/policy_query.h"
#include "server/policy/policy_request.h"
#include "server/rest/rest.h"

enum { HISTORY_DEFAULT = 64, HISTORY_MAX = 1024 };

static const char *const show_names[] = {"as", NULL};
static const char *const diff_names[] = {"from", "to", NULL};
static const char *const history_names[] = {"limit", NULL};
static const char *const change_names[] = {"dry_run", "author",  "act", "previewed",
                                           "confirm", "readmit", NULL};

static void read_group(struct op *op, const char *name)
{
    if (snprintf(((struct policy_input *)op->data)->group, GROUP_NAME_MAX, "%s", name) >= GROUP_NAME_MAX)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_GROUP, "%s", name);
}

static void read_revision(struct op *op, const char *text, const char *name, uint64_t *out)
{
    if (text != NULL && (content_length_parse(text, out) != E_OK || *out == 0))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "%s: expected a revision number", name);
}

static void parse_show(struct op *op, struct call *call)
{
    struct policy_input *input = op->data;
    const char *as = request_parameter(call->request, "as");
    input->verb = POLICY_SHOW;
    input->as_file = as != NULL && strcmp(as, "file") == 0;
    if (as != NULL && !input->as_file && strcmp(as, "json") != 0)
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "as: expected \"json\" or \"file\"");
}

static void parse_group(struct op *op, struct call *call)
{
    parse_show(op, call);
    read_group(op, call->params[0]);
}

static void parse_revision(struct op *op, struct call *call)
{
    parse_show(op, call);
    read_revision(op, call->params[0], "path", &((struct policy_input *)op->data)->revision);
}

static void parse_history(struct op *op, struct call *call)
{
    struct policy_input *input = op->data;
    *input = (struct policy_input){.verb = POLICY_HISTORY, .limit = HISTORY_DEFAULT};
    paging_read_limit(call, &op->reply, HISTORY_MAX, &input->limit);
}

static void parse_diff(struct op *op, struct call *call)
{
    struct policy_input *input = op->data;
    const char *to = request_parameter(call->request, "to");
    input->verb = POLICY_DIFF;
    input->to_file = to != NULL && strcmp(to, "file") == 0;
    read_revision(op, input->to_file ? NULL : to, "to", &input->to_revision);
    read_revision(op, request_parameter(call->request, "from"), "from", &input->revision);
}

static void read_options(const struct call *call, struct reply *reply, struct policy_input *input)
{
    const char *author = request_parameter(call->request, "author");
    const char *change_id = request_parameter(call->request, "act");
    input->has_match = call->if_match != NULL;
    if (!handler_if_match(call, &input->match))
        reply_problem(reply, PROBLEM_BAD_REQUEST,
                      "If-Match: expected the ETag of the policy, such as \"7\", or *");
    input->dry_run = handler_flag(call, reply, "dry_run");
    input->author.consent.confirm = handler_flag(call, reply, "confirm");
    input->author.consent.readmit = handler_flag(call, reply, "readmit");
    if (request_number(call->request, "previewed", 1, INT64_MAX, &input->previewed) != E_OK)
        reply_problem(reply, PROBLEM_BAD_REQUEST, "previewed: expected a revision number");
    if (author != NULL && strlen(author) >= sizeof(input->author.name))
        reply_problem(reply, PROBLEM_BAD_REQUEST, "author: expected at most %zu bytes",
                      sizeof(input->author.name) - 1);
    user_attribution(call->user, author, input->author.name);
    input->claims_author = author != NULL && author[0] != '\0';
    input->author.groups_only = !user_may(call->user->role, NEED_CRYPTO_OFFICER);
    if (change_id == NULL) /* Requests with the same Idempotency-Key are one change. */
        memcpy(input->author.change_id, call->mark->key, POLICY_CHANGE_ID_LEN);
    else if (strlen(change_id) != 2 * sizeof(input->author.change_id) ||
             !hex_read(input->author.change_id, (const uint8_t *)change_id, POLICY_CHANGE_ID_LEN))
        reply_problem(reply, PROBLEM_BAD_REQUEST, "act: expected 32 random hexadecimal digits");
}

static void parse_change(struct op *op, struct call *call)
{
    struct policy_input *input = op->data;
    input->author.request = &op->audit;
    input->verb = call->method == METHOD_PUT ? POLICY_PUT : POLICY_PATCH;
    input->body_len = call->body.len;
    if (call->body.len > HTTP_BODY_MAX)
        op->large_body = &input->body;
    read_options(call, &op->reply, input);
    if (call->json == NULL && !op->reply.is_problem)
        input->body = handler_json_object(call, &op->reply);
    if (input->dry_run)
        op->flags = (op->flags & ~(OP_QUORUM | OP_SERIAL)) | OP_BACKGROUND;
}

static void parse_group_change(struct op *op, struct call *call)
{
    parse_change(op, call);
    if (!op->reply.is_problem)
        read_group(op, call->params[0]);
}

static void parse_reversal(struct op *op, struct call *call, enum policy_verb verb)
{
    struct policy_input *input = op->data;
    parse_change(op, call);
    json_int_t number = json_integer_value(json_object_get(input->body, "revision"));
    if (!op->reply.is_problem && (number < 1 || json_object_size(input->body) != 1))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST,
                      "The body must be {\"revision\": N}, where N is the revision to %s",
                      verb == POLICY_UNDO ? "undo" : "restore");
    input->verb = verb;
    input->revision = (uint64_t)number;
}

static void parse_rollback(struct op *op, struct call *call)
{
    parse_reversal(op, call, POLICY_ROLLBACK);
}

static void parse_undo(struct op *op, struct call *call)
{
    parse_reversal(op, call, POLICY_UNDO);
}

static void parse_acl(struct op *op, struct call *call)
{
    parse_group(op, call);
    ((struct policy_input *)op->data)->acl_only = true;
}

/* Accepts a group, or the one-group document that GET returns. */
static void parse_group_put(struct op *op, struct call *call)
{
    struct policy_input *input = op->data;
    parse_group_change(op, call);
    if (op->reply.is_problem)
        return;
    if (json_object_get(input->body, "groups") == NULL)
        input->body = json_pack("{s:[o]}", "groups", input->body);
    json_t *groups = json_object_get(input->body, "groups"), *group = json_array_get(groups, 0);
    if (json_object_get(group, "name") == NULL)
        json_object_set_new(group, "name", json_string(input->group));
    const char *name = json_string_value(json_object_get(group, "name"));
    if (json_object_set_new(input->body, "partial", json_true()) != 0)
        reply_error(&op->reply, E_NO_MEMORY, "Policy");
    else if (json_array_size(groups) != 1 || name == NULL || strcmp(name, input->group) != 0 ||
             json_object_size(input->body) != 2U + (json_object_get(input->body, "revision") != NULL))
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "The body must contain only the group %s",
                      input->group);
}

static void parse_group_delete(struct op *op, struct call *call)
{
    parse_group_change(op, call);
    ((struct policy_input *)op->data)->body = json_null();
}

static void parse_acl_put(struct op *op, struct call *call)
{
    struct policy_input *input = op->data;
    json_t *entries = json_object_get(call->json, "entries");
    parse_group_change(op, call);
    input->verb = POLICY_PATCH;
    if (json_object_get(call->json, "revision") != NULL && !input->has_match)
        input->revision = (uint64_t)handler_number(call, &op->reply, "revision", 1, INT32_MAX);
    input->body = json_pack("{s:O}", "policy", entries);
    if (!json_is_array(entries) || input->body == NULL)
        reply_problem(&op->reply, PROBLEM_BAD_REQUEST, "entries: expected a list of ACL entries");
}

static void on_done(void *context, enum policy_retry retry)
{
    struct op *op = context;
    bool lost_race = retry == POLICY_RETRY_RACE;
    if (lost_race) /* A series of changes would otherwise restart a long dry run until it times out. */
        op->flags |= OP_SERIAL;
    if (!lost_race || !op_restart(op))
        op_finish(op, retry == POLICY_RETRY_QUORUM ? E_NO_QUORUM : E_OK);
}

static err_t run(struct op *op)
{
    struct policy_input *input = op->data;
    if (!core_state(op->core)->initialised)
        reply_error(&op->reply, E_NO_QUORUM, "Policy");
    else if (input->verb == POLICY_SHOW)
        policy_query_show(op->core, input, &op->reply);
    else if (input->verb == POLICY_DIFF)
        policy_query_diff(op->core, input, &op->reply);
    else if (input->verb == POLICY_HISTORY)
        policy_query_history(op->core, input, &op->reply);
    else
        return policy_request_run(op->core, input, &op->reply, on_done, op);
    return op_finish_now(op, E_OK);
}

static void close_input(struct op *op)
{
    struct policy_input *input = op->data;
    json_wipe(input->body);
    json_decref(input->unresolved);
}

#define POLICY .subject = "Policy", .size = sizeof(struct policy_input), .run = run, .close = close_input
#define CHANGE                                                                                               \
    POLICY, .flags = OP_QUORUM | OP_RETRYABLE | OP_DEDUPLICATES | OP_SECRET_BODY | OP_SERIAL | OP_SLOW,      \
        .query = change_names

const struct op_def op_policy_show = {POLICY, .query = show_names, .parse = parse_show};
const struct op_def op_policy_group = {POLICY, .query = show_names, .parse = parse_group};
const struct op_def op_policy_revision = {POLICY, .query = show_names, .parse = parse_revision};
const struct op_def op_policy_revisions = {POLICY, .query = history_names, .parse = parse_history};
const struct op_def op_policy_diff = {POLICY, .query = diff_names, .parse = parse_diff};
const struct op_def op_policy_put = {CHANGE, .fields = "*", .parse = parse_change};
const struct op_def op_policy_patch = {CHANGE, .fields = "*", .parse = parse_change};
const struct op_def op_policy_group_patch = {CHANGE, .fields = "*", .parse = parse_group_change};
const struct op_def op_policy_rollback = {CHANGE, .fields = "*", .parse = parse_rollback};
const struct op_def op_policy_undo = {CHANGE, .fields = "*", .parse = parse_undo};
const struct op_def op_policy_group_put = {CHANGE, .fields = "*", .parse = parse_group_put};
const struct op_def op_policy_group_delete = {CHANGE, .parse = parse_group_delete};
const struct op_def op_policy_acl = {POLICY, .parse = parse_acl};
const struct op_def op_policy_acl_put = {CHANGE, .fields = "revision entries", .parse = parse_acl_put};
const struct op_def op_policy_acl_delete = {CHANGE, .parse = parse_group_change};
