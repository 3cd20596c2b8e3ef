/* command_status.c - "status": the server's health report on one screen. */
#include <string.h>

#include "base/text/duration_text.h"
#include "tools/ksctl/command.h"

enum { GROUPS_SHOWN = 4, LINES_SHOWN = 11, LINES_IN_TECH = 1000 };

static const char *subject_of(const json_t *example)
{
    if (is_there(example, "server"))
        return text_at(example, "server");
    return text_at(example, is_there(example, "identity") ? "identity" : "address");
}

void render_problem(FILE *out, const json_t *problem, bool with_remedy)
{
    const json_t *examples = value_at(problem, "examples"), *first = json_array_get(examples, 0);
    long long named = 1;
    const char *address = text_at(first, "address"), *remedy = text_at(problem, "remedy"),
               *slot = strstr(remedy, "ADDRESS");
    fprintf(out, "%-8s %s (%s): %s", text_at(problem, "state"), text_at(problem, "summary"),
            text_at(problem, "cause"), subject_of(first));
    for (; is_there(json_array_get(examples, (size_t)named), "server"); named++)
        fprintf(out, ", %s", subject_of(json_array_get(examples, (size_t)named)));
    if (text_at(first, "site")[0] != '\0')
        fprintf(out, " at %s", text_at(first, "site"));
    if (number_at(problem, "count") > named)
        fprintf(out, " and %lld more", (long long)number_at(problem, "count") - named);
    if (is_there(problem, "group"))
        fprintf(out, "%sgroup %s", address[0] != '\0' ? " in " : "", text_at(problem, "group"));
    fputc('\n', out);
    if (!with_remedy)
        return;
    fprintf(out, "         %s%s%s (evidence: %lld s old)\n", named > 1 ? subject_of(first) : "",
            named > 1 ? ": " : "", text_at(first, "detail"), (long long)number_at(problem, "evidence_age_s"));
    if (slot != NULL)
        fprintf(out, "         %.*s%s%s\n", (int)(slot - remedy), remedy, address, slot + strlen("ADDRESS"));
    else
        fprintf(out, "         %s\n", remedy);
}

/* The column of inactive members appears only if there are any. */
static void render_group_table(FILE *out, const json_t *groups)
{
    bool has_inactive = false;
    for (size_t i = 0; i < json_array_size(groups) && i < GROUPS_SHOWN; i++)
        has_inactive |= number_at(json_array_get(groups, i), "members.inactive") > 0;
    fprintf(out, "\n%-20s %8s%s %8s %8s %8s %10s %10s  %s\n", "Group", "Healthy",
            has_inactive ? " Inactive" : "", "Unknown", "Degraded", "Failed", "TEK left", "KEK left",
            "Anti-replay");
    for (size_t i = 0; i < json_array_size(groups) && i < GROUPS_SHOWN; i++) {
        const json_t *g = json_array_get(groups, i);
        fprintf(out, "%-20s %8lld", text_at(g, "name"), (long long)number_at(g, "members.healthy"));
        if (has_inactive)
            fprintf(out, " %8lld", (long long)number_at(g, "members.inactive"));
        fprintf(out, " %8lld %8lld %8lld %8lld s %8lld s", (long long)number_at(g, "members.unknown"),
                (long long)number_at(g, "members.degraded"), (long long)number_at(g, "members.failed"),
                (long long)number_at(g, "tek_remaining_s"), (long long)number_at(g, "kek_remaining_s"));
        if (number_at(g, "anti_replay.window_ms") != 0)
            fprintf(out, "  %g s", (double)number_at(g, "anti_replay.window_ms") / 1000);
        else if (is_there(g, "anti_replay"))
            fprintf(out, "  off: %s", text_at(g, "anti_replay.reason"));
        fputc('\n', out);
    }
    if (json_array_size(groups) > GROUPS_SHOWN)
        fprintf(out, "and %zu more; ksctl status --json lists all\n", json_array_size(groups) - GROUPS_SHOWN);
}

