#include "gm-agent/explain/explain.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/packet/selector_text.h"

/* One question: answered by found and remedy, or by found alone. */
struct asked {
    struct explain_step *step;
    const struct explain_view *view;
    const struct status_view *status;
    const struct agent *agent;
    const struct gm_config *config;
};

PRINTF_LIKE(3, 4)
static void say(struct asked *a, enum explain_verdict verdict, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(a->step->found, sizeof(a->step->found), format, args);
    va_end(args);
    a->step->verdict = verdict;
}

PRINTF_LIKE(2, 3)
static void advise(struct asked *a, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(a->step->remedy, sizeof(a->step->remedy), format, args);
    va_end(args);
}

static uint64_t moved(const struct asked *a, enum datapath_counter_id id)
{
    uint64_t now = a->status->counters[id].count,
             before = a->view->before != NULL ? a->view->before[id].count : now;
    return now > before ? now - before : 0; /* less: the back end was made anew */
}

static bool has_live_key(const struct asked *a)
{
    return tek_table_longest(&a->agent->keys.teks, a->status->now_ms) != NULL;
}

/* Earlier failures are irrelevant while the member has keys, unless it must re-register and a key server rejects it. */
static bool is_in(const struct asked *a)
{
    return a->agent->keys.registered && has_live_key(a) && !agent_is_rejected(a->agent);
}

static void servers_text(const struct gm_config *config, char *out, size_t size)
{
    char text[ADDR_TEXT_MAX];
    size_t len = 0;
    out[0] = '\0';
    for (size_t i = 0; i < config->server_count && len < size; i++)
        len += (size_t)snprintf(out + len, size - len, "%s%s", i > 0 ? ", " : "",
                                addr_format(&config->servers[i].addr, text));
}

/* ---- the questions ---- */

static void ask_machine(struct asked *a)
{
    if (a->status->waits != NULL && !agent_waits_for_server(a->agent)) {
        say(a, EXPLAIN_FAILS, "waiting for %s", a->status->waits);
        advise(a, "compare ip -br address with the interfaces and addresses in gm-agent.conf");
    } else {
        say(a, EXPLAIN_GOOD, "all configured interfaces and addresses exist");
    }
}

static void ask_reachable(struct asked *a)
{
    char all[EXPLAIN_TEXT_MAX / 2], ks[ADDR_TEXT_MAX];
    const struct gm_reports *reports = &a->agent->reports;
    servers_text(a->config, all, sizeof(all));
    bool silent = reports->awaited != 0 &&
                  (reports->tries > 1 || a->status->now_ms - reports->sent_ms >= GM_REPORT_WAIT_MS);
    if (!is_in(a) && a->agent->stats.stuck == STUCK_SILENT) {
        say(a, EXPLAIN_FAILS, "no key server responds: %s", all);
        advise(a,
               "check %sthe route (ip route get %s) and filters on UDP 848; run ksctl show readyz on the key "
               "server",
               a->config->gikev2 ? "the group's protocol setting, " : "",
               addr_format(&a->config->servers[0].addr, ks));
    } else if (is_in(a) && (reports->failed_rounds != 0 || (a->agent->schedule.failed_rounds != 0 &&
                                                            a->agent->stats.stuck == STUCK_SILENT))) {
        say(a, EXPLAIN_ODD, "no key server responds now: %s. The current keys stay in use until they expire",
            all);
        advise(a, "check the network path, and run ksctl show readyz on each key server");
    } else if (is_in(a) && silent) {
        say(a, EXPLAIN_ODD, "key server %s does not respond now. The current keys stay in use",
            addr_format(&a->agent->ike.server.addr, ks));
        advise(a, "run ksctl show readyz on that server; the member tries the others automatically");
    } else if (is_in(a) || a->agent->stats.stuck != STUCK_NOWHERE) {
        const struct addr *at =
            a->agent->keys.registered ? &a->agent->keys.registered_with.addr : &a->agent->stats.stuck_at;
        say(a, EXPLAIN_GOOD, "key server %s responds", addr_format(at, ks));
    } else {
        say(a, EXPLAIN_OPEN, "waiting for the first response from %s", all);
    }
}

