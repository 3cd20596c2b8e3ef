#include "tools/ksctl/group_choice.h"

#include <strings.h>

#include "base/text/text_append.h"
#include "tools/ksctl/command.h"

enum { TEXT_MAX = 1024 };

static void append(char text[TEXT_MAX], const char *separator, const char *word)
{
    text_append(text, TEXT_MAX, "%s%s", text[0] != '\0' ? separator : "", word);
}

static enum exit_code fetch(struct ksctl *k)
{
    return k->groups != NULL ? EXIT_DONE : client_get(k->client, PATH_groups, "", "", "", false, &k->groups);
}

/* Returns "" after the last group. */
static const char *name_at(const struct ksctl *k, size_t index)
{
    return text_at(json_array_get(value_at(k->groups, "groups"), index), "name");
}

enum exit_code group_choice_default(struct ksctl *k, const char *remedy)
{
    char names[TEXT_MAX] = "";
    size_t count = 0;
    const enum exit_code code = k->group != NULL ? EXIT_DONE : fetch(k);
    if (k->group != NULL || code != EXIT_DONE)
        return code;
    while (*name_at(k, count) != '\0')
        append(names, ", ", name_at(k, count++));
    if (count == 0)
        return refuse(k, "no-such-group", 404,
                      json_string("there is no group; add one with ksctl policy apply"));
    if (count > 1)
        return refuse(k, "bad-request", 400,
                      json_sprintf("there are %zu groups (%s); %s", count, names, remedy));
    k->group = name_at(k, 0);
    return EXIT_DONE;
}

enum exit_code group_choice_complete(struct ksctl *k, struct command_call *call,
                                     const struct command_help *help)
{
    char remedy[TEXT_MAX] = "name one, as in: ksctl";
    enum exit_code code = call->omitted_group != NULL ? fetch(k) : EXIT_DONE;
    if (call->omitted_group == NULL || code != EXIT_DONE)
        return code;
    /* The commands whose group was already optional in 0.6.0 keep their reading and their exit status. */
    const bool was_optional = (k->command->flags & USES_GROUP) != 0;
    /* "clear members now" may name a group, and "members remove G1" must not bar a member G1. */
    for (size_t i = 0; *name_at(k, i) != '\0' && !was_optional; i++)
        if (strcasecmp(name_at(k, i), call->in_place_of_group) == 0)
            return command_call_require_group(call, help) ? EXIT_DONE : EXIT_USAGE;
    for (char **word = call->words; word < call->words + call->word_count; word++)
        append(remedy, " ", word == call->omitted_group ? name_at(k, 0) : *word);
    code = group_choice_default(k, remedy);
    if (code == EXIT_DONE)
        *call->omitted_group = (char *)(uintptr_t)k->group; /* Commands do not write to their group. */
    return code == EXIT_REFUSED && !was_optional ? EXIT_USAGE : code;
}
