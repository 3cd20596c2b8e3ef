/* command_tech.c - 'show tech': what an engineer sends to a colleague, in one file. It is what the other commands say, and none of them says
 * a secret. */
#include <stdlib.h>
#include <string.h>

#include "tools/ksctl/ksctl.h"

enum { LINE_OCTETS = 128, WORDS_MAX = 16 };

/* What the others say again, or would say for ever. */
static const char *const left_out[] = {"show tech",
                                       "show crypto gdoi detail",
                                       "show crypto gdoi ks",
                                       "show crypto gdoi ks coop",
                                       "show crypto gdoi ks identifier",
                                       "show crypto gdoi ks coop identifier",
                                       "show events",
                                       "show livez"};
static const char *const more[] = {"cluster status", "cluster certs", "policy show", "policy history"};

static bool has(const char *const *list, size_t count, const char *words)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(list[i], words) == 0)
            return true;
    return false;
}

static bool is_asked(const char *words)
{
    const char *last = strrchr(words, ' ');
    bool takes_argument = last != NULL && last[1] >= 'A' && last[1] <= 'Z';
    if (has(more, sizeof(more) / sizeof(more[0]), words))
        return true;
    return strncmp(words, "show ", 5) == 0 && !takes_argument &&
           !has(left_out, sizeof(left_out) / sizeof(left_out[0]), words);
}

/* As if it were typed, into memory: an answer that breaks off is told as such, and JSON stays whole. */
static enum exit_code ask(struct ksctl *k, const struct command *command, char **text)
{
    char line[LINE_OCTETS], all[] = "all", *words[WORDS_MAX], *rest;
    size_t len = 0;
    FILE *out = k->out;
    *text = NULL;
    snprintf(line, sizeof(line), "%s", command->words);
    k->words = words;
    k->word_count = 0;
    for (char *word = strtok_r(line, " ", &rest); word != NULL && k->word_count < WORDS_MAX;
         word = strtok_r(NULL, " ", &rest))
        words[k->word_count++] =
            strcmp(word, "...") == 0 ? all : word; /* as "show monitor event-trace gdoi" */
    k->out = open_memstream(text, &len);
    if (k->out == NULL) {
        k->out = out;
        return EXIT_REFUSED;
    }
    enum exit_code code = command->run(k, "");
    fclose(k->out);
    k->out = out;
    return code;
}

static enum exit_code show_tech(struct ksctl *k, const char *argument)
{
    json_t *all = json_object();
    enum exit_code code = EXIT_DONE;
    (void)argument;
    for (size_t i = 0; command_words(i) != NULL && code != EXIT_UNREACHABLE; i++) {
        const char *words = command_words(i);
        char *text;
        if (!is_asked(words))
            continue;
        code = ask(k, command_at(i), &text);
        if (k->json)
            json_object_set_new(all, words, json_loads(text != NULL ? text : "", JSON_DECODE_ANY, NULL));
        else
            fprintf(k->out, "------------------ %s ------------------\n\n%s%s\n", words,
                    text != NULL ? text : "", code == EXIT_DONE ? "" : "(command failed)\n");
        free(text);
    }
    if (k->json)
        print_json(k, all);
    json_decref(all);
    return code == EXIT_UNREACHABLE ? code : EXIT_DONE;
}

const struct command tech_commands[] = {
    {"show tech", show_tech, "Collect diagnostics for support, without secrets", NULL},
};
const size_t tech_command_count = sizeof(tech_commands) / sizeof(tech_commands[0]);
