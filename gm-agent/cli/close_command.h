/* close_command.h - "gm-agent close" and "gm-agent open", which block and unblock a branch without a running agent. */
#ifndef GM_AGENT_CLI_CLOSE_COMMAND_H
#define GM_AGENT_CLI_CLOSE_COMMAND_H

#include "gm-agent/cli/command.h"

int close_command(struct invocation *in);
int open_command(struct invocation *in);

#endif
