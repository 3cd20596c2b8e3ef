/* command_access.c - who may use the REST API, and what was done by it. */
#include <stdlib.h>
#include <string.h>

#include "base/text/duration_text.h"
#include "tools/ksctl/ksctl.h"

static enum exit_code show(struct ksctl *k, enum path path, const char *query,
                           void (*render)(FILE *out, const json_t *answer))
{
    json_t *answer;
    enum exit_code code = client_get(k->client, path, "", "", query, false, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        render(k->out, answer);
    json_decref(answer);
    return code;
}

static void render_user(FILE *out, const json_t *user)
{
    fprintf(out, "%s, %s%s%s\n", is_there(user, "name") ? text_at(user, "name") : "anonymous local user",
            text_at(user, "role"), is_there(user, "from") ? ", from " : "", text_at(user, "from"));
}

static enum exit_code show_user(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show(k, PATH_user, "", render_user);
}

static void render_tokens(FILE *out, const json_t *answer)
{
    size_t i;
    json_t *t;
    fprintf(out, "%-24s %-15s %-21s %s\n", "Name", "Role", "Expires", "Created by");
    json_array_foreach(value_at(answer, "tokens"), i, t)
        fprintf(out, "%-24s %-15s %-21s %s\n", text_at(t, "name"), text_at(t, "role"),
                true_at(t, "expired") ? "expired" : text_at(t, "expires"), text_at(t, "by"));
}

static void render_lines(FILE *out, const json_t *text)
{
    size_t i;
    json_t *line;
    json_array_foreach(value_at(text, "lines"), i, line) fprintf(out, "%s\n", json_string_value(line));
}

static enum exit_code show_authority(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show(k, PATH_cluster_authority, "", render_lines);
}

static enum exit_code list_tokens(struct ksctl *k, const char *argument)
{
    (void)argument;
    return show(k, PATH_tokens, "", render_tokens);
}

static enum exit_code create(struct ksctl *k, const char *name)
{
    const char *life = option_of(k, "--expires");
    json_t *answer, *body = json_pack("{s:s, s:s}", "name", name, "role", option_of(k, "--role"));
    json_int_t life_s = life != NULL ? duration_text_parse_s(life) : 0;
    if (life != NULL && life_s == 0) {
        fprintf(stderr, "ksctl: --expires %s: expected a time such as 90d, 12h or 30m\n", life);
        json_decref(body);
        return EXIT_USAGE;
    }
    if (life != NULL)
        json_object_set_new(body, "lifetime_s", json_integer(life_s));
    enum exit_code code = client_post(k->client, PATH_token_create, "", body, &answer);
    json_decref(body);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "%s\n", text_at(answer, "token")); /* alone, so that it goes straight into a file */
    if (!k->json && code == EXIT_DONE)
        fprintf(stderr,
                "ksctl: created token %s with role %s, valid until %s; save it now, it is not shown again\n",
                text_at(answer, "name"), text_at(answer, "role"), text_at(answer, "expires"));
    json_decref(answer);
    return code;
}

static enum exit_code revoke(struct ksctl *k, const char *argument)
{
    json_t *answer;
    enum exit_code code = client_post(k->client, PATH_token_revoke, argument, NULL, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "Token %s revoked\n", text_at(answer, "revoked"));
    json_decref(answer);
    return code;
}

/* ---- the audit trail ---- */

static void print_record(FILE *out, const json_t *a)
{
    fprintf(out, "%6lld %s %-7s %s (%s) from %s: %s", (long long)number_at(a, "number"), text_at(a, "time"),
            text_at(a, "kind"), is_there(a, "who") ? text_at(a, "who") : "-", text_at(a, "role"),
            is_there(a, "from") ? text_at(a, "from") : "the key server", text_at(a, "what"));
    if (is_there(a, "about"))
        fprintf(out, " [%lld]", (long long)number_at(a, "about"));
    fprintf(out, "%s%s\n", *text_at(a, "text") != '\0' ? ": " : "", text_at(a, "text"));
}

static void print_json_line(FILE *out, const json_t *value)
{
    json_dumpf(value, out, JSON_COMPACT);
    fputc('\n', out);
}

