/* command_table.c - the list of all commands, their aliases and help, and "show tech", which runs many of them. */
#include <stdlib.h>
#include <string.h>

#include "base/trail/trail_grammar.h"
#include "base/version.h"
#include "tools/ksctl/command.h"

enum { LINE_LEN_MAX = 128, ROUTERS_MAX = 200, POLICY_LINES_MAX = 2000, UNREACHABLE_IN_ROW_MAX = 2 };

/* The logs and traces are bounded by their buffers, and the other lists without a limit by the policy. */
static const struct section {
    const char *line; /* also the key in JSON; "..." is not typed */
    struct abridgement limit;
} sections[] = {
    {.line = "status"},
    {.line = "show readyz"},
    {.line = "show voting"},
    {.line = "cluster status"},
    {.line = "show crypto gdoi ks coop version"},
    {.line = "show crypto gdoi ks coop detail"},
    {.line = "show groups"},
    {"policy show", {{"lines", "psk"}, POLICY_LINES_MAX, false}},
    {"policy history", {{"changes"}, POLICY_LINES_MAX, false}},
    {"policy diff file", {{"changes"}, ROUTERS_MAX, false}},
    {"branch list --state attention", {{"branches"}, ROUTERS_MAX, false}},
    {"branch list --unverified", {{"branches"}, ROUTERS_MAX, false}},
    {"branch list --removed", {{"branches"}, ROUTERS_MAX, false}},
    {"path list", {{"paths"}, ROUTERS_MAX, false}},
    {.line = "show operations"},
    {.line = "show upstream"},
    {.line = "cluster certs"},
    {.line = "show crypto pki trustpoints"},
    {.line = "show crypto pki certificates"},
    {.line = "show crypto gdoi"},
    {.line = "show crypto gdoi ks detail"},
    {.line = "show crypto gdoi ks policy"},
    {.line = "show crypto gdoi ks rekey"},
    {.line = "show crypto gdoi ks acl"},
    {.line = "show crypto gdoi ks identifier detail"},
    {.line = "show crypto gdoi ks coop identifier detail"},
    {"show crypto gdoi feature", {{"members"}, ROUTERS_MAX, false}},
    {"show crypto gdoi ks members summary", {{"members"}, ROUTERS_MAX, false}},
    {"show crypto gdoi ks members", {{"members"}, ROUTERS_MAX, false}},
    {"show crypto isakmp sa", {{"sas"}, ROUTERS_MAX, false}},
    {"show crypto isakmp sa detail", {{"sas"}, ROUTERS_MAX, false}},
    {"show crypto ikev2 sa", {{"sas"}, ROUTERS_MAX, false}},
    {.line = "show logging"},
    {.line = "show monitor event-trace gdoi ..."},
    {.line = "show debug"},
    {.line = "show crypto gdoi debug-condition"},
    {.line = "show ip traffic"},
    {.line = "show metrics"},
    {.line = "show user"},
};

/* Runs a section as if it had been typed. The caller frees *text. */
static enum exit_code capture(struct ksctl *section, const char *typed, char **text)
{
    static struct command_call call;
    char line[LINE_LEN_MAX], *words[LINE_LEN_MAX / 2], *rest = line;
    size_t len = 0, count = 0;
    snprintf(line, sizeof(line), "%s", typed);
    for (char *word; (word = strsep(&rest, " ")) != NULL && strcmp(word, "...") != 0;)
        words[count++] = word;
    if (command_call_parse(&call, &ksctl_help, version_text, words, count) != COMMAND_FOUND ||
        (section->out = open_memstream(text, &len)) == NULL)
        return EXIT_USAGE;
    section->command = command_at(call.index);
    section->arguments = &call.arguments;
    section->words = call.words;
    section->word_count = call.word_count;
    const enum exit_code code = command_run(section);
    fclose(section->out);
    return (section->command->flags & IS_CHECK) != 0 && len > 0 ? EXIT_DONE : code;
}

