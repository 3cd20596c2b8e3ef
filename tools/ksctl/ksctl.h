/* ksctl.h - what the files of ksctl share. It speaks the REST API of one server and prints either the API's
 * JSON or text in the shape that people know from routers: labels, order and spacing are theirs, and what is
 * not known is left out. */
#ifndef API_CLI_KSCTL_H
#define API_CLI_KSCTL_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/addr.h"
#include "base/text/command_call.h"

extern const char ksctl_default_server[];

enum { GDOI_PORT_DEFAULT = 848 };

enum exit_code {
    EXIT_DONE = 0,
    EXIT_REFUSED = 1,     /* the server said no, or not ready */
    EXIT_USAGE = 2,       /* the command line is wrong */
    EXIT_UNREACHABLE = 3, /* no server, or none that speaks this API */
};

struct client;
struct command;

/* profile.c: which key server, and who asks it. Empty texts: not told. */
enum { PROFILE_TEXT_MAX = 512 };
struct profile {
    char server[PROFILE_TEXT_MAX]; /* "http://127.0.0.1:8480", "https://ks1:8443", a socket path, or a list with commas */
    char ca[PROFILE_TEXT_MAX];     /* PEM file of the authority that its certificate must be of */
    char pin[PROFILE_TEXT_MAX];    /* or SHA-256 of its public key: "sha256//..." */
    char cert[PROFILE_TEXT_MAX];   /* PEM file with a certificate and its key, for who has no token */
    char token[PROFILE_TEXT_MAX];
    char token_file[PROFILE_TEXT_MAX];
};
/* Adds what the options did not say. name: of the profile; NULL: the environment's, or "default". */
enum exit_code profile_complete(struct profile *profile, const char *name);

struct ksctl {
    struct profile profile;
    const char *group; /* only this one; NULL: all */
    bool json;
    struct client *client;
    FILE *out;
    char **words; /* of the command, without its options */
    size_t word_count;
    struct command_arguments *arguments;
    json_t *named; /* the API's object for the router or key server that the command names; NULL: none */
    char address[ADDR_TEXT_MAX]; /* replaces an argument of the form ADDRESS:PORT */
};

/* The paths of routes.def, by name. */
enum path {
#define ROUTE(name, method, path, command, summary, role, flags) PATH_##name,
#include "api/routes.def"
#undef ROUTE
    PATH_COUNT
};

/* client.c: requests. Every call takes *out over to the caller: the body as JSON, of a refusal too, NULL if
 * there is none. Reasons go to stderr, except for a refusal that the caller wants to explain itself (quiet).
 */
/* The profile must outlive the client. */
enum exit_code client_open(struct client **out, const struct profile *profile);
void client_free(struct client *client);
/* g and identity stand in for {g} and {identity}; query is appended as it is ("" or "?..."). */
enum exit_code client_get(struct client *client, enum path path, const char *g, const char *identity,
                          const char *query, bool quiet, json_t **out);
/* send: the body, NULL: none. */
enum exit_code client_post(struct client *client, enum path path, const char *g, const json_t *send,
                           json_t **out);
enum exit_code client_post_to(struct client *client, enum path path, const char *g, const char *identity,
                              const json_t *send, json_t **out);
/* The same with a method, a query and If-Match ("": none); a refusal is the caller's to explain. */
enum exit_code client_send(struct client *client, enum path path, const char *method, const char *query,
                           const char *if_match, const json_t *send, json_t **out);
/* The caller explains a refusal. */
enum exit_code client_delete(struct client *client, enum path path, const char *identity, json_t **out);
/* Percent-encoded, heap; NULL: no memory. */
char *client_escape(struct client *client, const char *text);
/* The same for an answer that is no JSON: into a new file of mode 0600, whole or not at all. Its length to *len. */
enum exit_code client_save(struct client *client, enum path path, const char *file, size_t *len,
                           uint64_t *stale_s);
/* Says on stderr why the server refused. */
void client_explain(const json_t *problem);

