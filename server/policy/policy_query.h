/* policy_query.h - answers the requests that show a revision, compare two policies or list the history. */
#ifndef SERVER_POLICY_POLICY_QUERY_H
#define SERVER_POLICY_POLICY_QUERY_H

#include "server/policy/policy_input.h"

/* The cluster must be bootstrapped. */
void policy_query_show(struct core *core, const struct policy_input *input, struct reply *reply);
void policy_query_diff(struct core *core, const struct policy_input *input, struct reply *reply);
void policy_query_history(struct core *core, const struct policy_input *input, struct reply *reply);

#endif