static enum exit_code add_section(struct ksctl *k, const struct section *s, json_t *all, json_t *abridged)
{
    char *text = NULL;
    struct abridgement limit = s->limit;
    struct ksctl section = {.group = k->group, .json = k->json, .client = k->client, .abridgement = &limit};
    const enum exit_code code = capture(&section, s->line, &text);
    if (k->json)
        json_object_set_new(all, s->line, json_loads(text != NULL ? text : "", 0, NULL));
    else
        fprintf(k->out, "------------------ %s ------------------\n\n%s%s", s->line, text != NULL ? text : "",
                code == EXIT_DONE ? "" : "(command failed)\n");
    if (limit.has_omitted)
        json_array_append_new(abridged, json_string(s->line));
    if (limit.has_omitted && !k->json)
        fprintf(k->out, "(only the first %zu entries are shown and counted; for all, run: ksctl %s)\n",
                s->limit.room, s->line);
    free(text);
    return code;
}

static enum exit_code show_tech(struct ksctl *k, json_t **out)
{
    enum exit_code code = EXIT_DONE;
    json_t *abridged = json_array();
    *out = json_object();
    for (size_t i = 0, unreachable = 0; i < ARRAY_LEN(sections) && unreachable < UNREACHABLE_IN_ROW_MAX;
         i++) {
        unreachable = add_section(k, &sections[i], *out, abridged) == EXIT_UNREACHABLE ? unreachable + 1 : 0;
        if (unreachable > 0 && i > 0) /* "status" returns that code for any failure. */
            code = EXIT_UNREACHABLE;
        if (!k->json)
            fputc('\n', k->out);
        if (!k->json && i == 0)
            fprintf(k->out, "------------------ version ------------------\n\nksctl %s\n\n", version_text);
    }
    if (json_array_size(abridged) > 0)
        json_object_set(*out, "abridged", abridged);
    json_decref(abridged);
    return code;
}

static const struct command tech_commands[] = {
    {"show tech",
     "Collect diagnostics for support, without secrets\n"
     "Begins with the status. Long lists are abridged, with a note.",
     .run = show_tech, .flags = USES_GROUP | IS_CHECK},
    {0},
};

const struct command *command_at(size_t index)
{
    static const struct command *const tables[] = {
        gdoi_commands,   status_commands,   tech_commands,   server_commands,  keys_commands,
        branch_commands, member_commands,   accept_commands, cluster_commands, policy_commands,
        access_commands, upstream_commands, trace_commands,  explain_commands, path_commands,
        follow_commands, group_commands};
    for (size_t i = 0; i < ARRAY_LEN(tables); i++)
        for (const struct command *command = tables[i]; command->words != NULL; command++)
            if (index-- == 0)
                return command;
    return NULL;
}

static const char *words_at(size_t index)
{
    const struct command *command = command_at(index);
    return command != NULL ? command->words : NULL;
}

static const char *summary_at(size_t index)
{
    return command_at(index)->summary;
}

/* "p" means "policy" in released versions. */
static const struct command_list list = {words_at, summary_at, "policy"};

static const char *example_at(size_t index)
{
    return command_at(index)->example;
}

static const char overview[] =
    "usage: ksctl COMMAND [OPTIONS]\n"
    "\n"
    "Monitor       status, show    Show health, groups, members, keys and logs\n"
    "Troubleshoot  explain, path, debug, undebug  Diagnose a router or a path\n"
    "Policy        policy          Show, apply, compare or roll back the policy\n"
    "              group           Add a group, or accept its state\n"
    "Routers       branch          List, show, add or remove (revoke) routers\n"
    "              enrol, members  Enrol a router with 'enrol command'; manage bars\n"
    "Keys          rekey, clear    Send new keys, or make all members re-register\n"
    "              signing-key     Rotate the key that signs rekeys\n"
    "Cluster       cluster, reload  Bootstrap, join or back up; reload ksd.conf\n"
    "              upstream        Use the keys of an external key server\n"
    "API access    token, audit    Manage API tokens and read the audit log\n"
    "Shell         repeat, terminal, completion, version\n"
    "\n"
    "  -s URL[,URL...] | SOCKET        key servers (default: the local server)\n"
    "  --ca FILE, --pin PIN            verify an HTTPS server by CA or public key\n"
    "  --token-file FILE, --cert FILE  authenticate by token or client certificate\n"
    "  -p NAME                         use a profile from ~/.config/ksctl.conf\n"
    "  -g GROUP                        select one of several groups\n"
    "  --json, --version               print JSON; print the version\n"
    "\n"
    "'ksctl COMMAND --help' shows an example; 'ksctl help all' lists all commands.\n"
    "Keywords can be abbreviated (sh cry gd); a trailing ? lists the next words.\n";