static void ask_phase1(struct asked *a)
{
    char ks[ADDR_TEXT_MAX];
    addr_format(&a->agent->stats.stuck_at, ks);
    if (!is_in(a) && a->agent->stats.stuck == STUCK_SECRET) {
        say(a, EXPLAIN_FAILS, "authentication with %s failed: the pre-shared keys differ", ks);
        advise(a, "correct the key (psk or psk_file in gm-agent.conf) to match the cluster policy, or "
                  "enrol again; confirm with ksctl explain gm on the key server");
    } else if (!is_in(a) && a->agent->stats.stuck == STUCK_PHASE1 &&
               strstr(a->agent->stats.failure, "MAJOR-VERSION") != NULL) {
        say(a, EXPLAIN_FAILS, "key server %s has disabled IKEv1", ks);
        advise(a, "set protocol = \"gikev2\" in gm-agent.conf");
    } else if (!is_in(a) && a->agent->stats.stuck == STUCK_PHASE1 &&
               strstr(a->agent->stats.failure, "PPK") != NULL && a->config->ppk.secret.len != 0) {
        say(a, EXPLAIN_FAILS, "%s", a->agent->stats.failure);
        advise(a, "compare ppk with ike.ppk on every key server, then the pre-shared key or certificates");
    } else if (!is_in(a) && a->agent->stats.stuck == STUCK_PHASE1) {
        say(a, EXPLAIN_FAILS, "%s", a->agent->stats.failure);
        advise(a,
               "check that this branch has not been removed, and compare ike.proposals and certificates on "
               "both sides; run ksctl show events on the key server");
    } else if (is_in(a) || a->agent->stats.stuck >= STUCK_LOST) {
        say(a, EXPLAIN_GOOD, "mutually authenticated");
    } else {
        say(a, EXPLAIN_OPEN, "not tried yet");
    }
}

static void ask_registered(struct asked *a)
{
    char ks[ADDR_TEXT_MAX], self[ADDR_TEXT_MAX], group[ID_TEXT_MAX];
    addr_format(&a->agent->stats.stuck_at, ks);
    addr_format(&a->config->local.addr, self);
    if (!is_in(a) && a->agent->stats.stuck == STUCK_LOST) {
        say(a, EXPLAIN_FAILS,
            "%s authenticated, but its large responses do not arrive: IP fragments are dropped in transit%s",
            ks, a->view->fragments_lost != 0 ? " (this host reports reassembly failures)" : "");
        advise(a,
               "find the device that drops IP fragments from %s: run tcpdump -n 'ip[6:2] & 0x1fff != 0' at "
               "both ends",
               ks);
    } else if (!is_in(a) && a->agent->stats.stuck == STUCK_REFUSED) {
        say(a, EXPLAIN_FAILS,
            "%s rejects %s for group %s: the group does not exist, or this member is not authorized", ks,
            self, identity_format(&a->config->group, group));
        advise(a, "run ksctl explain gm %s on the key server for the reason", self);
    } else if (a->agent->keys.registered) {
        uint64_t ago_s = (a->status->now_ms - a->agent->keys.registered_ms) / 1000;
        say(a, EXPLAIN_GOOD, "with %s, %" PRIu64 " s ago",
            addr_format(&a->agent->keys.registered_with.addr, ks), ago_s);
    } else {
        say(a, a->agent->stats.stuck == STUCK_POLICY ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%s",
            a->agent->stats.stuck == STUCK_POLICY ? "admitted" : "in progress");
    }
}

/* A local exception that leaves nothing of an entry that protects. */
static const struct selector *swallowed(const struct asked *a, const struct selector **by)
{
    for (size_t i = 0; i < a->agent->keys.selector_count; i++)
        for (size_t j = 0; j < a->config->datapath.deny_count && !a->agent->keys.selectors[i].deny; j++)
            if (selector_covers(&a->config->datapath.deny[j], &a->agent->keys.selectors[i])) {
                *by = &a->config->datapath.deny[j];
                return &a->agent->keys.selectors[i];
            }
    return NULL;
}

