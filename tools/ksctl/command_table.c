/* command_table.c - the list of all commands, their help, and "show tech", which runs many of them. */
#include <stdlib.h>
#include <string.h>

#include "tools/ksctl/command.h"

enum { SYNOPSIS_MAX = 128 };

/* Runs a command as if it had been typed, with "all" in place of "...". The caller frees *text. */
static enum exit_code capture(const struct ksctl *k, const struct command *command, char **text)
{
    char line[SYNOPSIS_MAX], all[] = "all", *words[COMMAND_ARGUMENT_MAX], *rest = line;
    size_t len = 0;
    struct ksctl section = {
        .group = k->group, .json = k->json, .client = k->client, .arguments = k->arguments};
    section.command = command;
    section.words = words;
    snprintf(line, sizeof(line), "%s", command->words);
    for (char *word; (word = strsep(&rest, " ")) != NULL;)
        words[section.word_count++] = strcmp(word, "...") == 0 ? all : word;
    section.out = open_memstream(text, &len);
    if (section.out == NULL)
        return EXIT_REFUSED;
    const enum exit_code code = command_run(&section);
    fclose(section.out);
    return code;
}

static enum exit_code show_tech(struct ksctl *k, json_t **out)
{
    const struct command *command;
    enum exit_code code = EXIT_DONE;
    *out = json_object();
    for (size_t i = 0; code != EXIT_UNREACHABLE && (command = command_at(i)) != NULL; i++) {
        char *text = NULL;
        if ((command->flags & IN_TECH) == 0)
            continue;
        code = capture(k, command, &text);
        if (k->json)
            json_object_set_new(*out, command->words, json_loads(text != NULL ? text : "", 0, NULL));
        else
            fprintf(k->out, "------------------ %s ------------------\n\n%s%s\n", command->words,
                    text != NULL ? text : "", code == EXIT_DONE ? "" : "(command failed)\n");
        free(text);
    }
    return code == EXIT_UNREACHABLE ? code : EXIT_DONE;
}

static const struct command tech_commands[] = {
    {"show tech", "Collect diagnostics for support, without secrets", .run = show_tech,
     .flags = USES_GROUP | IS_CHECK},
    {0},
};

const struct command *command_at(size_t index)
{
    static const struct command *const tables[] = {
        gdoi_commands,     status_commands, tech_commands,    server_commands, keys_commands,
        branch_commands,   member_commands, cluster_commands, policy_commands, access_commands,
        upstream_commands, trace_commands,  explain_commands, path_commands,   follow_commands};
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
    "Routers       branch          List, show, add or remove (revoke) routers\n"
    "              enrol, members  Enrol a router with 'enrol command'; manage bars\n"
    "Keys          rekey, clear    Send new keys, or make all members re-register\n"
    "              signing-key     Rotate the key that signs rekeys\n"
    "Cluster       cluster, reload  Bootstrap, join or back up; reload ksd.conf\n"
    "              upstream        Use the keys of an external key server\n"
    "API access    token, audit    Manage API tokens and read the audit log\n"
    "Shell         repeat, terminal, completion\n"
    "\n"
    "  -s URL[,URL...] | SOCKET        key servers (default: the local server)\n"
    "  --ca FILE, --pin PIN            verify an HTTPS server by CA or public key\n"
    "  --token-file FILE, --cert FILE  authenticate by token or client certificate\n"
    "  -p NAME                         use a profile from ~/.config/ksctl.conf\n"
    "  -g GROUP                        limit per-group output to one group\n"
    "  --json, --version               print JSON; print the version\n"
    "\n"
    "'ksctl COMMAND --help' shows an example; 'ksctl help all' lists all commands.\n"
    "Keywords can be abbreviated (sh cry gd); a trailing ? lists what can follow.\n";

static const char options[] = "[-s URL] [-p,--profile NAME] [-g GROUP] [--ca FILE] [--pin PIN] [--cert FILE] "
                              "[--token-file FILE] " COMMAND_COMMON_OPTIONS;

const struct command_help ksctl_help = {"ksctl", overview, options, &list, example_at};
