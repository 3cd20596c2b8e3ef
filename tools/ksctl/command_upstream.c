/* command_upstream.c - probes an external key server. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/file_save.h"
#include "tools/ksctl/command.h"

enum { POLL_MS = 250, SUBJECT_WIDTH = 28 };

/* ---- Output ---- */

static bool has_state(const json_t *result, const char *state)
{
    return strcmp(text_at(result, "state"), state) == 0;
}

static void print_entry(FILE *out, const json_t *entry)
{
    fprintf(out, "    %s %s %s", text_at(entry, "action"), text_at(entry, "src"), text_at(entry, "dst"));
    if (number_at(entry, "protocol") != 0)
        fprintf(out, " protocol %lld", (long long)number_at(entry, "protocol"));
    if (number_at(entry, "src_port") != 0)
        fprintf(out, " from port %lld", (long long)number_at(entry, "src_port"));
    if (number_at(entry, "dst_port") != 0)
        fprintf(out, " to port %lld", (long long)number_at(entry, "dst_port"));
    fputc('\n', out);
}

static void print_policy(FILE *out, const json_t *result)
{
    const json_t *kek = json_object_get(result, "kek"), *at;
    size_t i;
    fprintf(out, "Policy from key server %s for group %s:\n", text_at(result, "server"),
            text_at(result, "group"));
    if (json_is_object(kek))
        fprintf(out, "  KEK %s, signed by %s %lld with %s, %lld s left\n", text_at(kek, "cipher"),
                text_at(kek, "signature"), (long long)number_at(kek, "signature_bits"), text_at(kek, "hash"),
                (long long)number_at(kek, "remaining_s"));
    json_array_foreach(json_object_get(result, "teks"), i, at)
        fprintf(out, "  TEK %s, SPI %s, %lld s left\n", text_at(at, "transform"), text_at(at, "spi"),
                (long long)number_at(at, "remaining_s"));
    fprintf(out, "  ACL entries\n");
    json_array_foreach(json_object_get(result, "entries"), i, at) print_entry(out, at);
    if (json_array_size(json_object_get(result, "findings")) == 0 && !has_state(result, "failed"))
        fprintf(out, "This cluster supports the whole policy.\n");
    json_array_foreach(json_object_get(result, "findings"), i, at)
        fprintf(out, "! %s\n", json_string_value(at));
}

/* Strings, numbers and booleans look the same in JSON and in ksd.conf. */
static void print_setting(FILE *out, const char *key, const json_t *value)
{
    fprintf(out, "%s = ", key);
    json_dumpf(value, out, JSON_ENCODE_ANY);
    fputc(';', out);
}

static void print_settings(FILE *out, json_t *settings)
{
    const char *name, *key;
    json_t *section, *value;
    fprintf(out, "\nGroup settings that imitate this server:\n");
    json_object_foreach(settings, name, section)
    {
        fputs("  ", out);
        if (!json_is_object(section)) {
            print_setting(out, name, section);
            fputc('\n', out);
            continue;
        }
        fprintf(out, "%s = {", name);
        json_object_foreach(section, key, value)
        {
            fputc(' ', out);
            print_setting(out, key, value);
        }
        fputs(" };\n", out);
    }
}

static void print_wire_format(FILE *out, const json_t *result)
{
    const json_t *at;
    size_t i;
    fprintf(out, "\nWire format (rekeys observed: %lld, KEK changes: %lld):\n",
            (long long)number_at(result, "rekeys"), (long long)number_at(result, "kek_changes"));
    json_array_foreach(json_object_get(result, "observations"), i, at)
        fprintf(out, "  %-*s%s\n", SUBJECT_WIDTH, text_at(at, "subject"), text_at(at, "value"));
    if (json_object_size(json_object_get(result, "settings")) != 0)
        print_settings(out, json_object_get(result, "settings"));
    if (number_at(result, "kek_changes") == 0 && is_there(result, "kek"))
        fprintf(out, "These settings may be incomplete: %s.\n",
                number_at(result, "rekeys") == 0 ? "--wait observes a rekey, and --wait-kek a KEK change"
                                                 : "--wait-kek observes a KEK change");
}

static bool has_policy(const json_t *result)
{
    return is_there(result, "kek") || json_array_size(json_object_get(result, "teks")) != 0 ||
           json_array_size(json_object_get(result, "findings")) != 0;
}

static bool is_refused_by_members(const json_t *result)
{
    const json_t *items = json_object_get(result, "unsupported");
    for (size_t i = 0; i < json_array_size(items); i++)
        if (true_at(json_array_get(items, i), "refused"))
            return true;
    return false;
}

static void render_result(FILE *out, const json_t *result)
{
    if (has_policy(result))
        print_policy(out, result);
    if (is_there(result, "observations"))
        print_wire_format(out, result);
}

static enum exit_code print_result(struct ksctl *k, const json_t *result)
{
    print_response(k, result);
    fflush(k->out);
    if (has_state(result, "waiting") || has_state(result, "registering"))
        fprintf(stderr, "ksctl: the probe is still running\n");
    if (is_there(result, "why"))
        fprintf(stderr, "ksctl: %s\n", text_at(result, "why"));
    return is_there(result, "why") || is_refused_by_members(result) ? EXIT_REFUSED : EXIT_DONE;
}

/* ---- Options ---- */

