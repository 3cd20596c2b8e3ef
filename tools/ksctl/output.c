/* output.c - prints the response of the running command, as text or JSON. */
#include <string.h>

#include "tools/ksctl/command.h"

void render_strings(FILE *out, const char *prefix, const json_t *array)
{
    for (size_t i = 0; i < json_array_size(array); i++)
        fprintf(out, "%s%s\n", prefix, text_at(json_array_get(array, i), ""));
}

void render_lines(FILE *out, const json_t *response)
{
    render_strings(out, "", value_at(response, "lines"));
}

void print_findings(const json_t *response)
{
    render_strings(stderr, "ksctl: warning: ", value_at(response, "findings"));
}

bool print_cut_off(const json_t *response)
{
    if (is_there(response, "cut_off"))
        fprintf(stderr, "ksctl: warning: %s\n", text_at(response, "cut_off.text"));
    return is_there(response, "cut_off");
}

static void print_message(const struct ksctl *k, const json_t *response)
{
    print_cut_off(response);
    for (const char *at = k->command->message; *at != '\0'; at++) {
        char name[COMMAND_WORD_MAX];
        if (*at != '{') {
            fputc(*at, k->out);
            continue;
        }
        at += snprintf(name, sizeof(name), "%.*s", (int)strcspn(at + 1, "}"), at + 1) + 1;
        if (json_is_integer(value_at(response, name)))
            fprintf(k->out, "%lld", (long long)number_at(response, name));
        else
            fputs(command_is_argument(name) ? argument_of(k, name) : text_at(response, name), k->out);
    }
    fputc('\n', k->out);
    print_findings(response);
}

void print_response(struct ksctl *k, const json_t *response)
{
    if (response == NULL || k->has_printed)
        return;
    k->has_printed = true;
    if (k->json) {
        json_dumpf(response, k->out, JSON_INDENT(2));
        fputc('\n', k->out);
        return;
    }
    if (k->command->message != NULL)
        print_message(k, response);
    if (k->command->render != NULL)
        k->command->render(k->out, response);
    if (k->command->print != NULL)
        k->command->print(k, response);
}

bool print_refusal(struct ksctl *k)
{
    json_t *problem = client_take_refusal(k->client);
    const bool is_refused = problem != NULL;
    if (k->json)
        print_response(k, problem);
    json_decref(problem);
    return is_refused;
}

enum exit_code refuse(struct ksctl *k, const char *type, int status, json_t *detail)
{
    fprintf(stderr, "ksctl: %s\n", detail != NULL ? json_string_value(detail) : type);
    json_t *problem = json_pack("{s:s+, s:i, s:o*}", "type", "urn:quorate:problem:", type, "status", status,
                                "detail", detail);
    client_keep_refusal(k->client, problem);
    json_decref(problem);
    return EXIT_REFUSED;
}
