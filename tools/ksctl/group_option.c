#include "tools/ksctl/group_option.h"

#include <fnmatch.h>
#include <string.h>

#include "base/compiler.h"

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

/* tests/e2e/api/command_line.py compares this list with the requests of every command. */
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

void group_option_warn(const struct ksctl *k, const struct command *command)
{
    const char *own = own_group(k, command);
    if (k->group == NULL || (own != NULL ? strcmp(own, k->group) == 0 : uses_group(k, command)))
        return;
    fprintf(stderr, "ksctl: warning: -g %s has no effect on this command\n", k->group);
    if (matches(command, "branch remove *") || matches(command, "enrol revoke *"))
        fputs("ksctl: it applies to all groups; 'ksctl members remove GROUP ROUTER' applies to one\n",
              stderr);
}
