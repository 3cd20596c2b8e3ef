#include "base/text/command_help.h"

#include <string.h>
#include <strings.h>

#include "base/compiler.h"

/* Commands that every program handles before it consults its own table. They cannot be abbreviated. */
static const struct {
    const char *words, *summary, *example;
} builtins[] = {
    {"repeat N every SECONDS show ...", "Repeat a show command, with timestamps",
     "repeat 3 every 10 show crypto gdoi"},
    {"terminal exec prompt timestamp",
     "Timestamp all output in this shell\n"
     "Prints a variable assignment; pass it to the shell's eval.",
     NULL},
    {"version", "Print the version", NULL},
    {"completion bash",
     "Print the bash completion script\n"
     "Load it with the shell's source command. The packages install it for you.",
     NULL},
};

const struct command_pair command_common_aliases[] = {
    {"show status", "status"}, {"show version", "version"}, {0}};

static const char *builtin_words(size_t index)
{
    return index < ARRAY_LEN(builtins) ? builtins[index].words : NULL;
}

static const char *builtin_summary(size_t index)
{
    return builtins[index].summary;
}

static const char *builtin_example(size_t index)
{
    return builtins[index].example;
}

const struct command_list command_builtins = {builtin_words, builtin_summary, NULL};

static bool starts_with(char *const *typed, size_t count, const char *word)
{
    return count > 0 && strcasecmp(typed[0], word) == 0;
}

static bool is_builtin(char *const *typed, size_t count)
{
    char word[COMMAND_WORD_MAX];
    for (size_t i = 0; i < ARRAY_LEN(builtins); i++)
        if (command_word_at(builtins[i].words, 0, word) && starts_with(typed, count, word))
            return true;
    return false;
}

/* ---- help ---- */

/* Breaks lines only before an option. */
static void print_usage(const char *program, const char *synopsis, FILE *out)
{
    enum { WIDTH = 80, INDENT = 8 };
    size_t len = command_words_len(synopsis);
    int column = fprintf(out, "usage: %s %.*s", program, (int)len, synopsis);
    for (synopsis += len; *synopsis != '\0'; synopsis += len) {
        len = 1;
        while (synopsis[len] != '\0' && (synopsis[len] != ' ' || strchr("-[", synopsis[len + 1]) == NULL))
            len++;
        if (column + (int)len > WIDTH)
            column = fprintf(out, "\n%*s", INDENT, "") - 1;
        column += fprintf(out, "%.*s", (int)len, synopsis);
    }
    fputc('\n', out);
}

static void print_entry(const struct command_help *help, size_t index, FILE *out)
{
    const char *words = help->list->words(index), *example = help->example(index);
    const char *line = help->list->summary(index), *end = ".";
    print_usage(help->program, words, out);
    while (*line != '\0') {
        size_t len = strcspn(line, "\n");
        fprintf(out, "  %.*s%s\n", (int)len, line, end);
        line += len + (line[len] == '\n');
        end = "";
    }
    fprintf(out, "  Example: %s %.*s\n", help->program,
            (int)(example != NULL ? strlen(example) : command_words_len(words)),
            example != NULL ? example : words);
}

static bool has_subcommand_at(const char *words, size_t position)
{
    char word[COMMAND_WORD_MAX];
    return command_word_at(words, position, word) && !command_is_argument(word);
}

/* Describes each form of the named command in full, then lists its subcommands. */
static err_t describe(const struct command_help *help, char *const *typed, size_t count, FILE *out,
                      char error[COMMAND_SAID_MAX])
{
    struct command_matches matches;
    err_t err = command_match(help->list, typed, count, &matches, error);
    if (err != E_OK)
        return err;
    const char *gap = "";
    size_t subcommands = 0;
    for (size_t i = 0; i < matches.count; i++) {
        if (matches.count > 1 && has_subcommand_at(help->list->words(matches.index[i]), count)) {
            matches.index[subcommands++] = matches.index[i];
            continue;
        }
        fputs(gap, out);
        print_entry(help, matches.index[i], out);
        gap = "\n";
    }
    if (subcommands > 0)
        fprintf(out, "%sSubcommands (add --help for details):\n", gap);
    for (size_t i = 0; i < subcommands; i++)
        command_print_summary(help->list, matches.index[i], out);
    return E_OK;
}

static void list_all(const struct command_list *list, FILE *out)
{
    for (size_t i = 0; list->words(i) != NULL; i++)
        command_print_summary(list, i, out);
}

/* ---- completion ---- */

/* The script splits COMP_LINE itself because COMP_WORDS breaks URLs and IPv6 addresses at colons. Group names
 * come from a server, so they are quoted and never pass through compgen -W, which would expand them. */
static const char bash_function[] =
    "_quorate_complete()\n"
    "{\n"
    "    local line=${COMP_LINE:0:COMP_POINT} current='' first=1 word name\n"
    "    local -a words candidates=()\n"
    "    read -a words <<< \"$line\"\n"
    "    if [[ $line != *[^\\\\][[:space:]] ]]; then\n"
    "        current=${words[-1]}\n"
    "        unset 'words[-1]'\n"
    "    fi\n"
    "    words=(\"${words[@]/#\\~\\//$HOME/}\")\n"
    "    while [[ ${words[first]-} == -* ]]; do\n"
    "        case ${words[first]} in\n"
    "        --*=* | -[!-]?* | -[thV]) ((first += 1)) ;;\n"
    "        *) ((first += 2)) ;;\n"
    "        esac\n"
    "    done\n"
    "    COMPREPLY=()\n"
    "    if ((first > ${#words[@]})); then\n"
    "        compopt -o default 2> /dev/null\n"
    "        return 0\n"
    "    fi\n"
    "    while read -r word; do\n"
    "        case $word in\n"
    "        GROUP)\n"
    "            while IFS= read -r name; do\n"
    "                candidates+=(\"$name\")\n"
    "            done < <(\"${words[@]:0:first}\" completion groups 2> /dev/null) ;;\n"
    "        FILE) compopt -o default 2> /dev/null ;;\n"
    "        [[:lower:]-]*) candidates+=(\"$word\") ;;\n"
    "        esac\n"
    "    done < <(\"${words[0]}\" completion next \"${words[@]:first}\" 2> /dev/null | sort -u)\n"
    "    for word in \"${candidates[@]}\"; do\n"
    "        [[ $word != \"$current\"* ]] || printf -v \"COMPREPLY[${#COMPREPLY[@]}]\" %q \"$word\"\n"
    "    done\n"
    "}\n";

void command_help_print_script(const struct command_help *help, FILE *out)
{
    fprintf(out, "%scomplete -F _quorate_complete %s\n", bash_function, help->program);
}

err_t command_help_print(const struct command_help *help, char *const *typed, size_t count, FILE *out,
                         char error[COMMAND_SAID_MAX])
{
    if (count == 0) {
        fputs(help->overview, out);
        return E_OK;
    }
    if (count == 1 && starts_with(typed, count, "all")) {
        list_all(help->list, out);
        list_all(&command_builtins, out);
        fputs("\nEvery command accepts --help and --json. The word json before or after a\n"
              "command is the same as --json.\n",
              out);
        return E_OK;
    }
    struct command_help builtin = {
        .program = help->program, .list = &command_builtins, .example = builtin_example};
    return describe(is_builtin(typed, count) ? &builtin : help, typed, count, out, error);
}
