/* status_command.h - "gm-agent status". Its exit status is that of "ksctl status". */
#ifndef GM_AGENT_CLI_STATUS_COMMAND_H
#define GM_AGENT_CLI_STATUS_COMMAND_H

enum { STATUS_EXIT_DEGRADED = 1, STATUS_EXIT_FAILED = 2, STATUS_EXIT_UNKNOWN = 3 };

/* Sends the request, prints the answer and returns the exit status. */
int status_command_run(const char *socket_path, const char *request);

#endif
