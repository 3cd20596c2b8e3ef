/* status_client.h - sends a command to a running agent through its status socket (status_server.h). Blocking. */
#ifndef GM_AGENT_DAEMON_STATUS_CLIENT_H
#define GM_AGENT_DAEMON_STATUS_CLIENT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>

#include "base/err.h"

enum {
    STATUS_CLIENT_MAX = 8, /* Further connections are closed at once. */
    STATUS_CLIENT_TIMEOUT_MS = 5000,
};

#define STATUS_TRACES ".traces" /* The event trace file has the socket's path and this suffix. */

/* Stores the answer in *out, which the caller frees. After an error it is NULL: E_NOT_FOUND if no agent listens,
 * E_PERMISSION, E_IO or E_TIMEOUT. */
err_t status_fetch(const char *socket_path, const char *command, char **out);
/* Returns the answer, which the caller frees, or NULL. */
char *status_query(const char *socket_path, const char *command);

/* True if an agent listens on the socket. */
bool status_answered(const char *path);

#endif
