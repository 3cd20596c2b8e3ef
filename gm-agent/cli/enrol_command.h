/* enrol_command.h - "gm-agent enrol": enrols this host, then starts the agent or lists the remaining steps. */
#ifndef GM_AGENT_CLI_ENROL_COMMAND_H
#define GM_AGENT_CLI_ENROL_COMMAND_H

#include "base/text/command_options.h"

/* instance is NULL for the default agent. Returns the exit status. */
int enrol_command(const char *config_path, const char *instance, const struct command_arguments *arguments);

#endif