static void ask_policy(struct asked *a)
{
    char entry[SELECTOR_TEXT_MAX], deny[SELECTOR_TEXT_MAX];
    const struct selector *by = NULL, *lost = swallowed(a, &by);
    if (a->agent->stats.stuck == STUCK_POLICY ||
        a->agent->rekey.refusal_sent_ms > a->agent->stats.last_rekey_ms) {
        say(a, EXPLAIN_FAILS, "this member does not support the group's policy: %s", a->agent->stats.failure);
        advise(a, "set the group's tek.transform to one listed by gm-agent show crypto eli, or change "
                  "datapath.backend");
    } else if (lost != NULL) {
        say(a, EXPLAIN_FAILS,
            "the local deny entry %s sends all of %s in cleartext, which other members drop",
            selector_format(by, deny), selector_format(lost, entry));
        advise(a, "remove the entry from datapath.deny, or make it more specific");
    } else {
        say(a, a->agent->keys.selector_count != 0 ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%zu entries",
            a->agent->keys.selector_count);
    }
}

static void ask_datapath(struct asked *a)
{
    const char *why;
    enum report_datapath state = agent_datapath_report(a->agent, &why);
    if (state == REPORT_DATAPATH_FAILED) {
        say(a, EXPLAIN_FAILS, "cannot install keys and rules: %s", why);
        advise(a, "run gm-agent -t as root to check this host");
    } else if (a->view->finding != NULL) {
        say(a, EXPLAIN_ODD, "%s", a->view->finding);
        advise(a, "run gm-agent -t for all findings; see docs/how-to/firewall.md for the required rules");
    } else {
        say(a, state == REPORT_DATAPATH_WORKS ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%s%s%s",
            report_datapath_name(state), why[0] != '\0' ? ": " : "", why);
        if (a->view->legacy_unread)
            advise(a, "the agent cannot read iptables-legacy; if you use it, run gm-agent -t as root");
    }
}

static void ask_rekeyed(struct asked *a)
{
    char from[ADDR_TEXT_MAX];
    const struct agent_stats *stats = &a->agent->stats;
    if (a->agent->keys.registered && !has_live_key(a)) {
        say(a, EXPLAIN_FAILS, "all keys have expired, and no rekey or registration replaced them: %s",
            a->agent->stats.failure[0] != '\0' ? a->agent->stats.failure : "no failure recorded");
        advise(a, "run gm-agent clear crypto gdoi to re-register now, then check filters on UDP 848 towards "
                  "this member");
    } else if (agent_misses_rekeys(a->agent, a->status->now_ms)) {
        say(a, EXPLAIN_FAILS,
            "rekey %u did not arrive: rekeys do not reach this member, so it re-registers instead",
            stats->missed_seq);
        advise(a, "check that UDP 848 and IP fragments can reach this member; large rekeys are fragmented");
    } else if (a->agent->schedule.required_ms != 0) {
        say(a, EXPLAIN_FAILS, "the keys are out of date: %s. The member will re-register automatically",
            a->agent->schedule.why);
        advise(a, "run gm-agent explain again in 30 seconds");
    } else if (stats->replayed_ms != 0 && a->status->now_ms - stats->replayed_ms < 600000) {
        say(a, EXPLAIN_ODD,
            "rejected an old rekey from %s (%u in total): it was replayed, or that server was rolled back",
            addr_format(&stats->replayed_from, from), stats->replayed);
        advise(a, "investigate the source; rejected rekeys do not affect traffic");
    } else {
        say(a, EXPLAIN_GOOD, "%u rekeys, last sequence number %u", stats->rekeys, stats->last_rekey_seq);
    }
}

