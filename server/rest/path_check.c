/* path_check.c - starts a check of the paths between two branches, shows its result, and accepts faults. */
#include "cluster/paths/path_check.h"

#include <inttypes.h>

#include "api/handlers/path_check_call.h"
#include "api/view/view_path_check.h"
#include "server/rest/rest.h"

static void finish_with_check(struct op *op, unsigned status, uint64_t id)
{
    const struct ks_state *state = cluster_state(op->cluster);
    const struct path_check *check = path_check_find(state, id);
    const struct ks_group *group = check != NULL ? ks_state_group(state, check->group_id) : NULL;
    if (group == NULL)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_CHECK, "%" PRIu64 "; only the last %d checks are kept", id,
                      PATH_CHECK_MAX);
    else
        reply_json(&op->reply, status,
                   view_path_check(check, group->record.config.name, cluster_now_ms(op->cluster)));
    op_finish(op, E_OK);
}

static void parse_start(struct op *op, struct call *call)
{
    path_check_call_parse(op->data, call, &op->reply);
}

static void on_started(void *context, const struct apply_result *result)
{
    struct op *op = context;
    if (result->err == E_OK && !op_is_abandoned(op)) {
        finish_with_check(op, 202, result->revision);
        return;
    }
    if (result->err == E_EXISTS) {
        reply_problem(&op->reply, PROBLEM_CONFLICT,
                      "One of these sites is busy with path check %" PRIu64
                      ", which ends within %d s; try again then",
                      result->revision, PATH_CHECK_TIMEOUT_MS / 1000);
    } else if (result->err == E_LIMIT) {
        const unsigned wait_s = (unsigned)((result->revision + 999) / 1000);
        reply_problem(&op->reply, PROBLEM_RATE_LIMIT,
                      "At most %d path checks can start in %d s; try again in %u s", PATH_CHECK_MAX,
                      PATH_CHECK_KEPT_MS / 1000, wait_s);
        op->reply.retry_after_s = wait_s;
    }
    op_finish(op, result->err);
}

static err_t run_start(struct op *op)
{
    struct command command = {CMD_PATH_CHECK, cluster_now_ms(op->cluster),
                              .u.path_check = {*(struct path_check *)op->data}};
    return cluster_propose(op->cluster, &command, on_started, op);
}

const struct op_def op_path_check = {
    .subject = "Path check",
    .flags = OP_QUORUM | OP_RETRYABLE | OP_DEDUPLICATES | OP_NO_CHANGE,
    .size = sizeof(struct path_check),
    .fields = "from to group turn",
    .parse = parse_start,
    .run = run_start,
};

static void parse_id(struct op *op, struct call *call)
{
    if (content_length_parse(call->params[0], op->data) != E_OK)
        reply_problem(&op->reply, PROBLEM_NO_SUCH_CHECK,
                      "Expected the id that POST /v1/paths/checks returned");
}

/* A server without a quorum may lack the agents' answers, and would blame them for that. */
static err_t run_result(struct op *op)
{
    if (!cluster_ready(op->cluster))
        return E_NO_QUORUM;
    finish_with_check(op, 200, *(uint64_t *)op->data);
    return E_OK;
}

const struct op_def op_path_check_result = {
    .subject = "Path check",
    .flags = OP_RETRYABLE,
    .size = sizeof(uint64_t),
    .parse = parse_id,
    .run = run_result,
};

struct accept_request {
    struct path_acceptances wanted;
    size_t applied;
};

static void parse_accept(struct op *op, struct call *call)
{
    path_check_call_parse_accept(&((struct accept_request *)op->data)->wanted, call, &op->reply);
}

static err_t run_accept(struct op *op);

static void on_accepted(void *context, const struct apply_result *result)
{
    struct op *op = context;
    struct accept_request *request = op->data;
    err_t err = op_is_abandoned(op) ? E_CANCELED : result->err;
    if (err == E_OK) {
        request->applied++;
        err = run_accept(op);
    }
    if (err != E_OK)
        op_finish(op, err);
}

static err_t run_accept(struct op *op)
{
    const struct accept_request *request = op->data;
    if (request->applied < request->wanted.count) {
        struct command command = {CMD_PATH_ACCEPT, cluster_now_ms(op->cluster),
                                  .u.path_accept = request->wanted.commands[request->applied]};
        return cluster_propose(op->cluster, &command, on_accepted, op);
    }
    if (request->wanted.count == 0) {
        reply_problem(&op->reply, PROBLEM_CONFLICT,
                      "No such path has a fault to accept; see 'ksctl path list'");
        return E_NOT_FOUND;
    }
    reply_json(&op->reply, 200, json_pack("{s:I}", "accepted", (json_int_t)request->wanted.faulty_paths));
    return op_finish_now(op, E_OK);
}

const struct op_def op_path_accept = {
    .subject = "Path",
    .flags = OP_QUORUM | OP_RETRYABLE,
    .size = sizeof(struct accept_request),
    .fields = "from to group",
    .parse = parse_accept,
    .run = run_accept,
};
