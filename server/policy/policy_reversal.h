/* policy_reversal.h - builds the document of a rollback or an undo from the history. */
#ifndef SERVER_POLICY_POLICY_REVERSAL_H
#define SERVER_POLICY_POLICY_REVERSAL_H

#include "server/policy/policy_input.h"

struct policy_reversal {
    bool is_undo; /* true: reverse only 'revision'; false: roll back to it */
    uint64_t revision;
};

/* Decides which revision to undo or roll back to, and opens the draft's history. */
struct policy_reversal policy_reversal_begin(struct policy_draft *draft, const struct policy_input *input);
/* Sets the draft's document, or puts the problem in the reply. It can run on any thread. */
void policy_reversal_build(const struct policy_reversal *reversal, struct policy_draft *draft,
                           struct reply *reply);
/* Omits the keys of addresses that have since received a branch key, and adds a finding for each. */
void policy_reversal_keep_branch_keys(struct policy_draft *draft);

#endif