static enum exit_code audit_of(struct ksctl *k, const char *who, json_int_t after, bool as_lines)
{
    char query[512];
    enum exit_code code;
    char *escaped = who != NULL ? client_escape(k->client, who) : NULL;
    json_t *all = json_array();
    do {
        json_t *answer, *a;
        size_t i;
        snprintf(query, sizeof(query), "?limit=1000&after=%lld%s%.300s", (long long)after,
                 escaped != NULL ? "&who=" : "", escaped != NULL ? escaped : "");
        code = client_get(k->client, PATH_audit, "", "", query, false, &answer);
        json_array_foreach(value_at(answer, "records"), i, a)
        {
            if (as_lines)
                print_json_line(k->out, a);
            else if (k->json)
                json_array_append(all, a);
            else
                print_record(k->out, a);
        }
        after = code == EXIT_DONE ? number_at(answer, "next") : 0;
        json_decref(answer);
    } while (after != 0);
    json_t *answer = json_pack("{s:o}", "records", all);
    if (k->json && !as_lines && code == EXIT_DONE)
        print_json(k, answer);
    json_decref(answer);
    free(escaped);
    return code;
}

static enum exit_code audit(struct ksctl *k, const char *argument)
{
    (void)argument;
    return audit_of(k, NULL, 0, false);
}

static enum exit_code audit_who(struct ksctl *k, const char *argument)
{
    return audit_of(k, argument, 0, false);
}

static bool parse_number(const char *text, json_int_t *out)
{
    size_t len = strlen(text);
    *out = strtoll(text, NULL, 10);
    if (len > 0 && len <= 18 && strspn(text, "0123456789") == len)
        return true;
    fprintf(stderr, "ksctl: expected a number, found \"%s\"\n", text);
    return false;
}

static enum exit_code export_records(struct ksctl *k, const char *argument)
{
    const char *text = option_of(k, "--after");
    json_int_t after = 0;
    (void)argument;
    return text == NULL || parse_number(text, &after) ? audit_of(k, NULL, after, true) : EXIT_USAGE;
}

static enum exit_code set_retention(struct ksctl *k, const char *argument)
{
    json_int_t days, max_mib;
    if (!parse_number(k->words[2], &days) || !parse_number(argument, &max_mib))
        return EXIT_USAGE;
    json_t *answer, *body = json_pack("{s:I, s:I}", "days", days, "max_mib", max_mib);
    enum exit_code code = client_post(k->client, PATH_audit_retention, "", body, &answer);
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "Changes are retained for %lld days, up to %lld MiB\n", (long long)days,
                (long long)max_mib);
    json_decref(answer);
    json_decref(body);
    return code;
}

static void print_coverage(FILE *out, const json_t *answer)
{
    const json_t *retention = value_at(answer, "retention");
    fprintf(out, "Covers %s to %s: %lld records", text_at(answer, "first_time"), text_at(answer, "last_time"),
            (long long)number_at(answer, "records"));
    if (number_at(answer, "complete_from") > number_at(answer, "first"))
        fprintf(out, "; before record %lld, changes only", (long long)number_at(answer, "complete_from"));
    fprintf(out, "\nRetention: %lld days, %lld MiB (%.1f MiB used)\n",
            (long long)number_at(retention, "days"), (long long)number_at(retention, "max_mib"),
            (double)number_at(retention, "used_bytes") / (1 << 20));
    if (number_at(retention, "deleted_early") > 0)
        fprintf(out, "Warning: %lld records were deleted early because of the size limit\n",
                (long long)number_at(retention, "deleted_early"));
}

static enum exit_code verify(struct ksctl *k, const char *argument)
{
    json_t *answer;
    (void)argument;
    enum exit_code code = client_get(k->client, PATH_audit_check, "", "", "", false, &answer);
    if (code == EXIT_DONE && !true_at(answer, "whole"))
        code = EXIT_REFUSED;
    if (k->json && answer != NULL)
        print_json(k, answer);
    else if (code == EXIT_DONE)
        fprintf(k->out, "Audit log intact: records %lld to %lld, last record SHA-256 %s\n",
                (long long)number_at(answer, "first"), (long long)number_at(answer, "last"),
                is_there(answer, "hash") ? text_at(answer, "hash") : "-");
    else if (answer != NULL && is_there(answer, "broken_at"))
        fprintf(k->out, "Audit log broken at record %lld: the hash of the previous record does not match\n",
                (long long)number_at(answer, "broken_at"));
    if (!k->json && code == EXIT_DONE && is_there(answer, "first_time"))
        print_coverage(k->out, answer);
    json_decref(answer);
    return code;
}

static void print_holder(FILE *out, const json_t *h)
{
    fprintf(out, "%-24s %-15s registered %s", text_at(h, "identity"), text_at(h, "address"),
            text_at(h, "first_registered"));
    if (is_there(h, "left") && is_there(h, "credential"))
        fprintf(out, ", served until %s, holds keys until the next group reset", text_at(h, "left"));
    else if (is_there(h, "left"))
        fprintf(out, ", served until %s, last key valid until %s", text_at(h, "left"),
                text_at(h, "keys_end"));
    if (is_there(h, "credential") && strcmp(text_at(h, "credential"), "current") != 0)
        fprintf(out, ", credential %s", text_at(h, "credential"));
    fputc('\n', out);
}

