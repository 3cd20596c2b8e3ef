#include "api/op.h"

#include <stdarg.h>
#include <stdlib.h>

#include "base/secret.h"

struct op *op_new(const struct op_def *def)
{
    struct op *op = calloc(1, sizeof(*op) + def->size);
    if (op != NULL)
        *op = (struct op){.def = def, .flags = def->flags, .data = op + 1};
    return op;
}

void op_free(struct op *op)
{
    if (op == NULL)
        return;
    if (op->def->close != NULL)
        op->def->close(op);
    json_decref(op->resolved);
    reply_close(&op->reply);
    secret_wipe(op->data, op->def->size);
    free(op);
}

void op_cause(struct op *op, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(op->cause, sizeof(op->cause), format, args);
    va_end(args);
}

static void render_error(struct op *op, err_t err)
{
    struct reply *reply = &op->reply;
    if (op->cause[0] == '\0') {
        reply_error(reply, err, op->def->subject);
    } else if (err == E_UNSUPPORTED) {
        reply_problem(reply, PROBLEM_CLUSTER_LEVEL, "%s: %s", op->def->subject, op->cause);
    } else if (err == E_NOT_FOUND || err == E_FULL) {
        reply_problem(reply, err == E_FULL ? PROBLEM_LIMIT : op->def->not_found, "%s", op->cause);
    } else {
        reply_error(reply, err, op->def->subject);
        reply_add(reply, "detail", json_string(op->cause));
    }
}

void op_render(struct op *op, err_t err, uint64_t applied_index)
{
    struct reply *reply = &op->reply;
    if (err != E_OK) {
        if (op->def->explain != NULL && op->cause[0] == '\0')
            op->def->explain(op, err);
        if (!reply->is_problem)
            render_error(op, err);
        reply_add(reply, "error", json_string(err_name(err)));
    } else if (reply->status == 0) {
        reply->has_index = true;
        reply->applied_index = applied_index;
        reply_json(reply, 202,
                   op->def->render != NULL ? op->def->render(op)
                                           : json_pack("{s:I}", "applied_index", (json_int_t)applied_index));
    }
    if (op->resolved != NULL)
        reply_add(reply, "resolved", json_incref(op->resolved));
}
