/* policy_query.h - answers the requests that show a revision, compare two policies or list the history. */
#ifndef SERVER_POLICY_POLICY_QUERY_H
#define SERVER_POLICY_POLICY_QUERY_H

#include "server/policy/policy_input.h"

void policy_query_run(struct core *core, const struct policy_input *input, struct reply *reply);

#endif