static void ask_acknowledged(struct asked *a)
{
    char ks[ADDR_TEXT_MAX];
    const struct agent_stats *stats = &a->agent->stats;
    addr_format(&stats->last_rekey_from.addr, ks);
    if (a->agent->keys.transport == REKEY_TRANSPORT_MULTICAST) {
        say(a, EXPLAIN_OPEN, "multicast rekeys are retransmitted regardless of acknowledgements");
    } else if (stats->repeated_since >= 2 && stats->acks != 0) {
        /* A later acknowledgement may have arrived. If none did, the key server keeps reporting that. */
        bool recent =
            stats->last_rekey_ms != 0 && a->status->now_ms - stats->last_rekey_ms < AGENT_LOSS_SHOWN_MS;
        say(a, recent ? EXPLAIN_FAILS : EXPLAIN_ODD,
            "%s keeps retransmitting rekey %u (%u times): acknowledgements do not arrive at the key server",
            ks, stats->last_rekey_seq, stats->repeated_since);
        advise(a,
               "check filters from this member to UDP port 848 of %s; the key server removes a member after "
               "three unacknowledged rekeys",
               ks);
    } else {
        say(a, stats->acks != 0 ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%u acknowledgements sent", stats->acks);
    }
}

static void ask_clock(struct asked *a)
{
    char src[ADDR_TEXT_MAX];
    if (moved(a, DP_TIME_REPLAY) != 0) {
        say(a, EXPLAIN_FAILS,
            "%" PRIu64 " packets in %d s were outside the anti-replay window, the last from %s",
            moved(a, DP_TIME_REPLAY), EXPLAIN_WATCH_MS / 1000,
            addr_format(&a->status->counters[DP_TIME_REPLAY].last_src, src));
        advise(a, "run gm-agent show crypto gdoi gm replay; if one sender is affected, check its clock; if "
                  "all are, check this host's clock");
    } else {
        say(a, a->agent->time.window_ms != 0 ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%s",
            a->agent->time.window_ms != 0
                ? "packets are within the anti-replay window"
                : "time-based anti-replay is disabled; ksctl explain gm checks this host's clock");
    }
}

static void ask_mtu(struct asked *a)
{
    char host[ADDR_TEXT_MAX];
    const struct path_probe *probe = a->status->probe;
    for (size_t i = 0; probe != NULL && i < probe->count; i++) {
        const struct path_target *target = &probe->targets[i];
        if (target->verdict != PATH_BLACK_HOLE)
            continue;
        say(a, EXPLAIN_FAILS,
            "MTU black hole on the path to %s: %u-byte packets pass, %u-byte packets are silently dropped",
            addr_format(&target->addr, host), target->measured_mtu, target->known_mtu);
        advise(a, "lower datapath.mtu to %u bytes, then find the low-MTU link or the filter that drops ICMP",
               target->measured_mtu);
        return;
    }
    say(a, probe != NULL ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%s",
        probe != NULL ? "no black hole" : "not tested: datapath.probe lists no hosts");
}

static void ask_fragments(struct asked *a)
{
    if (a->view->fragments_lost != 0) {
        say(a, EXPLAIN_ODD, "%" PRIu64 " fragmented packets could not be reassembled",
            a->view->fragments_lost);
        advise(a, "find the device that drops IP fragments; rekeys and large packets depend on them");
    } else {
        say(a, EXPLAIN_GOOD, "no reassembly failures");
    }
}

static void ask_spi(struct asked *a)
{
    char src[ADDR_TEXT_MAX];
    const struct datapath_counter *unknown = &a->status->counters[DP_INVALID_SPI],
                                  *forged = &a->status->counters[DP_VERIFY_ERROR];
    if (!a->agent->keys.registered) {
        say(a, EXPLAIN_OPEN, "no keys until registration completes");
    } else if (moved(a, DP_INVALID_SPI) != 0) {
        say(a, EXPLAIN_FAILS,
            "%s is sending with an unknown SPI (%" PRIu64
            " packets in %d s): one of the two members missed a rekey",
            addr_format(&unknown->last_src, src), moved(a, DP_INVALID_SPI), EXPLAIN_WATCH_MS / 1000);
        advise(a, "compare gm-agent show crypto ipsec sa on both members; run gm-agent clear crypto gdoi on "
                  "the one with outdated keys");
    } else if (moved(a, DP_VERIFY_ERROR) != 0) {
        say(a, EXPLAIN_FAILS,
            "packets from %s fail the integrity check: they were modified in transit or forged",
            forged->last_src.family != 0 ? addr_format(&forged->last_src, src) : "an unknown sender");
        advise(a, "look for NAT or another device that modifies packets between the sites");
    } else {
        say(a, EXPLAIN_GOOD, "all received SPIs are known");
    }
}

static void ask_guard(struct asked *a)
{
    static const struct {
        const char *cause, *remedy;
    } reasons[GUARD_DROP_COUNT] = {
        [GUARD_DROP_CLOSED] = {"the branch is closed because no policy is in force",
                               "check the registration with gm-agent show crypto gdoi"},
        [GUARD_DROP_ROUTE] = {"protected traffic is routed there without encryption",
                              "add an uplink to datapath.wan and an internal interface to datapath.lan; if "
                              "it is listed, check ip rule, and that the LANs are up and routed"},
        [GUARD_DROP_NAT] = {"source NAT takes protected traffic out of the policy",
                            "exempt it from masquerading; gm-agent -t shows the rule"},
        [GUARD_DROP_SOURCE] = {"the router sends to protected hosts from an uplink's address",
                               "bind the program to a LAN address, or set one as src on the VRF's route"},
        [GUARD_DROP_QUOTED] = {"cleartext ICMP errors would quote protected packets",
                               "look for unreachable hosts or a small MTU in the LAN"},
        [GUARD_DROP_INBOUND] =
            {"packets arrive in cleartext, but the policy requires encryption",
             "if the interface is internal, add it to datapath.lan; if the sender is not a "
             "member, add datapath.deny entries; otherwise run gm-agent explain at the sending site"},
    };
    const struct guard_drops *now = &a->view->drops, *before = &a->view->drops_before;
    say(a, EXPLAIN_GOOD, "no packets dropped");
    for (enum guard_drop reason = 0; reason < GUARD_DROP_COUNT && a->step->verdict != EXPLAIN_FAILS;
         reason++) {
        if (now->packets[reason] <= before->packets[reason])
            continue;
        const char *interface = reason == GUARD_DROP_INBOUND ? now->inbound_interface : now->interface;
        const bool both = reason != GUARD_DROP_INBOUND && now->inbound_interface[0] != '\0';
        say(a, reason == GUARD_DROP_QUOTED ? EXPLAIN_ODD : EXPLAIN_FAILS,
            "%" PRIu64 " packets dropped in %d s on %s: %s%s%s",
            now->packets[reason] - before->packets[reason], EXPLAIN_WATCH_MS / 1000,
            interface[0] != '\0' ? interface : "an uplink", reasons[reason].cause,
            both ? "; inbound cleartext is dropped on " : "", both ? now->inbound_interface : "");
        advise(a, "%s", reasons[reason].remedy);
    }
    if ((a->step->verdict == EXPLAIN_GOOD || !has_live_key(a)) && moved(a, DP_NO_KEY) != 0) {
        say(a, EXPLAIN_FAILS, "%" PRIu64 " packets dropped in %d s: there is no key to encrypt them with",
            moved(a, DP_NO_KEY), EXPLAIN_WATCH_MS / 1000);
        advise(a, "%s", reasons[GUARD_DROP_CLOSED].remedy);
    }
}

static void ask_esp(struct asked *a)
{
    char src[ADDR_TEXT_MAX], dst[ADDR_TEXT_MAX];
    const struct datapath_counter *clear = &a->status->counters[DP_NOT_IPSEC],
                                  *out = &a->status->counters[DP_ENCAPS];
    uint64_t sent = moved(a, DP_ENCAPS), got = moved(a, DP_DECAPS);
    if (moved(a, DP_NOT_IPSEC) != 0) {
        say(a, EXPLAIN_FAILS,
            "packets from %s to %s arrive in cleartext and are dropped because the policy requires "
            "encryption",
            addr_format(&clear->last_src, src), addr_format(&clear->last_dst, dst));
        advise(a, "run gm-agent explain at the sending site: a local deny entry matches, the traffic "
                  "bypasses the member, or an older agent exempts it (docs/how-to/upgrade.md)");
    } else if (sent != 0 && got == 0) {
        say(a, EXPLAIN_FAILS,
            "%" PRIu64 " ESP packets sent in %d s, the last to %s, and none received: ESP is dropped in "
            "transit, or the destination does not reply",
            sent, EXPLAIN_WATCH_MS / 1000, addr_format(&out->last_dst, dst));
        advise(a, "check the route to that address and filters on IP protocol 50 between the sites; "
                  "gm-agent explain on the remote member shows whether ESP arrives");
    } else if (sent == 0 && got == 0) {
        say(a, EXPLAIN_OPEN, "no traffic in %d s: run gm-agent explain during a ping to another branch",
            EXPLAIN_WATCH_MS / 1000);
    } else {
        say(a, EXPLAIN_GOOD, "%" PRIu64 " sent, %" PRIu64 " received in %d s", sent, got,
            EXPLAIN_WATCH_MS / 1000);
    }
}

static const struct {
    const char *name;
    void (*ask)(struct asked *a);
} questions[] = {
    {"This machine", ask_machine}, {"Key server reachable", ask_reachable},
    {"Phase 1", ask_phase1},       {"Registered", ask_registered},
    {"Policy taken", ask_policy},  {"Data path installed", ask_datapath},
    {"Rekeyed", ask_rekeyed},      {"Acknowledged", ask_acknowledged},
    {"Clock", ask_clock},          {"MTU", ask_mtu},
    {"Fragments", ask_fragments},  {"SPI known", ask_spi},
    {"Egress guard", ask_guard},   {"ESP both ways", ask_esp},
};

void explain_member(const struct explain_view *view, struct explain *out)
{
    memset(out, 0, sizeof(*out));
    for (size_t i = 0; i < ARRAY_LEN(questions) && !explain_fails(out); i++) {
        struct asked a = {&out->steps[out->count++], view, view->status, view->status->agent,
                          view->status->agent->config};
        a.step->name = questions[i].name;
        questions[i].ask(&a);
    }
}

bool explain_fails(const struct explain *explain)
{
    return explain->count != 0 && explain->steps[explain->count - 1].verdict == EXPLAIN_FAILS;
}

#define FAILS_MARK "FAILS"

bool explain_text_fails(const char *text)
{
    return strstr(text, " " FAILS_MARK "  ") != NULL;
}

size_t explain_text(const struct explain *explain, char *out, size_t cap)
{
    static const char *const marks[] = {"ok", "-", "?", FAILS_MARK};
    size_t len = 0;
    for (size_t i = 0; i < explain->count && len < cap; i++) {
        const struct explain_step *step = &explain->steps[i];
        len += (size_t)snprintf(out + len, cap - len, "%-21s %-6s %s\n", step->name, marks[step->verdict],
                                step->found);
        if (step->remedy[0] != '\0' && len < cap)
            len += (size_t)snprintf(out + len, cap - len, "%-28s %s\n", "", step->remedy);
    }
    return len < cap ? len : cap - 1;
}

size_t explain_json(const struct explain *explain, char *out, size_t cap)
{
    static const char *const words[] = {"good", "open", "odd", "fails"};
    json_t *steps = json_array();
    for (size_t i = 0; i < explain->count; i++) {
        const struct explain_step *step = &explain->steps[i];
        json_array_append_new(steps,
                              json_pack("{s:s, s:s, s:s, s:s}", "step", step->name, "verdict",
                                        words[step->verdict], "found", step->found, "remedy", step->remedy));
    }
    json_t *root = json_pack("{s:o, s:b}", "steps", steps, "fails", explain_fails(explain));
    size_t len = root != NULL ? json_dumpb(root, out, cap - 2, JSON_INDENT(2)) : 0;
    if (len > cap - 2)
        len = 0;
    out[len++] = '\n';
    out[len] = '\0';
    json_decref(root);
    return len;
}
