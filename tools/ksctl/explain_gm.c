#include "tools/ksctl/explain_gm.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/addr.h"
#include "base/compiler.h"
#include "tools/ksctl/ksctl.h"

enum {
    FOUND_MAX = 320,
    CLOCK_OFF_S = 60,
    CLOCK_OFF_MS = 1000,
    PACKET_MAX = 1472 /* octets of a rekey that needs no fragments */
};

/* What the traces say last of each stage. */
struct past {
    const json_t *heard;  /* anything at all */
    const json_t *up;     /* phase 1 */
    const json_t *phase1; /* its failure, if none has come up since */
    const json_t *done;   /* a registration behind it */
    const json_t *refused;
};

struct asked {
    const struct explain_facts *facts;
    struct past past;
    const json_t *entry;  /* of its group */
    const json_t *member; /* NULL: it is in no group */
    const json_t *barred; /* NULL: nobody put it out */
    json_t *steps;
    bool fails;
};

PRINTF_LIKE(5, 6)
static void say(struct asked *a, const char *step, const char *verdict, const char *remedy,
                const char *format, ...)
{
    char found[FOUND_MAX];
    va_list args;
    va_start(args, format);
    vsnprintf(found, sizeof(found), format, args);
    va_end(args);
    a->fails = strcmp(verdict, "fails") == 0;
    json_array_append_new(a->steps, json_pack("{s:s, s:s, s:s, s:s}", "step", step, "verdict", verdict,
                                              "found", found, "remedy", remedy));
}

/* Reports the step with the health model's verdict, if that has this cause. */
static bool say_cause(struct asked *a, const char *step, const char *verdict, const char *cause)
{
    for (size_t i = 0; i < json_array_size(a->facts->problems); i++) {
        const json_t *problem = json_array_get(a->facts->problems, i);
        if (strcmp(text_at(problem, "cause"), cause) != 0)
            continue;
        say(a, step, verdict, text_at(problem, "remedy"), "%s",
            text_at(json_array_get(value_at(problem, "examples"), 0), "detail"));
        return true;
    }
    if (a->facts->verdict == NULL || strcmp(text_at(a->facts->verdict, "cause"), cause) != 0)
        return false;
    say(a, step, verdict, text_at(a->facts->verdict, "remedy"), "%s", text_at(a->facts->verdict, "reason"));
    return true;
}

/* A later registration, possibly at another server, ends a failure. The times are in ISO 8601, so they sort as text. */
static const json_t *unless_superseded(const struct asked *a, const json_t *failure)
{
    return strcmp(text_at(failure, "time"), text_at(a->member, "last_registered")) < 0 ? NULL : failure;
}

static void read_traces(struct asked *a)
{
    size_t i;
    const json_t *trace;
    struct past *p = &a->past;
    json_array_foreach(a->facts->traces, i, trace)
    {
        const char *name = text_at(trace, "name");
        p->heard = trace;
        if (strcmp(name, "SA_UP") == 0) {
            p->up = trace;
            p->phase1 = p->done = NULL;
        } else if (strncmp(name, "MM_", 3) == 0 || strcmp(name, "IKEV2_FAILED") == 0) {
            p->phase1 = trace;
        } else if (strcmp(name, "REG_DONE") == 0) {
            p->done = trace;
            p->refused = p->phase1 = NULL;
        } else if (strncmp(name, "REG_", 4) == 0 && strcmp(name, "REG_STALE") != 0) {
            p->refused = trace;
        }
    }
    p->phase1 = unless_superseded(a, p->phase1);
    p->refused = unless_superseded(a, p->refused);
}

static void find_member(struct asked *a)
{
    size_t i, j;
    const json_t *entry, *barred;
    json_array_foreach(a->facts->groups, i, entry)
    {
        json_array_foreach(value_at(entry, "barred.barred"), j, barred)
        {
            if (strcmp(text_at(barred, "identity"), a->facts->address) == 0 ||
                strcmp(text_at(barred, "address"), a->facts->address) == 0)
                a->barred = barred;
        }
        const json_t *members = value_at(entry, "members.members");
        if (json_array_size(members) == 0)
            continue;
        a->entry = entry;
        a->member = json_array_get(members, 0);
    }
}

/* ---- the questions ---- */

static const json_t *node_out(const json_t *cluster)
{
    size_t i;
    const json_t *node;
    json_array_foreach(value_at(cluster, "nodes"), i,
                       node) if (!true_at(node, "self") && !true_at(node, "connected")) return node;
    return NULL;
}

