/* enrol_command.h - "gm-agent enrol": checks the host, enrols it, and with --start also starts and checks the service. */
#ifndef GM_AGENT_CLI_ENROL_COMMAND_H
#define GM_AGENT_CLI_ENROL_COMMAND_H

#include "gm-agent/cli/command.h"

int enrol_command(struct invocation *in);

#endif
