/* interface_command.h - "gm-agent interface lan|wan NAME": lists an interface, and restarts the agent. */
#ifndef GM_AGENT_CLI_INTERFACE_COMMAND_H
#define GM_AGENT_CLI_INTERFACE_COMMAND_H

#include "gm-agent/cli/command.h"

int interface_lan_command(struct invocation *in);
int interface_wan_command(struct invocation *in);

#endif
