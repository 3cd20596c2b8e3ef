/* policy_reversal.h - builds the document of a rollback or an undo from the history. */
#ifndef SERVER_POLICY_POLICY_REVERSAL_H
#define SERVER_POLICY_POLICY_REVERSAL_H

#include "server/policy/policy_input.h"

struct policy_reversal;

/* Copies what the worker thread needs from the state, which the event loop keeps changing. The caller frees
 * *out, also after E_NO_MEMORY. */
err_t policy_reversal_open(struct policy_reversal **out, const struct policy_draft *draft,
                           const struct policy_input *input) MUST_USE;
void policy_reversal_free(struct policy_reversal *reversal); /* Accepts NULL. */
/* Sets the draft's document, or puts the problem in the reply. It can run on any thread. */
void policy_reversal_build(const struct policy_reversal *reversal, struct policy_draft *draft,
                           struct reply *reply);
/* Omits the keys of addresses that have since received a branch key, and adds a finding for each. */
void policy_reversal_keep_branch_keys(struct policy_draft *draft);

#endif
