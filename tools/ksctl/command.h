/* command.h - the declaration of a command, and the functions that run it and print its response. */
#ifndef TOOLS_KSCTL_COMMAND_H
#define TOOLS_KSCTL_COMMAND_H

#include "tools/ksctl/ksctl.h"

/* What a command's argument names (names.h). */
enum name_kind {
    NAME_NONE,
    NAME_NODE,           /* a key server */
    NAME_ROUTER,         /* a router to show */
    NAME_MEMBER,         /* a registration to show */
    NAME_REMOVAL,        /* a router to remove from all groups */
    NAME_BAR,            /* a router to bar from GROUP */
    NAME_ADMISSION,      /* a router to admit to GROUP */
    NAME_ADDRESS,        /* a router's address */
    NAME_ADDRESS_OPTION, /* likewise, in an option that is not sent to the server */
    NAME_NEW,            /* an identity that may not exist yet */
    NAME_PEER_FILTER,    /* a router's address, if the words set a debug filter on a peer */
};

enum command_flag {
    USES_GROUP = 1 << 0,       /* -g has an effect. */
    ALL_GROUPS = 1 << 1,       /* The command revokes access to all groups, regardless of -g. */
    IS_CHECK = 1 << 2,         /* The response is printed even if the exit status is not 0. */
    RUNS_UNREACHABLE = 1 << 3, /* An unreachable server is a result to report. */
};

struct command {
    const char *words;   /* the synopsis, as in struct command_list */
    const char *summary; /* as in struct command_list */
    const char *example; /* as in struct command_help */

    /* The request. The command's arguments fill the parameters of the route's path. */
    enum path route;
    const char *query;
    const char *body; /* JSON */
    const char *list; /* If set, this array is collected from all pages. */
    /* Replaces the plain request. *out starts as NULL; the caller prints and releases it. */
    enum exit_code (*run)(struct ksctl *k, json_t **out);

    /* The text form of the response. Those that are set are printed in this order. */
    const char *message; /* a line in which {name} is a field of the response, and {NAME} an argument */
    void (*render)(FILE *out, const json_t *response);
    void (*print)(struct ksctl *k, const json_t *response);

    /* Commands that combine several responses for each group (command_gdoi.c). */
    unsigned needs;
    render_fn render_shown;

    enum name_kind name;
    unsigned flags;
};

/* Each command_*.c file has one table, which ends with an empty row. */
extern const struct command access_commands[], branch_commands[], cluster_commands[], explain_commands[],
    follow_commands[], gdoi_commands[], keys_commands[], member_commands[], accept_commands[],
    path_commands[], policy_commands[], server_commands[], status_commands[], trace_commands[],
    upstream_commands[];

/* command_table.c */
extern const struct command_help ksctl_help;
const struct command *command_at(size_t index); /* NULL after the last command */

/* command.c */
/* Runs k->command and prints its response or the server's refusal. */
enum exit_code command_run(struct ksctl *k);
/* Sends the request of k->command. Releases body, which may be NULL. */
enum exit_code command_send(struct ksctl *k, json_t *body, json_t **out);
/* Likewise, with the body in the command's row, if it has one. */
enum exit_code command_send_fixed(struct ksctl *k, json_t **out);

/* command_group.c */
extern const struct command group_commands[];

/* command_policy.c */
/* Patches the policy as the policy commands do, unless it has changed since that revision. */
enum exit_code policy_send_patch(struct ksctl *k, const json_t *body, json_int_t revision, json_t **out);
void policy_print_outcome(struct ksctl *k, const json_t *response);

/* arguments.c */
/* Returns the last value of an option, or NULL if it was not given. */
char *option_of(const struct ksctl *k, const char *name);
/* Finds the word given for a placeholder of the synopsis, or for the first one if placeholder is NULL. */
char **argument_find(const struct ksctl *k, const char *placeholder);
/* These return "" if the command has no such argument. */
const char *argument_of(const struct ksctl *k, const char *placeholder);
const char *last_argument(const struct ksctl *k);
bool number_parse(const char *text, json_int_t *out);
/* Whether the command may ask before it interrupts traffic: on a terminal, and without --yes. */
bool may_ask(const struct ksctl *k);
/* Returns {key: NUMBER}. Any other text is sent as a string, so that the server states what it expects. */
json_t *number_body(const char *key, const char *text);

/* output.c */
/* Prints JSON with --json, and otherwise the text form of k->command. Only the first call in a command
 * prints, so that the output is one JSON document. */
void print_response(struct ksctl *k, const json_t *response);
/* With --json, prints the refusal that the client has reported. Returns false if there is none. */
bool print_refusal(struct ksctl *k);
/* Reports a refusal that ksctl derives from the server's responses, with a problem type of the API. Releases
 * detail, and returns EXIT_REFUSED. */
enum exit_code refuse(struct ksctl *k, const char *type, int status, json_t *detail);
void print_findings(const json_t *response); /* as warnings on stderr */
bool print_cut_off(const json_t *response);  /* likewise; false if it names no cut-off branch */
void render_strings(FILE *out, const char *prefix, const json_t *array); /* one per line */
void render_lines(FILE *out, const json_t *response);                    /* its array "lines" */

#endif