static void render_servers(FILE *out, const json_t *servers)
{
    for (size_t i = 0; i < json_array_size(servers); i++) {
        const json_t *server = json_array_get(servers, i);
        bool unreachable = strcmp(text_at(server, "cause"), "server-unreachable") == 0;
        fprintf(out, "%s%s%s %s%s", i == 0 ? "             " : ", ", text_at(server, "name"),
                true_at(server, "self") ? " (this server)" : "",
                unreachable ? "unreachable" : text_at(server, "state"),
                i + 1 == json_array_size(servers) ? "\n" : "");
    }
}

static void render_branch_summary(FILE *out, const json_t *counts)
{
    if (counts == NULL)
        return;
    fprintf(out, "Branches: %lld in total", (long long)number_at(counts, "total"));
    render_branch_counts(out, counts);
}

static void render_verified_sites(FILE *out, const json_t *paths)
{
    const long long sites = (long long)number_at(paths, "sites");
    const long long verified = (long long)number_at(paths, "verified");
    if (sites > 0)
        fprintf(out, "Paths verified at %lld of %lld site%s%s\n", verified, sites, sites == 1 ? "" : "s",
                verified < sites ? "; see ksctl branch list --unverified" : "");
}

static void render_redundancy(FILE *out, const json_t *servers)
{
    const long long failures = (long long)number_at(servers, "failures_tolerated");
    const bool shares_host = failures > 0 && json_is_false(value_at(servers, "host_failure_tolerated"));
    if (is_there(servers, "failures_tolerated") && true_at(servers, "quorum"))
        fprintf(out, "Redundancy: tolerates %lld key server failure%s%s\n", failures,
                failures == 1 ? "" : "s", shares_host ? ", but not the failure of their shared host" : "");
}

/* Shows the group whose traffic stops first. */
static void render_traffic_stop(FILE *out, const json_t *health)
{
    const json_t *groups = value_at(health, "groups"), *first = NULL;
    char left[DURATION_TEXT_MAX];
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *g = json_array_get(groups, i);
        if (is_there(g, "traffic_stops_at") &&
            (first == NULL || number_at(g, "traffic_stops_in_s") < number_at(first, "traffic_stops_in_s")))
            first = g;
    }
    if (json_is_null(value_at(json_array_get(groups, 0), "traffic_stops_in_s")))
        fputs("Traffic stops: unknown, as this server's state may be outdated; run gm-agent status on a "
              "branch\n",
              out);
    if (first == NULL)
        return;
    const uint64_t left_s = (uint64_t)number_at(first, "traffic_stops_in_s");
    const long long cut_off = (long long)number_at(first, "members_cut_off");
    fprintf(out, "Traffic %s: %.19sZ", left_s != 0 ? "stops" : "stopped", text_at(first, "traffic_stops_at"));
    if (left_s != 0)
        fprintf(out, " (in %s)", duration_text(left_s, left));
    if (cut_off != 0)
        fprintf(out, " for %lld unreachable member%s", cut_off, cut_off == 1 ? "" : "s");
    else if (left_s != 0)
        fputs(true_at(health, "servers.quorum") ? " if all key servers fail now"
                                                : " unless the quorum returns",
              out);
    if (json_array_size(groups) > 1)
        fprintf(out, ", first in group %s", text_at(first, "name"));
    fputc('\n', out);
}

/* After an upgrade, every group has a short reserve. Those notes therefore get only the lines that are spare. */
static void render_notes(FILE *out, const json_t *warnings, size_t spare)
{
    size_t reserves = 0;
    for (size_t i = 0; i < json_array_size(warnings); i++) {
        const json_t *warning = json_array_get(warnings, i);
        if (strcmp(text_at(warning, "code"), "short-reserve") == 0 && ++reserves > spare)
            continue;
        if (text_at(warning, "group")[0] != '\0')
            fprintf(out, "note     Group %s: %s\n", text_at(warning, "group"), text_at(warning, "text"));
        else
            fprintf(out, "note     %s\n", text_at(warning, "text"));
    }
    if (reserves > spare && spare > 0)
        fprintf(out, "note     %zu groups have a short reserve; ksctl status --json lists all\n", reserves);
}

