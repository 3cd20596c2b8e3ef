/* arguments.c - reads the arguments and options of the running command. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/text/confirm.h"
#include "tools/ksctl/command.h"

char *option_of(const struct ksctl *k, const char *name)
{
    return command_option_value(k->arguments, name);
}

static bool is_argument(const struct ksctl *k, size_t index, const char *placeholder)
{
    char word[COMMAND_WORD_MAX];
    return command_word_at(k->command->words, index, word) && command_is_argument(word) &&
           (placeholder == NULL || strcmp(word, placeholder) == 0);
}

char **argument_find(const struct ksctl *k, const char *placeholder)
{
    for (size_t i = 0; i < k->word_count; i++)
        if (is_argument(k, i, placeholder))
            return &k->words[i];
    return NULL;
}

const char *argument_of(const struct ksctl *k, const char *placeholder)
{
    char **word = argument_find(k, placeholder);
    return word != NULL ? *word : "";
}

const char *last_argument(const struct ksctl *k)
{
    return is_argument(k, k->word_count - 1, NULL) ? k->words[k->word_count - 1] : "";
}

bool number_parse(const char *text, json_int_t *out)
{
    char *end;
    errno = 0;
    *out = strtoll(text, &end, 10);
    return *text >= '0' && *text <= '9' && *end == '\0' && errno == 0;
}

bool may_ask(const struct ksctl *k)
{
    return option_of(k, "--yes") == NULL && confirm_is_interactive();
}

json_t *number_body(const char *key, const char *text)
{
    json_int_t number;
    return json_pack("{s:o}", key, number_parse(text, &number) ? json_integer(number) : json_string(text));
}
