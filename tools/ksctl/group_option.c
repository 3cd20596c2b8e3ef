#include "tools/ksctl/group_option.h"

#include <fnmatch.h>
#include <string.h>

#include "base/compiler.h"

enum { HTTP_NOT_FOUND = 404 };

static bool matches(const struct command *command, const char *pattern)
{
    return fnmatch(pattern, command->words, 0) == 0;
}

/* Returns the group that the command names without -g, or NULL. */
static const char *own_group(const struct ksctl *k, const struct command *command)
{
    char word[COMMAND_WORD_MAX];
    for (size_t i = 0; i < k->word_count; i++)
        if (command_word_at(command->words, i, word) && strcmp(word, "GROUP") == 0)
            return k->words[i];
    return command_option_value(k->arguments, "--group");
}

/* tests/e2e/command_line.py compares this list with the requests of every command. */
static bool uses_group(const struct ksctl *k, const struct command *command)
{
    static const char *const patterns[] = {
        "show crypto gdoi*", "show groups",   "show tech",   "show upstream",  "explain gm *",
        "branch add *",      "branch list *", "policy show", "policy export*", "policy import *"};
    if (matches(command, "* debug-condition") || command_option_value(k->arguments, "--removed") != NULL)
        return false;
    for (size_t i = 0; i < ARRAY_LEN(patterns); i++)
        if (matches(command, patterns[i]))
            return true;
    return false;
}

static enum exit_code check_revocation(struct ksctl *k, const char *identity)
{
    json_t *response = NULL;
    enum exit_code code = client_get(k->client, PATH_branch, "", identity, "", true, &response);
    if (code == EXIT_REFUSED && number_at(response, "status") == HTTP_NOT_FOUND)
        code = EXIT_DONE; /* It is in no group, for example because this command repeats its removal. */
    else if (code == EXIT_REFUSED)
        client_explain(response);
    const json_t *groups = value_at(response, "groups");
    for (size_t i = 0; i < json_array_size(groups) && code == EXIT_DONE; i++) {
        const char *group = json_string_value(json_array_get(groups, i));
        if (group == NULL || strcmp(group, k->group) == 0)
            continue;
        fprintf(
            stderr,
            "ksctl: -g does not limit this command, and %s would lose access to group %s; nothing was "
            "changed\n"
            "ksctl: omit -g to revoke it in all groups, or run 'ksctl members remove %s %s' for one group\n",
            identity, group, k->group, identity);
        code = EXIT_REFUSED;
    }
    json_decref(response);
    return code;
}

enum exit_code group_option_check(struct ksctl *k, const struct command *command)
{
    const char *own = own_group(k, command);
    if (k->group == NULL || (own != NULL ? strcmp(own, k->group) == 0 : uses_group(k, command)))
        return EXIT_DONE;
    const bool revokes = matches(command, "branch remove *") || matches(command, "enrol revoke *");
    const enum exit_code code = revokes ? check_revocation(k, k->words[2]) : EXIT_DONE;
    if (code == EXIT_DONE)
        fprintf(stderr, "ksctl: warning: -g %s has no effect on this command\n", k->group);
    return code;
}