static const char *mode_in_effect(const json_t *group)
{
    return true_at(group, "rollout.sends_cleartext") ? "receive-only" : text_at(group, "rollout.mode");
}

/* Continues the headline, because a healthy network may still be unprotected. */
static void render_mode(FILE *out, const json_t *groups, const char *mode, const char *effect)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(groups); i++)
        count += strcmp(mode_in_effect(json_array_get(groups, i)), mode) == 0;
    if (count > 0)
        fprintf(out, "; %s", effect);
    if (count > 0 && count < json_array_size(groups))
        fprintf(out, " in %zu of %zu groups", count, json_array_size(groups));
}

/* Every problem gets a line. The most serious also get their reason and remedy, as far as the screen allows. */
static void print_status(struct ksctl *k, const json_t *health)
{
    FILE *out = k->out;
    const size_t lines = k->abridgement != NULL ? LINES_IN_TECH : LINES_SHOWN;
    const json_t *problems = value_at(health, "problems"), *warnings = value_at(health, "warnings");
    const json_t *inactive = value_at(health, "inactive");
    const size_t count = json_array_size(problems);
    /* Inactive entries get only the lines that the problems leave. */
    const size_t spare = 3 * count < lines ? lines - (3 * count) : 0;
    const size_t inactive_shown = json_array_size(inactive) < spare ? json_array_size(inactive) : spare;
    fprintf(out, "Status: %s", text_at(health, "state"));
    if (is_there(health, "extent"))
        fprintf(out, " (%s affected)", text_at(health, "extent"));
    render_mode(out, value_at(health, "groups"), "receive-only", "traffic is not encrypted yet");
    render_mode(out, value_at(health, "groups"), "passive", "cleartext is still accepted");
    fprintf(out, "\nKey servers: %lld of %lld reachable, %s\n",
            (long long)number_at(health, "servers.reachable"), (long long)number_at(health, "servers.count"),
            true_at(health, "servers.quorum") ? "with quorum" : "no quorum");
    render_servers(out, value_at(health, "servers.list"));
    render_branch_summary(out, value_at(health, "branches"));
    if (count <= lines) {
        render_verified_sites(out, value_at(health, "paths"));
        render_redundancy(out, value_at(health, "servers"));
    }
    render_traffic_stop(out, health);
    if (count <= lines)
        render_group_table(out, value_at(health, "groups"));
    fputs(count <= lines && count + inactive_shown + json_array_size(warnings) > 0 ? "\n" : "", out);
    for (size_t i = 0; i < count; i++)
        render_problem(out, json_array_get(problems, i), count + 2 * (i + 1) <= lines);
    for (size_t i = 0; i < inactive_shown; i++)
        render_problem(out, json_array_get(inactive, i), false);
    if (number_at(health, "omitted") > 0)
        fprintf(out,
                "note     Other key servers have up to %lld more cases; ksctl status there counts them\n",
                (long long)number_at(health, "omitted"));
    render_notes(out, warnings, (spare - inactive_shown) / 2);
}

/* The exit status is that of a monitoring plug-in. */
static enum exit_code status(struct ksctl *k, json_t **out)
{
    static const char *const states[EXIT_UNREACHABLE] = {"healthy", "degraded", "failed"};
    enum exit_code code = EXIT_DONE;
    if (command_send(k, NULL, out) != EXIT_DONE)
        return EXIT_UNREACHABLE;
    while (code < EXIT_UNREACHABLE && strcmp(states[code], text_at(*out, "state")) != 0)
        code++;
    return code;
}

const struct command status_commands[] = {
    {"status",
     "Show the health of key servers, groups and routers\n"
     "'ksctl branch list --state attention' lists the routers that need attention.\n"
     "Exit status: 0 healthy, 1 degraded, 2 failed, 3 unknown.",
     .route = PATH_health, .run = status, .print = print_status, .flags = IS_CHECK},
    {0},
};
