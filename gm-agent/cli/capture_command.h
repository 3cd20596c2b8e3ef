/* capture_command.h - "gm-agent capture" (capture.h). */
#ifndef GM_AGENT_CLI_CAPTURE_COMMAND_H
#define GM_AGENT_CLI_CAPTURE_COMMAND_H

#include "gm-agent/cli/command.h"

int capture_command(struct invocation *in);

#endif
