/* enrol_command.h - the shell command that enrols and starts a branch. ksctl, the web UI and the container
 * script all show this text as it is. */
#ifndef SERVER_REST_ENROL_COMMAND_H
#define SERVER_REST_ENROL_COMMAND_H

#include "cluster/state/ks_state.h"

enum {
    ENROL_COMMAND_MAX = ENROL_ASK_MAX * (HOST_PORT_TEXT_MAX + 16) + ENROL_TOKEN_TEXT_MAX + 64, /* with NUL */
};

/* Names up to ENROL_ASK_MAX servers that hold keys, voters first. The text contains the token, so the caller
 * wipes it. */
void enrol_command_format(const struct node_record *nodes, size_t node_count, const char *token,
                          char out[ENROL_COMMAND_MAX]);

#endif