/* A member that registered again has several rows. */
static size_t count_members(const json_t *holders)
{
    size_t i;
    json_t *holder, *names = json_object();
    json_array_foreach(holders, i, holder)
        json_object_set_new(names, text_at(holder, "identity"), json_null());
    size_t count = names != NULL ? json_object_size(names) : json_array_size(holders);
    json_decref(names);
    return count;
}

static void print_holders_end(FILE *out, const json_t *answer, size_t count)
{
    fprintf(out, "%zu members held keys of group %s at %s\n", count, text_at(answer, "group"),
            text_at(answer, "at"));
    if (!true_at(answer, "complete"))
        fprintf(out, "! The list may be incomplete: there are no records of members that left before %s\n",
                is_there(answer, "known_since") ? text_at(answer, "known_since") : "now");
    if (true_at(answer, "holders_unknown"))
        fputs("! Other parties may hold the current keys. The next withdrawal or KEK renewal resets the "
              "group\n",
              out);
}

/* time: NULL: now. */
static enum exit_code holders(struct ksctl *k, const char *time)
{
    char query[1024], cursor[600] = "", at[40] = "";
    uint64_t at_ms = time != NULL ? ms_of(time) : 0;
    size_t i;
    json_t *all = json_array(), *answer = NULL, *h;
    char *group = client_escape(k->client, k->words[2]);
    enum exit_code code = (time == NULL || at_ms != 0) && group != NULL ? EXIT_DONE : EXIT_USAGE;
    if (at_ms != 0)
        snprintf(at, sizeof(at), "&at_ms=%llu", (unsigned long long)at_ms);
    if (code != EXIT_DONE && time != NULL)
        fprintf(stderr, "ksctl: %s: expected a time such as 2026-12-24T18:00:00Z\n", time);
    for (bool more = code == EXIT_DONE; more; more = code == EXIT_DONE && is_there(answer, "next")) {
        json_decref(answer);
        snprintf(query, sizeof(query), "?limit=1000&group=%.300s%s%s%s", group, at,
                 *cursor != '\0' ? "&cursor=" : "", cursor);
        code = client_get(k->client, PATH_audit_holders, "", "", query, false, &answer);
        json_array_extend(all, json_object_get(answer, "holders"));
        snprintf(cursor, sizeof(cursor), "%s", text_at(answer, "next"));
    }
    if (code == EXIT_DONE) {
        json_object_set(answer, "holders", all);
        if (k->json)
            print_json(k, answer);
        else {
            json_array_foreach(all, i, h) print_holder(k->out, h);
            print_holders_end(k->out, answer, count_members(all));
        }
    }
    json_decref(all);
    json_decref(answer);
    free(group);
    return code;
}

static enum exit_code holders_now(struct ksctl *k, const char *argument)
{
    (void)argument;
    return holders(k, NULL);
}

const struct command access_commands[] = {
    {"show user", show_user, "Show your API user name and role", NULL},
    {"cluster authority", show_authority,
     "Print the cluster CA certificate\n"
     "Save it to a file and pass it with --ca on remote hosts.",
     NULL},
    {"token list", list_tokens, "List API tokens", NULL},
    {"token create NAME --role ROLE [--expires TIME]", create,
     "Create an API token\n"
     "ROLE is viewer, operator, crypto-officer or auditor. TIME is a number followed\n"
     "by d (days), h (hours) or m (minutes); the default is 90d. The token is\n"
     "printed only once.",
     "token create ci --role operator --expires 30d"},
    {"token revoke NAME", revoke, "Revoke an API token", "token revoke noc"},
    {"audit", audit, "Show the audit log", NULL},
    {"audit who NAME", audit_who, "Show the audit records of one user", "audit who noc"},
    {"audit export [--after N]", export_records,
     "Export the audit log as JSON Lines\n"
     "--after starts after record N.",
     "audit export --after 4200"},
    {"audit retention DAYS MIB", set_retention,
     "Set how long the audit log keeps changes\n"
     "The default is 400 days, up to 64 MiB; 'audit verify' shows the limits.",
     "audit retention 730 128"},
    {"audit holders GROUP", holders_now, "List the members that hold a group's keys", "audit holders G1"},
    {"audit holders GROUP TIME", holders, "List the members that held keys at a given time",
     "audit holders G1 2026-12-24T18:00:00Z"},
    {"audit verify", verify,
     "Verify the hash chain of the audit log\n"
     "Exits with status 1 if a record was altered or is missing.",
     NULL},
};
const size_t access_command_count = sizeof(access_commands) / sizeof(access_commands[0]);
