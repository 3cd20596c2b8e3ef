/* command_access.c - API users, tokens and the audit log. */
#include <stdlib.h>
#include <string.h>

#include "base/text/duration_text.h"
#include "tools/ksctl/command.h"

static void render_user(FILE *out, const json_t *user)
{
    fprintf(out, "%s, %s%s%s\n", is_there(user, "name") ? text_at(user, "name") : "anonymous local user",
            text_at(user, "role"), is_there(user, "from") ? ", from " : "", text_at(user, "from"));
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

static enum exit_code create_token(struct ksctl *k, json_t **out)
{
    const char *life = option_of(k, "--expires");
    const json_int_t life_s = life != NULL ? duration_text_parse_s(life) : 0;
    if (life != NULL && life_s == 0) {
        fprintf(stderr, "ksctl: --expires %s: expected a time such as 90d, 12h or 30m\n", life);
        return EXIT_USAGE;
    }
    json_t *body = json_pack("{s:s, s:s, s:o*}", "name", last_argument(k), "role", option_of(k, "--role"),
                             "lifetime_s", life != NULL ? json_integer(life_s) : NULL);
    return command_send(k, body, out);
}

/* Only the token goes to standard output, so that it can be redirected to a file. */
static void render_new_token(FILE *out, const json_t *token)
{
    fprintf(out, "%s\n", text_at(token, "token"));
    fprintf(stderr,
            "ksctl: created token %s with role %s, valid until %s; save it now, it is not shown again\n",
            text_at(token, "name"), text_at(token, "role"), text_at(token, "expires"));
}

/* ---- the audit log ---- */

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

/* The log can be large, so each page is rendered on arrival, unless the records are collected in all. */
static enum exit_code read_audit(struct ksctl *k, json_int_t after, void (*render)(FILE *, const json_t *),
                                 json_t *all)
{
    char query[512];
    enum exit_code code;
    char *escaped = argument_find(k, "NAME") != NULL ? client_escape(k->client, last_argument(k)) : NULL;
    do {
        json_t *answer, *a;
        size_t i;
        snprintf(query, sizeof(query), "?limit=1000&after=%lld%s%.300s", (long long)after,
                 escaped != NULL ? "&who=" : "", escaped != NULL ? escaped : "");
        code = client_get(k->client, PATH_audit, "", "", query, false, &answer);
        json_array_foreach(value_at(answer, "records"), i, a)
        {
            if (all != NULL)
                json_array_append(all, a);
            else
                render(k->out, a);
        }
        after = code == EXIT_DONE ? number_at(answer, "next") : 0;
        json_decref(answer);
    } while (after != 0);
    free(escaped);
    return code;
}

static enum exit_code audit(struct ksctl *k, json_t **out)
{
    *out = k->json ? json_pack("{s:[]}", "records") : NULL;
    return read_audit(k, 0, print_record, json_object_get(*out, "records"));
}

static bool require_number(const char *text, json_int_t *out)
{
    if (number_parse(text, out))
        return true;
    fprintf(stderr, "ksctl: expected a number, found \"%s\"\n", text);
    return false;
}

static enum exit_code export_records(struct ksctl *k, json_t **out)
{
    const char *text = option_of(k, "--after");
    json_int_t after = 0;
    (void)out;
    return text == NULL || require_number(text, &after) ? read_audit(k, after, print_json_line, NULL)
                                                        : EXIT_USAGE;
}

static enum exit_code set_retention(struct ksctl *k, json_t **out)
{
    json_int_t days, max_mib;
    if (!require_number(argument_of(k, "DAYS"), &days) || !require_number(argument_of(k, "MIB"), &max_mib))
        return EXIT_USAGE;
    return command_send(k, json_pack("{s:I, s:I}", "days", days, "max_mib", max_mib), out);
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

static enum exit_code verify(struct ksctl *k, json_t **out)
{
    const enum exit_code code = command_send(k, NULL, out);
    return code == EXIT_DONE && !true_at(*out, "whole") ? EXIT_REFUSED : code;
}

static void render_verification(FILE *out, const json_t *answer)
{
    if (!true_at(answer, "whole")) {
        fprintf(out, "Audit log broken at record %lld: the hash of the previous record does not match\n",
                (long long)number_at(answer, "broken_at"));
        return;
    }
    fprintf(out, "Audit log intact: records %lld to %lld, last record SHA-256 %s\n",
            (long long)number_at(answer, "first"), (long long)number_at(answer, "last"),
            is_there(answer, "hash") ? text_at(answer, "hash") : "-");
    if (is_there(answer, "first_time"))
        print_coverage(out, answer);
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

static void render_holders(FILE *out, const json_t *answer)
{
    const json_t *holders = value_at(answer, "holders");
    for (size_t i = 0; i < json_array_size(holders); i++)
        print_holder(out, json_array_get(holders, i));
    fprintf(out, "%zu members held keys of group %s at %s\n", count_members(holders),
            text_at(answer, "group"), text_at(answer, "at"));
    if (!true_at(answer, "complete"))
        fprintf(out, "! The list may be incomplete: there are no records of members that left before %s\n",
                is_there(answer, "known_since") ? text_at(answer, "known_since") : "now");
    if (true_at(answer, "holders_unknown"))
        fputs("! Other parties may hold the current keys. The next withdrawal resets the group\n", out);
}

static enum exit_code get_holders(struct ksctl *k, json_t **out)
{
    char query[512], at[40] = "";
    const uint64_t at_ms = ms_of(argument_of(k, "TIME"));
    if (argument_find(k, "TIME") != NULL && at_ms == 0) {
        fprintf(stderr, "ksctl: %s: expected a time such as 2026-12-24T18:00:00Z\n", last_argument(k));
        return EXIT_USAGE;
    }
    if (at_ms != 0)
        snprintf(at, sizeof(at), "&at_ms=%llu", (unsigned long long)at_ms);
    char *group = client_escape(k->client, argument_of(k, "GROUP"));
    if (group == NULL)
        return EXIT_USAGE;
    snprintf(query, sizeof(query), "?limit=1000&group=%.300s%s", group, at);
    free(group);
    return fetch_pages(k, (struct client_request){PATH_audit_holders, .query = query}, "holders", out);
}

const struct command access_commands[] = {
    {"show user", "Show your API user name and role", .route = PATH_user, .render = render_user},
    {"cluster authority",
     "Print the cluster CA certificate\n"
     "Save it to a file and pass it with --ca on remote hosts.",
     .route = PATH_cluster_authority, .render = render_lines},
    {"token list", "List API tokens", .route = PATH_tokens, .render = render_tokens},
    {"token create NAME --role ROLE [--expires TIME]",
     "Create an API token\n"
     "ROLE is viewer, operator, crypto-officer or auditor. TIME is a number followed\n"
     "by d (days), h (hours) or m (minutes); the default is 90d. The token is\n"
     "printed only once.",
     "token create ci --role operator --expires 30d", .route = PATH_token_create, .run = create_token,
     .render = render_new_token},
    {"token revoke NAME", "Revoke an API token", "token revoke noc", .route = PATH_token_revoke,
     .message = "Token {revoked} revoked"},
    {"audit", "Show the audit log", .run = audit},
    {"audit who NAME", "Show the audit records of one user", "audit who noc", .run = audit},
    {"audit export [--after N]",
     "Export the audit log as JSON Lines\n"
     "--after starts after record N.",
     "audit export --after 4200", .run = export_records},
    {"audit retention DAYS MIB",
     "Set how long the audit log keeps changes\n"
     "The default is 400 days, up to 64 MiB; 'audit verify' shows the limits.",
     "audit retention 730 128", .route = PATH_audit_retention, .run = set_retention,
     .message = "Changes are retained for {DAYS} days, up to {MIB} MiB"},
    {"audit holders [GROUP]", "List the members that hold a group's keys", "audit holders G1",
     .run = get_holders, .render = render_holders},
    {"audit holders GROUP TIME", "List the members that held keys at a given time",
     "audit holders G1 2026-12-24T18:00:00Z", .run = get_holders, .render = render_holders},
    {"audit verify",
     "Verify the hash chain of the audit log\n"
     "Exits with status 1 if a record was altered or is missing.",
     .route = PATH_audit_check, .run = verify, .render = render_verification, .flags = IS_CHECK},
    {0},
};
