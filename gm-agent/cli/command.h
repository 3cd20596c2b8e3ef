/* command.h - a row of the command table, and the invocation of a command. */
#ifndef GM_AGENT_CLI_COMMAND_H
#define GM_AGENT_CLI_COMMAND_H

#include "base/text/command_call.h"
#include "base/trail/trail_show.h"
#include "gm-agent/daemon/query.h"

enum {
    EXIT_DONE = 0,
    EXIT_FAILED = 1,
    EXIT_USAGE = 1,
    EXIT_CONFIG = 2,
};

struct invocation {
    struct command_call call;
    const struct command *table, *command;
    const char *version;
    const char *config_path, *socket_path, *instance; /* NULL if not given */
    char request[STATUS_COMMAND_MAX]; /* the line for the status socket, if the command has a query */
    struct trail_request traces;
};

struct command {
    const char *words, *summary; /* as in struct command_list */
    const char *example;         /* as in struct command_help */
    struct query query;
    /* Optional. Checks the arguments, and returns false after printing an error. */
    bool (*parse)(struct invocation *in);
    /* Returns the exit status. Without it, the running agent's answer is printed. */
    int (*run)(struct invocation *in);
    bool is_in_tech; /* "show tech" includes its output. */
};

/* Selects the command that in->call names, and parses its arguments. Returns false after printing an error. */
bool command_prepare(struct invocation *in);
bool command_has_option(const struct invocation *in, const char *name);
const char *command_config_path(const struct invocation *in);
/* Returns false after printing an error. */
bool command_load_config(struct gm_config *out, const char *path);
/* Finds the socket of -s, of the configuration, of the default agent, or of the only running agent. Returns the exit
 * status, after printing any error. */
int command_find_socket(const struct invocation *in, char out[GM_PATH_MAX]);

#endif
