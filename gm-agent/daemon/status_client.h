/* status_client.h - the Unix socket (mode 0600) behind "gm-agent show ...": one line in, one answer out,
 * closed. */
#ifndef GM_AGENT_DAEMON_STATUS_CLIENT_H
#define GM_AGENT_DAEMON_STATUS_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "base/err.h"

enum {
    STATUS_CLIENT_MAX = 8, /* at once; more are closed at the door */
    STATUS_CLIENT_TIMEOUT_MS = 5000,
};

#define STATUS_TRACES ".traces" /* behind the socket's path: the event traces, for whoever may open it */

/* Client side: sends the command, writes the answer to out. E_NOT_FOUND (no agent there), E_PERMISSION,
 * E_IO, E_TIMEOUT. */
err_t status_ask(const char *path, const char *command, FILE *out) MUST_USE;
/* Like status_ask, but stores the answer in *out, which the caller frees. It is NULL after an error. */
err_t status_fetch(const char *socket_path, const char *command, char **out) MUST_USE;
/* Returns the answer, which the caller frees, or NULL. */
char *status_query(const char *socket_path, const char *command);

/* Does an agent run there? */
bool status_answered(const char *path);

#endif