/* fetch.c: what a command needs, for each group: an array of objects {"group", "policy", "members",
 * "rekeys", "barred", "elsewhere"}, each as the API gave it, members of all pages in one. */
enum need {
    NEED_GROUP = 0,
    NEED_POLICY = 1,
    NEED_MEMBERS = 2,
    NEED_REKEYS = 4,
    NEED_UPSTREAM = 8, /* if there is any word of it */
    NEED_BARRED = 16,
    NEED_ELSEWHERE = 32, /* members of key servers outside the cluster, likewise */
};
/* member: only this one, as "members" with at most one element; NULL: all. */
enum exit_code fetch_groups(struct ksctl *k, unsigned needs, const char *member, json_t **out);
/* All events after a sequence number. */
enum exit_code fetch_events(struct ksctl *k, json_int_t after, json_t **out);

/* value.c: members of JSON objects by path ("config.kek.cipher"); "" and 0 where there is none. */
const char *text_at(const json_t *object, const char *path);
json_int_t number_at(const json_t *object, const char *path);
bool true_at(const json_t *object, const char *path);
bool is_there(const json_t *object, const char *path);
uint64_t ms_of(const char *text); /* RFC 3339 in UTC, with milliseconds or without; 0: it is none */ /* and not null */
const json_t *value_at(const json_t *object, const char *path);

/* What an answer is drawn from. */
struct shown {
    const json_t *groups;  /* what fetch_groups gave */
    const json_t *server;  /* /readyz */
    const json_t *cluster; /* /v1/cluster; no nodes, where a server belongs to none */
    const char *word;      /* the command's argument, or "" */
};
typedef void (*render_fn)(FILE *out, const struct shown *shown);

/* render_*.c. Labels, order and formats are those of routers; what is ours alone stands on lines of its own. */
void render_gdoi(FILE *out, const struct shown *shown);
void render_gdoi_group(FILE *out, const struct shown *shown); /* without the title */
void render_ks(FILE *out, const struct shown *shown);
void render_ks_detail(FILE *out, const struct shown *shown);
void render_policy(FILE *out, const struct shown *shown);
void render_members(FILE *out, const struct shown *shown);
void render_members_summary(FILE *out, const struct shown *shown);
void render_rekey(FILE *out, const struct shown *shown);
void render_acl(FILE *out, const struct shown *shown);
void render_groups(FILE *out, const struct shown *shown);
void render_coop(FILE *out, const struct shown *shown);
void render_coop_detail(FILE *out, const struct shown *shown);
void render_coop_version(FILE *out, const struct shown *shown);
void render_identifier(FILE *out, const struct shown *shown);
void render_identifier_detail(FILE *out, const struct shown *shown);
void render_coop_identifier(FILE *out, const struct shown *shown);
void render_feature(FILE *out, const struct shown *shown);
void render_isakmp(FILE *out, const json_t *sas, const json_t *server);
void render_ikev2(FILE *out, const json_t *sas);
void render_isakmp_detail(FILE *out, const json_t *sas, const json_t *server);
void render_events(FILE *out, const json_t *events);
void render_logging(FILE *out, const json_t *events);
void render_warnings(FILE *out, const json_t *object); /* its list "warnings" */
void render_health(FILE *out, const json_t *health);
void render_voting(FILE *out, const json_t *health);
void render_cluster(FILE *out, const json_t *cluster);
void render_certs(FILE *out, const json_t *certs);
void render_trustpoints(FILE *out, const json_t *trust);
void render_pki_certificates(FILE *out, const json_t *trust);

/* render_branch.c */
void render_branches(FILE *out, const json_t *response, bool with_counts);
void render_branch(FILE *out, const json_t *branch);
void render_verdict(FILE *out, const json_t *branch); /* nothing if the branch has no health */
void render_branch_counts(FILE *out, const json_t *counts); /* ends a line: ", 2 healthy, 1 failed" */

