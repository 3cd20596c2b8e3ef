/* run_command.h - "gm-agent" without a command, which runs the member, and "gm-agent -t". */
#ifndef GM_AGENT_CLI_RUN_COMMAND_H
#define GM_AGENT_CLI_RUN_COMMAND_H

#include "gm-agent/cli/command.h"

int run_command(struct invocation *in);
int check_command(struct invocation *in);

#endif
