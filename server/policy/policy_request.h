/* policy_request.h - turns a PUT, PATCH, rollback or undo into a draft, runs the pipeline and replies. */
#ifndef SERVER_POLICY_POLICY_REQUEST_H
#define SERVER_POLICY_POLICY_REQUEST_H

#include "server/policy/policy_input.h"

/* Why a request that failed may succeed if it runs again with the same input. */
enum policy_retry {
    POLICY_RETRY_NONE,
    POLICY_RETRY_RACE,   /* Another change was committed first. */
    POLICY_RETRY_QUORUM, /* The leader changed, or the quorum was lost. */
};

typedef void (*policy_request_fn)(void *context, enum policy_retry retry);
/* Fills the reply and calls done, possibly before returning. input and reply are borrowed until then.
 * An unknown outcome is recorded in input, so that running it again cannot apply the change twice.
 * The cluster must be bootstrapped. After E_NO_MEMORY or E_CRYPTO, done is not called. */
err_t policy_request_run(struct core *core, struct policy_input *input, struct reply *reply,
                         policy_request_fn done, void *context);

#endif