/* render_server.c: key servers by what the cluster tells of them. */
const json_t *node_by_id(const json_t *cluster, const char *node_id); /* NULL: it is none of the cluster */
const json_t *node_self(const json_t *cluster);                       /* NULL: no cluster yet */
const char *node_name(const json_t *node);                            /* unique within the cluster */
const char *node_role(const json_t *node);                            /* "Primary", "Secondary", "Witness" */
const char *node_status(const json_t *node);                          /* "Alive", "Dead" */
long long node_handle(const char *node_id);    /* routers number their key servers: the first four octets */
const char *node_version(const json_t *node);  /* "0.0.0": not told */
const char *server_role(const json_t *health); /* the same of the server that is asked, by /readyz */
const char *own_address(const struct shown *shown, const json_t *group); /* where members reach it */
/* "esp-256-aes esp-sha256-hmac" of "aes256-sha256"; the word itself if it is not known. */
enum { TRANSFORM_TEXT_MAX = 64 };
const char *transport_text(const json_t *group); /* "Unicast" or "Multicast" */
/* Seconds of a traffic key's lifetime that are left, all of them before it begins. */
long long life_left(const json_t *tek);
/* The anti-replay window of a traffic key, or the group's if tek is NULL or comes from an older server. */
long long tek_replay_window_ms(const json_t *entry, const json_t *tek);
const char *transform_text(const char *word, char out[TRANSFORM_TEXT_MAX]);

/* command.c */
enum exit_code print_json(struct ksctl *k, const json_t *json);
/* The last value of an option of the command, or NULL if it was not given. */
char *option_of(const struct ksctl *k, const char *name);
enum exit_code command_run(struct ksctl *k, const struct command *command);
extern const struct command_help ksctl_help;
/* Words of each command in turn, NULL at the end. */
const char *command_words(size_t index);

/* command_cluster.c */
struct command {
    const char *words;
    enum exit_code (*run)(struct ksctl *k, const char *argument);
    const char *summary; /* as in struct command_list */
    const char *example; /* as in struct command_help */
};
const struct command *command_at(size_t index); /* of all of them; NULL behind the last */
extern const struct command gdoi_commands[];    /* command_gdoi.c */
extern const size_t gdoi_command_count;
extern const struct command tech_commands[]; /* command_tech.c */
extern const size_t tech_command_count;
extern const struct command cluster_commands[];
extern const size_t cluster_command_count;
/* command_status.c */
extern const struct command status_commands[];
extern const size_t status_command_count;
void render_problem(FILE *out, const json_t *problem, bool with_remedy);
/* command_keys.c */
extern const struct command keys_commands[];
extern const size_t keys_command_count;
/* command_branch.c */
extern const struct command branch_commands[];
extern const size_t branch_command_count;
void print_findings(const json_t *response); /* as warnings on stderr */
bool print_cut_off(const json_t *response);  /* likewise; false if it names no cut-off branch */
/* command_member.c */
extern const struct command member_commands[];
extern const size_t member_command_count;
/* command_trail.c */
extern const struct command trail_commands[];
extern const size_t trail_command_count;
/* command_explain.c */
extern const struct command explain_commands[];
extern const size_t explain_command_count;
/* command_upstream.c */
extern const struct command upstream_commands[];
extern const size_t upstream_command_count;
/* command_follow.c */
extern const struct command follow_commands[];
extern const size_t follow_command_count;
/* As a session of a key server, behind those of the cluster; nothing where a group has always made its own keys. */
void put_upstream(FILE *out, const json_t *told);
bool follows_others(struct ksctl *k, const char *group);
/* command_access.c */
extern const struct command access_commands[];
extern const size_t access_command_count;
/* command_policy.c */
extern const struct command policy_commands[];
extern const size_t policy_command_count;

/* Fetches every page of a list of members or enrolments. first: the query of the first page. The caller frees *out. */
enum exit_code fetch_pages(struct ksctl *k, enum path path, const char *first, const char *g, json_t **out);

#endif
