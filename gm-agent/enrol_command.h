/* enrol_command.h - "gm-agent enrol": enrols this host, then starts the agent or lists the remaining steps. */
#ifndef GM_AGENT_ENROL_COMMAND_H
#define GM_AGENT_ENROL_COMMAND_H

/* words[0] is "enrol", and instance is NULL for the default agent. Returns the exit status. */
int enrol_command(const char *config_path, const char *instance, int count, char **words);

#endif