static const char options[] = "[-s URL] [-p,--profile NAME] [-g GROUP] [--ca FILE] [--pin PIN] [--cert FILE] "
                              "[--token-file FILE] " COMMAND_COMMON_OPTIONS;

/* An alias only reads: no command that changes anything may begin with its replacement. */
static const struct command_pair aliases[] = {
    {"show policy history", "policy history"},
    {"show policy diff", "policy diff"},
    {"show policy", "policy show"},
    {"show branch ROUTER", "branch show"},
    {"show branches", "branch list"},
    {"show members", "show crypto gdoi ks members"},
    {"show cluster status", "cluster status"},
    {"show cluster", "cluster status"},
    {"show paths", "path list"},
    {"show tokens", "token list"},
    {"show enrolments", "enrol list"},
    {"members list", "show crypto gdoi ks members summary"},
    {"members show", "show crypto gdoi ks members"},
    {"groups list", "show groups"},
    {"group list", "show groups"},
    {"operations list", "show operations"},
    {"cluster show", "cluster status"},
    {"upstream show", "show upstream"},
    {"upstream status", "show upstream"},
    {"explain MEMBER", "explain gm"},
    {0},
};

static const struct command_pair grammars[] = {
    TRAIL_GRAMMARS("ks", "coop | "),
    {"branch add ...", "IDENTITY | --csv"},
    {"policy import FILE ...", "[FILE]..."},
    {0},
};

static const char glossary[] = "branch  Add, list, show or remove routers\n"
                               "clear  Make all members re-register\n"
                               "cluster  Manage the key servers\n"
                               "enrol  Enrol routers\n"
                               "group  Manage groups\n"
                               "members  Bar or admit members\n"
                               "pki  Certificates and trusted CAs\n"
                               "policy  Show or change the policy\n"
                               "token  Manage API tokens\n"
                               "upstream  Use the keys of an external key server\n"
                               "ks  This key server\n"
                               "IDENTITY  Address or name of the branch\n"
                               "ROUTER  Identity, address, site or certificate name\n"
                               "MEMBER  Identity, address, site or certificate name\n"
                               "NODE  Name, address or node ID of a key server\n"
                               "SERVER  Address of a key server\n"
                               "TOKEN  Join token, or - for standard input\n"
                               "FROM  Branch at one end\n"
                               "TO  Branch at the other end\n"
                               "MODE  One of receive-only, passive and encrypt\n"
                               "DURATION  From 3m to 7d, such as 12h\n"
                               "TIME  Such as 2026-12-24T18:00:00Z\n"
                               "PREFIX  Network, such as 10.0.0.0/8\n"
                               "DAYS  Number of days\n"
                               "MIB  Size limit in MiB\n"
                               "--accept  Codes of the decisions to accept\n"
                               "--address  Address of a Quorate key server\n"
                               "--after  Number of the last record to skip\n"
                               "--cert  Client certificate and its key\n"
                               "--csv  File that lists the branches\n"
                               "--expires  Validity, such as 90d, 12h or 30m\n"
                               "--fail-close  Drop traffic until the router has registered\n"
                               "--for  Operating system: ios\n"
                               "--group  Group name\n"
                               "--identity  The group's number on that server\n"
                               "--ike  IKE proposal, as in ksd.conf\n"
                               "--interface  The router's WAN interface\n"
                               "--left  Number of members that remain upstream\n"
                               "--list  The upstream server's list of members\n"
                               "--member  The router's address\n"
                               "--out  Directory for the converted files\n"
                               "--pin  Hash of the server's public key\n"
                               "--report  File for the structure of the messages\n"
                               "--role  Role that the token grants\n"
                               "--wait  Wait for the next change of keys\n"
                               "--wait-kek  Wait for the next KEK change\n" TRAIL_GLOSSARY;

const struct command_help ksctl_help = {"ksctl",    overview, options,  &list,
                                        example_at, aliases,  grammars, glossary};