static void ask_server(struct asked *a)
{
    const char *step = "This key server", *reason = text_at(a->facts->health, "reason");
    const json_t *out = node_out(a->facts->cluster);
    if (a->facts->health == NULL)
        say(a, step, "fails",
            "read the key server's log (ksctl show events); members fail over to the other key servers",
            "ksd is not responding");
    else if (!true_at(a->facts->health, "ready"))
        say(a, step, "fails", "run ksctl cluster status; other key servers may still accept registrations",
            "rejecting registrations: %s", reason);
    else if (strncmp(reason, "minority", 8) == 0)
        say(a, step, "odd",
            "restart or reconnect the other key servers; no new keys are generated without quorum",
            "no quorum: %s", reason);
    else if (reason[0] != '\0')
        say(a, step, "odd", "ksctl show readyz", "%s", reason);
    else if (out != NULL)
        say(a, step, "odd", "check that server and the network path to it; the cluster continues without it",
            "serving members, but key server %s is unreachable", node_name(out));
    else
        say(a, step, "good", "", "serving members");
}

static void ask_clocks(struct asked *a)
{
    size_t i;
    const json_t *node;
    json_array_foreach(value_at(a->facts->cluster, "nodes"), i, node)
    {
        json_int_t ahead_ms = number_at(node, "clock_ahead_ms");
        if (ahead_ms > -CLOCK_OFF_MS && ahead_ms < CLOCK_OFF_MS)
            continue;
        say(a, "Clocks of key servers", "odd",
            "check NTP on that server (chronyc tracking, timedatectl); keys use cluster time, but "
            "certificate validation uses the local clock",
            "the clock of %s is off by %lld s", node_name(node), (long long)ahead_ms / 1000);
    }
}

/* Packets are traced by address, so a name without one is no evidence of a network fault. */
static void ask_name(struct asked *a)
{
    struct addr addr;
    if (a->facts->verdict != NULL || a->member != NULL || a->past.heard != NULL ||
        addr_parse(&addr, a->facts->address) == E_OK)
        return;
    if (a->barred != NULL)
        say(a, "Registered", "fails", "run ksctl members admit to allow the member to register again",
            "barred by %s at %s", text_at(a->barred, "by"), text_at(a->barred, "since"));
    else
        say(a, "Name", "fails",
            "look it up with ksctl branch list, or ksctl branch list --removed; for a router that has never "
            "registered, give its address",
            "no router is known by the name %s", a->facts->address);
}

static void ask_reachable(struct asked *a)
{
    if (say_cause(a, "Reachable", "fails", "no-report") || say_cause(a, "Reachable", "fails", "absent") ||
        say_cause(a, "Reachable", "fails", "departed") || say_cause(a, "Reachable", "fails", "stopped") ||
        say_cause(a, "Reachable", "fails", "missed-reset") ||
        say_cause(a, "Reachable", "fails", "no-known-server"))
        return;
    if (say_cause(a, "Keys", "fails", "keys-expired"))
        return;
    if (a->past.heard != NULL)
        say(a, "Reachable", "good", "", "last seen at %s", text_at(a->past.heard, "time"));
    else if (a->member != NULL)
        say(a, "Reachable", "open", "",
            "registered at %s, possibly with another key server; not in this server's event traces",
            text_at(a->member, "last_registered"));
    else
        say(a, "Reachable", "fails",
            "run gm-agent explain on the member; check routing and filters on UDP 848; look for a NAT "
            "address in ksctl show monitor event-trace gdoi registration",
            "the event traces show no packet from %s", a->facts->address);
}

static void ask_phase1(struct asked *a)
{
    const json_t *failed = a->past.phase1;
    const char *name = text_at(failed, "name");
    if (say_cause(a, "Phase 1", "fails", "server-rejected"))
        return;
    if (failed == NULL)
        say(a, "Phase 1", a->past.up != NULL || a->member != NULL ? "good" : "open", "", "%s",
            a->past.up != NULL ? text_at(a->past.up, "text") : "no failure recorded");
    else if (strcmp(name, "MM_WRONG_KEY") == 0)
        say(a, "Phase 1", "fails",
            "correct the member's key (psk or psk_file in gm-agent.conf) to match the policy, or enrol "
            "it again (ksctl enrol command)",
            "the pre-shared keys differ (last attempt at %s)", text_at(failed, "time"));
    else if (strcmp(name, "MM_NO_KEY") == 0 && a->barred != NULL)
        say(a, "Phase 1", "fails", "to readmit the member, run ksctl members admit and enrol it again",
            "the member has no pre-shared key and was barred by %s at %s", text_at(a->barred, "by"),
            text_at(a->barred, "since"));
    else if (strcmp(name, "MM_NO_KEY") == 0)
        say(a, "Phase 1", "fails",
            "if the member is yours, enrol it (ksctl enrol command) or add its address to psk in the policy",
            "no pre-shared key is configured for this address (last attempt at %s)", text_at(failed, "time"));
    else
        say(a, "Phase 1", "fails",
            "compare the member's protocol, proposals, keys and certificates with this server's; "
            "ksctl debug crypto isakmp detail logs the next attempt",
            "%s, at %s", text_at(failed, "text"), text_at(failed, "time"));
}

