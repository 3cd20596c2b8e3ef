/* policy_request.h - turns a PUT, PATCH, rollback or undo into a draft, runs the pipeline and replies. */
#ifndef SERVER_POLICY_POLICY_REQUEST_H
#define SERVER_POLICY_POLICY_REQUEST_H

#include "server/policy/policy_input.h"

/* lost_race means that another change was committed first, and that the same request may now succeed. */
typedef void (*policy_request_fn)(void *context, bool lost_race);
/* Fills the reply and calls done, possibly before returning. input and reply are borrowed until then.
 * The cluster must be bootstrapped. After E_NO_MEMORY or E_CRYPTO, done is not called. */
err_t policy_request_run(struct core *core, const struct policy_input *input, struct reply *reply,
                         policy_request_fn done, void *context) MUST_USE;

#endif