/* Does nothing if the option was not given. */
static bool set_number(const struct ksctl *k, json_t *body, const char *key, const char *option)
{
    const char *text = option_of(k, option);
    if (text == NULL)
        return true;
    json_int_t value;
    if (number_parse(text, &value))
        return json_object_set_new(body, key, json_integer(value)) == 0;
    fprintf(stderr, "ksctl: %s: expected a number, found '%s'\n", option, text);
    return false;
}

static bool read_options(const struct ksctl *k, json_t *body)
{
    if (option_of(k, "--wait-kek") != NULL)
        json_object_set_new(body, "wait_kek", json_true());
    return set_number(k, body, "identity", "--identity") && set_number(k, body, "wait_s", "--wait") &&
           set_number(k, body, "wait_s", "--wait-kek");
}

/* ---- Commands ---- */

static enum exit_code save_report(struct ksctl *k, const char *file)
{
    json_t *report;
    enum exit_code code =
        client_get(k->client, PATH_upstream_probe_report, argument_of(k, "GROUP"), "", "", false, &report);
    char *text = code == EXIT_DONE ? json_dumps(report, JSON_INDENT(2)) : NULL;
    json_decref(report);
    if (code != EXIT_DONE)
        return code;
    if (text != NULL && file_save(file, bytes_of_text(text), NULL) == E_OK) {
        fprintf(stderr, "ksctl: saved the report as %s\n", file);
    } else {
        fprintf(stderr, "ksctl: cannot write %s: %s\n", file, strerror(errno));
        code = EXIT_REFUSED;
    }
    free(text);
    return code;
}

/* Replaces *result until the server has stopped waiting. The server bounds the time. */
static enum exit_code await_rekeys(struct ksctl *k, json_t **result)
{
    json_int_t id = number_at(*result, "id");
    if (has_state(*result, "waiting"))
        fprintf(stderr, "ksctl: registered; waiting for a rekey from %s\n", text_at(*result, "server"));
    while (has_state(*result, "waiting")) {
        json_t *next;
        nanosleep(&(struct timespec){.tv_nsec = POLL_MS * 1000000L}, NULL);
        enum exit_code code =
            client_get(k->client, PATH_upstream_probe_result, argument_of(k, "GROUP"), "", "", false, &next);
        if (code == EXIT_DONE && number_at(next, "id") != id) {
            fprintf(stderr, "ksctl: another probe has replaced this one\n");
            code = EXIT_REFUSED;
        }
        if (code != EXIT_DONE) {
            json_decref(next);
            return code;
        }
        if (number_at(next, "rekeys") != number_at(*result, "rekeys"))
            fprintf(stderr, "ksctl: rekeys observed: %lld, KEK changes: %lld\n",
                    (long long)number_at(next, "rekeys"), (long long)number_at(next, "kek_changes"));
        json_decref(*result);
        *result = next;
    }
    return EXIT_DONE;
}

static enum exit_code finish(struct ksctl *k, enum exit_code code)
{
    const char *report = option_of(k, "--report");
    enum exit_code saved = report != NULL ? save_report(k, report) : EXIT_DONE;
    return code != EXIT_DONE ? code : saved;
}

/* Prints what a failed registration has revealed. The failure itself has been reported. */
static void print_partial_result(struct ksctl *k)
{
    json_t *result = NULL;
    if (!k->json &&
        client_get(k->client, PATH_upstream_probe_result, argument_of(k, "GROUP"), "", "", false, &result) ==
            EXIT_DONE &&
        has_policy(result)) {
        print_policy(k->out, result);
        print_wire_format(k->out, result);
    }
    json_decref(result);
}

static enum exit_code probe(struct ksctl *k, json_t **out)
{
    json_t *body = json_pack("{s:s}", "server", last_argument(k));
    if (!read_options(k, body)) {
        json_decref(body);
        return EXIT_USAGE;
    }
    enum exit_code code = command_send(k, body, out);
    if (code == EXIT_DONE)
        code = await_rekeys(k, out);
    if (code == EXIT_DONE)
        return finish(k, print_result(k, *out));
    if (strstr(text_at(*out, "type"), "no-keys-there") == NULL)
        return code;
    print_partial_result(k); /* The probe ran, and has a report. */
    return finish(k, code);
}

static enum exit_code show_result(struct ksctl *k, json_t **out)
{
    const enum exit_code code = command_send(k, NULL, out);
    return code == EXIT_DONE ? finish(k, print_result(k, *out)) : code;
}

const struct command upstream_commands[] = {
    {"upstream probe [GROUP] SERVER [--identity N] [--wait SECONDS] [--wait-kek SECONDS] [--report FILE]",
     "Show another key server's policy and dialect\n"
     "Registers with SERVER as a member, and prints the settings that imitate it.\n"
     "--identity is the group's number on SERVER, if it differs.\n"
     "--wait also observes the next rekey, and --wait-kek the next KEK change.\n"
     "--report saves the structure of the messages, without secrets.",
     "upstream probe G1 10.1.10.2 --wait 600", .route = PATH_upstream_probe, .run = probe,
     .render = render_result},
    {"upstream result [GROUP] [--report FILE]",
     "Show the result of this server's latest probe\n"
     "A probe keeps waiting after 'ksctl upstream probe' is interrupted.",
     "upstream result G1 --report probe.json", .route = PATH_upstream_probe_result, .run = show_result,
     .render = render_result},
    {0},
};
