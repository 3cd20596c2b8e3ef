/* query_command.h - the commands that are answered by a running agent. */
#ifndef GM_AGENT_CLI_QUERY_COMMAND_H
#define GM_AGENT_CLI_QUERY_COMMAND_H

#include "gm-agent/cli/command.h"

/* Requests that these commands send on the status socket, but that an operator cannot type. */
#define REQUEST_CONTACT "check contact"
#define REQUEST_HOST "show host"

/* Sends in->request, and prints the answer. */
int query_command(struct invocation *in);
/* Likewise, but the exit status is that of a monitoring plugin. */
int status_command(struct invocation *in);
/* Asks or warns first, unless a key server accepts the member. */
int clear_command(struct invocation *in);
bool trace_command_parse(struct invocation *in);
bool event_trace_command_parse(struct invocation *in);
/* Reads the trace file, so it also works after the agent has crashed. */
int event_trace_command(struct invocation *in);
int tech_command(struct invocation *in);

#endif