static const char *remedy_of(const char *name)
{
    if (strcmp(name, "REG_UNKNOWN_GROUP") == 0)
        return "compare group.identity in the member's gm-agent.conf with ksctl show groups";
    if (strcmp(name, "REG_NOT_ALLOWED") == 0)
        return "add the member to the group's members list (see ksctl policy show)";
    if (strcmp(name, "REG_PROTOCOL") == 0)
        return "set protocol and ppk in the member's gm-agent.conf to match the group";
    if (strcmp(name, "REG_ANTI_REPLAY") == 0)
        return "upgrade gm-agent on the member";
    if (strcmp(name, "REG_BARRED") == 0)
        return "run ksctl members admit to allow the member to register again";
    if (strcmp(name, "REG_REPLACED") == 0)
        return "start that copy, or see \"Return to the old cluster\" in docs/how-to/recover.md";
    if (strcmp(name, "REG_NO_ROOM") == 0)
        return "ksctl show crypto gdoi ks members summary";
    return "run ksctl cluster status; a majority of key servers must commit each registration";
}

static void ask_registered(struct asked *a)
{
    const json_t *refused = a->past.refused;
    if (say_cause(a, "Registered", "fails", "reply-lost") ||
        say_cause(a, "Registered", "fails", "cluster-replaced"))
        return;
    if (refused != NULL)
        say(a, "Registered", "fails", remedy_of(text_at(refused, "name")), "refused at %s: %s",
            text_at(refused, "time"), text_at(refused, "text"));
    else if (a->member != NULL)
        say(a, "Registered", "good", "", "in group %s, at %s", text_at(a->entry, "group.name"),
            text_at(a->member, "last_registered"));
    else if (a->barred != NULL)
        say(a, "Registered", "fails", remedy_of("REG_BARRED"), "barred by %s at %s", text_at(a->barred, "by"),
            text_at(a->barred, "since"));
    else if (a->facts->group != NULL && (a->past.up == NULL || a->past.done != NULL))
        say(a, "Registered", "fails", "omit -g to check all groups", "not in group %s", a->facts->group);
    else if (a->past.up == NULL || a->past.done != NULL)
        say(a, "Registered", "fails",
            "the member re-registers automatically at the next key change; to force it now, run gm-agent "
            "clear crypto gdoi on the member",
            "not in any group, and has not tried to register again");
    else
        say(a, "Registered", "fails",
            "find the device that drops IP fragments: run tcpdump -n 'ip[6:2] & 0x1fff != 0' on the key "
            "server and the member",
            "authenticated at %s, but registration stalled: IP fragments are probably dropped in transit, or "
            "the member rejects this server's certificate",
            text_at(a->past.up, "time"));
}

static void ask_policy(struct asked *a)
{
    const char *reason = text_at(a->member, "quarantine.reason");
    if (reason[0] != '\0')
        say(a, "Policy taken", "fails",
            "run gm-agent show crypto eli on the member, and set the group's tek.transform to a supported "
            "transform",
            "the member rejects the group's policy: %s", reason);
    else
        say(a, "Policy taken", "good", "", "no rejection reported");
}

/* A member that reports its mode also receives all deny entries; an older agent does unless the profile is "routers". */
static void ask_warnings(struct asked *a)
{
    size_t i, k;
    json_t *warning, *line;
    const char *mode = text_at(a->member, "datapath.mode"), *wanted = text_at(a->entry, "group.config.mode");
    bool for_routers = strcmp(text_at(a->entry, "group.config.profile"), "routers") == 0;
    if (mode[0] != '\0' && strcmp(mode, wanted) != 0)
        say(a, "Mode", "odd", "check datapath.direction in gm-agent.conf, or wait for the rekey",
            "the member is in %s mode, but the group's mode is %s", mode, wanted);
    json_array_foreach(value_at(a->entry, "group.warnings"), i, warning)
    {
        if (is_there(warning, "local_acl") && is_there(a->member, for_routers ? "datapath.mode" : "datapath"))
            continue;
        char *remedy = NULL;
        size_t len = 0;
        FILE *text = open_memstream(&remedy, &len);
        if (text == NULL)
            return;
        json_array_foreach(value_at(warning, "local_acl"), k, line)
            fprintf(text, "%s\n    %s", k == 0 ? "configure on the router:" : "",
                    json_is_string(line) ? json_string_value(line) : "");
        if (fclose(text) == 0)
            say(a, "Group settings", "odd",
                len != 0 ? remedy : "change this setting when the migration is complete", "%s",
                text_at(warning, "text"));
        free(remedy);
    }
}

