/* rest.h - what an operation (api/op.h) needs from the server. */
#ifndef SERVER_REST_REST_H
#define SERVER_REST_REST_H

#include "api/handlers/handlers.h"
#include "api/view/view.h"
#include "server/core/core.h"
#include "server/rest/operations.h"

/* Ends the operation and takes it. */
void op_finish(struct op *op, err_t err);
/* The same as the last statement of run, which must then return E_OK. */
static inline err_t op_finish_now(struct op *op, err_t err)
{
    op_finish(op, err);
    return E_OK;
}
/* Schedules run again, after losing a race with another change. False: too many attempts; finish it. */
bool op_restart(struct op *op);
/* Calls next with op in a later turn of the event loop, even during shutdown. False: it will not be called. */
bool op_yield(struct op *op, core_task_fn next);
/* A cluster_done_fn that finishes the operation. */
void op_committed(void *op, const struct apply_result *result);
/* Timestamps and proposes the command, and finishes the operation when it is applied. */
err_t op_propose(struct op *op, struct command *command);
bool op_is_abandoned(const struct op *op);               /* the server is stopping: only op_finish is safe */
const struct ksd_config *op_config(const struct op *op); /* valid until the next reload */

#endif
