/* render_other.c - what routers do not show: groups at a glance, events, health. */
#include <string.h>

#include "tools/ksctl/ksctl.h"
#include "base/text/ikev2_text.h"
#include "base/text/isakmp_text.h"

void render_warnings(FILE *out, const json_t *object)
{
    size_t i, k;
    json_t *warning, *line;
    json_array_foreach(value_at(object, "warnings"), i, warning)
    {
        /* A script that discards the output must still see a loss of protection. */
        bool is_loss = strcmp(text_at(warning, "code"), "protection-lost") == 0;
        if (is_loss)
            fflush(out);
        fprintf(is_loss ? stderr : out, "Warning: group %s: %s\n", text_at(warning, "group"), text_at(warning, "text"));
        json_array_foreach(value_at(warning, "local_acl"), k, line)
            fprintf(out, "  %s\n", json_is_string(line) ? json_string_value(line) : "");
    }
}

void render_groups(FILE *out, const struct shown *shown)
{
    size_t i;
    json_t *entry;
    fprintf(out, "%-24s %-24s %8s %8s %10s %8s %8s\n", "Group", "Identity", "Members", "Policy", "Generation",
            "Seq", "Rekeys");
    json_array_foreach(shown->groups, i, entry)
    {
        const json_t *g = value_at(entry, "group");
        fprintf(out, "%-24s %-24s %8lld %8lld %10lld %8lld %8lld\n", text_at(g, "name"),
                text_at(g, "identity"), (long long)number_at(g, "member_count"),
                (long long)number_at(g, "policy_version"), (long long)number_at(g, "generation"),
                (long long)number_at(g, "seq"), (long long)number_at(g, "rekeys_sent"));
    }
}

static void put_family(FILE *out, const json_t *sas, const char *own, bool v6, bool detail)
{
    size_t i;
    json_t *sa;
    isakmp_text_head(out, v6, detail);
    json_array_foreach(value_at(sas, "sas"), i, sa)
    {
        struct isakmp_text text = {(uint32_t)number_at(sa, "conn_id"), own, text_at(sa, "peer"), text_at(sa, "state"),
                                   text_at(sa, "suite"), text_at(sa, "authentication"),
                                   (uint32_t)number_at(sa, "remaining_s")};
        if ((strchr(text.remote, ':') != NULL) == v6)
            isakmp_text_row(out, &text, detail);
    }
    fputc('\n', out);
}

static void put_shown(FILE *out, const json_t *sas)
{
    size_t shown = json_array_size(value_at(sas, "sas"));
    if ((json_int_t)shown < number_at(sas, "count"))
        fprintf(out, "%zu of %lld shown\n", shown, (long long)number_at(sas, "count"));
}

static void put_sas(FILE *out, const json_t *sas, bool detail)
{
    char own[64]; /* "10.1.11.2:848" without its port */
    snprintf(own, sizeof(own), "%s", text_at(sas, "server.listen"));
    char *colon = strrchr(own, ':');
    if (colon != NULL)
        *colon = '\0';
    put_family(out, sas, own, false, detail);
    put_family(out, sas, own, true, detail);
    put_shown(out, sas);
}

void render_ikev2(FILE *out, const json_t *sas)
{
    size_t i;
    json_t *sa;
    ikev2_text_head(out);
    json_array_foreach(value_at(sas, "sas"), i, sa)
        ikev2_text_row(out, &(struct ikev2_text){text_at(sa, "peer"), text_at(sa, "state"), text_at(sa, "suite"),
                                                 text_at(sa, "authentication"), text_at(sa, "identity"),
                                                 true_at(sa, "ppk")});
    put_shown(out, sas);
}

void render_isakmp(FILE *out, const json_t *sas)
{
    put_sas(out, sas, false);
}

void render_isakmp_detail(FILE *out, const json_t *sas)
{
    put_sas(out, sas, true);
}

/* "Nov 24 13:44:01.123" of "2026-11-24T13:44:01.123Z". */
static void put_clock(FILE *out, const char *time)
{
    static const char months[][4] = {"Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"};
    int month = 0, day = 0;
    char clock[16] = "";
    if (sscanf(time, "%*d-%d-%dT%15[0-9:.]", &month, &day, clock) == 3 && month >= 1 && month <= 12)
        fprintf(out, "%s %2d %s", months[month - 1], day, clock);
    else
        fputs(time, out);
}

void render_logging(FILE *out, const json_t *events)
{
    size_t i, count = json_array_size(value_at(events, "events"));
    json_t *e;
    fprintf(out, "Syslog logging: enabled\n    Buffer logging:  level debugging, %zu messages logged\n\n", count);
    fprintf(out, "Log Buffer (%zu messages):\n\n", count);
    json_array_foreach(value_at(events, "events"), i, e)
    {
        put_clock(out, text_at(e, "time"));
        fprintf(out, ": %s\n", text_at(e, "line"));
    }
}

void render_events(FILE *out, const json_t *events)
{
    size_t i;
    json_t *e;
    json_array_foreach(value_at(events, "events"), i, e) fprintf(
        out, "%6lld %s: %s\n", (long long)number_at(e, "seq"), text_at(e, "time"), text_at(e, "line"));
}

void render_voting(FILE *out, const json_t *health)
{
    bool ready = true_at(health, "ready"), voting = true_at(health, "raft.voting");
    const char *reason = text_at(health, ready ? "raft.voting_obstacle" : "reason");
    fprintf(out, "Ready  : %s\n", ready ? "yes" : "no");
    fprintf(out, "Voting : %s\n", voting ? "yes" : is_there(health, "raft.voting") ? "no" : "not reported");
    if (*reason != '\0')
        fprintf(out, "Reason : %s\n", reason);
}

void render_health(FILE *out, const json_t *health)
{
    fprintf(out, "Live          : %s\n", true_at(health, "live") ? "yes" : "no");
    fprintf(out, "Ready         : %s\n", true_at(health, "ready") ? "yes" : "no");
    if (*text_at(health, "reason") != '\0')
        fprintf(out, "Reason        : %s\n", text_at(health, "reason"));
    fprintf(out, "Role          : %s\n", server_role(health));
    fprintf(out, "Epoch         : %lld\n", (long long)number_at(health, "coop_epoch"));
    fprintf(out, "Raft role     : %s\n", text_at(health, "raft.role"));
    fprintf(out, "Raft term     : %lld\n", (long long)number_at(health, "raft.term"));
    fprintf(out, "Commit index  : %lld\n", (long long)number_at(health, "raft.commit_index"));
    fprintf(out, "Applied index : %lld\n", (long long)number_at(health, "raft.applied_index"));
    fprintf(out, "Node          : %s\n", text_at(health, "node_id"));
    fprintf(out, "Listens on    : %s\n", is_there(health, "listen") ? text_at(health, "listen") : "nothing");
    fprintf(out, "Started       : %s\n", text_at(health, "started"));
    fprintf(out, "Version       : %s\n", text_at(health, "version"));
    render_warnings(out, health);
}