static void ask_datapath(struct asked *a)
{
    const char *state = text_at(a->member, "datapath.state"), *why = text_at(a->member, "datapath.why");
    if (strcmp(state, "failed") == 0 || strcmp(state, "closed") == 0)
        say(a, "Data path installed", "fails", "run gm-agent -t as root on the member, then gm-agent explain",
            "the member reports its data path as %s: %s", state, why);
    else if (state[0] == '\0')
        say(a, "Data path installed", "open", "", "not reported (third-party member or older agent)");
    else
        say(a, "Data path installed", "good", "", "%s", state);
}

/* "the group's newest rekey is 7, ours 5": the member had to be told. */
static bool told_of_rekey(const json_t *member)
{
    return strncmp(text_at(member, "last_failure"), "the group's newest rekey is", 27) == 0;
}

static void ask_rekeyed(struct asked *a)
{
    json_int_t missed = number_at(a->member, "missed_in_row");
    json_int_t octets = number_at(json_array_get(value_at(a->entry, "rekeys.rekeys"), 0), "push_octets");
    if (missed == 0)
        say(a, "Rekeyed", "good", "", "%lld sent, %lld acknowledged",
            (long long)number_at(a->member, "rekeys_sent"), (long long)number_at(a->member, "acks"));
    else if (told_of_rekey(a->member) && octets > PACKET_MAX)
        say(a, "Rekeyed", "fails",
            "find the device that drops IP fragments sent to the member, or shorten the group's ACL",
            "the last %lld rekeys did not reach the member; at %lld bytes they are sent as IP fragments",
            (long long)missed, (long long)octets);
    else if (told_of_rekey(a->member))
        say(a, "Rekeyed", "fails",
            "check for a filter or an expired NAT mapping on UDP 848 towards the member",
            "the last %lld rekeys did not reach the member, which re-registered instead: %s",
            (long long)missed, text_at(a->member, "last_failure"));
    else if (number_at(a->member, "acks") == 0 && !is_there(a->member, "datapath"))
        say(a, "Acknowledged", "open", "",
            "no rekey has ever been acknowledged, which is normal without RFC 8263 support");
    else
        say(a, "Acknowledged", "fails",
            "check filters on UDP 848 from the member to this server; gm-agent explain on the member shows "
            "whether the rekey arrived",
            "the last %lld rekeys were not acknowledged, and the member has not reported missing them",
            (long long)missed);
}

static void ask_clock(struct asked *a)
{
    json_int_t ahead_s = number_at(a->member, "clock_ahead_s");
    if (ahead_s >= CLOCK_OFF_S || ahead_s <= -CLOCK_OFF_S)
        say(a, "Clock", "fails",
            "check NTP on the member (chronyc tracking); certificate validation and log timestamps depend on "
            "it",
            "the member's clock is off by %lld s", (long long)ahead_s);
    else
        say(a, "Clock", is_there(a->member, "clock_ahead_s") ? "good" : "open", "", "%s",
            is_there(a->member, "clock_ahead_s") ? "in sync with this server" : "not reported");
}

static void ask_traffic(struct asked *a)
{
    static const char *const failures[] = {"traffic-blocked", "unprotected", "outdated-keys", "traffic"};
    static const char *const warnings[] = {"cleartext", "passive", "rollout"};
    for (size_t i = 0; i < ARRAY_LEN(failures); i++)
        if (say_cause(a, "Traffic", "fails", failures[i]))
            return;
    for (size_t i = 0; i < ARRAY_LEN(warnings); i++)
        if (say_cause(a, "Traffic", "odd", warnings[i]))
            return;
    say(a, "Traffic", "open", "run gm-agent explain on the member during a ping to another branch",
        "MTU, fragments, SPIs and ESP can be checked only on the member");
}

json_t *explain_gm(const struct explain_facts *facts)
{
    static void (*const questions[])(struct asked * a) = {
        ask_server, ask_clocks,   ask_name,     ask_reachable, ask_phase1, ask_registered,
        ask_policy, ask_warnings, ask_datapath, ask_rekeyed,   ask_clock,  ask_traffic};
    struct asked a = {.facts = facts, .steps = json_array()};
    find_member(&a);
    read_traces(&a);
    for (size_t i = 0; i < ARRAY_LEN(questions) && !a.fails; i++)
        questions[i](&a);
    const char *state = text_at(facts->verdict, "state");
    if (!a.fails && strcmp(state, "failed") == 0)
        say_cause(&a, "Health", "fails", text_at(facts->verdict, "cause"));
    return json_pack("{s:o, s:b}", "steps", a.steps, "fails", (int)a.fails);
}
