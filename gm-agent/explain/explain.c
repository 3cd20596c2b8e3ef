#include "gm-agent/explain/explain.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

/* Each show_ function describes a step that has no condition. */
struct asked {
    struct explain_step *step;
    const struct explain_view *view;
    const struct agent *agent;
    bool has_access; /* by a registration of this agent */
};

/* Appends to the step's text. */
PRINTF_LIKE(3, 4)
static void say(const struct asked *a, enum explain_verdict verdict, const char *format, ...)
{
    const size_t len = strlen(a->step->found);
    va_list args;
    va_start(args, format);
    vsnprintf(a->step->found + len, sizeof(a->step->found) - len, format, args);
    va_end(args);
    a->step->verdict = verdict;
}

static void show_machine(const struct asked *a)
{
    say(a, EXPLAIN_GOOD, "all configured interfaces and addresses exist");
}

static void show_reachable(const struct asked *a)
{
    char all[AGENT_SERVERS_TEXT_MAX], server[ADDR_TEXT_MAX];
    const struct agent *agent = a->agent;
    const struct addr *at =
        agent->keys.registered ? &agent->keys.registered_with.addr : &agent->stats.stuck_at;
    if (condition_find(a->view->conditions, COND_REPLACED) != NULL)
        say(a, EXPLAIN_GOOD, "a key server responds");
    else if (a->has_access || agent->stats.stuck != STUCK_NOWHERE)
        say(a, EXPLAIN_GOOD, "key server %s responds", addr_format(at, server));
    else
        say(a, EXPLAIN_OPEN, "waiting for the first response from %s", agent_servers_text(agent, all));
}

static void show_phase1(const struct asked *a)
{
    if (a->has_access || a->agent->stats.stuck >= STUCK_LOST ||
        condition_find(a->view->conditions, COND_REPLACED) != NULL)
        say(a, EXPLAIN_GOOD, "mutually authenticated");
    else
        say(a, EXPLAIN_OPEN, "not tried yet");
}

static void show_registered(const struct asked *a)
{
    char server[ADDR_TEXT_MAX];
    const struct gm_keys *keys = &a->agent->keys;
    if (keys->registered)
        say(a, EXPLAIN_GOOD, "with %s, %" PRIu64 " s ago", addr_format(&keys->registered_with.addr, server),
            (a->view->status->now_ms - keys->registered_ms) / 1000);
    else
        say(a, EXPLAIN_GOOD, "admitted");
}

static void show_policy(const struct asked *a)
{
    static const char *const labels[PROTECTION_COUNT] = {"not encrypted", "partly encrypted", "encrypted"};
    char text[NETWORKS_TEXT_MAX];
    const size_t count = a->agent->keys.selector_count;
    say(a, count != 0 ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%zu entries", count);
    for (enum protection p = PROTECTION_COUNT; p-- > 0;)
        if (router_networks_text(a->view->networks, p, text)[0] != '\0')
            say(a, a->step->verdict, "; %s: %s", labels[p], text);
}

static void show_datapath(const struct asked *a)
{
    const char *why;
    const enum report_datapath state = agent_datapath_report(a->agent, &why);
    say(a, state == REPORT_DATAPATH_WORKS ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%s%s%s",
        report_datapath_name(state), why[0] != '\0' ? ": " : "", why);
    if (a->view->legacy_unread)
        a->step->remedy = "the agent cannot read iptables-legacy; if you use it, run gm-agent -t as root";
}

static void show_rekeyed(const struct asked *a)
{
    say(a, EXPLAIN_GOOD, "%u rekeys, last sequence number %u", a->agent->stats.rekeys,
        a->agent->stats.last_rekey_seq);
}

static void show_acknowledged(const struct asked *a)
{
    const uint32_t acks = a->agent->stats.acks;
    if (a->agent->keys.transport == REKEY_TRANSPORT_MULTICAST)
        say(a, EXPLAIN_OPEN, "multicast rekeys are retransmitted regardless of acknowledgements");
    else
        say(a, acks != 0 ? EXPLAIN_GOOD : EXPLAIN_OPEN, "%u acknowledgements sent", acks);
}

static void show_clock(const struct asked *a)
{
    if (a->agent->time.window_ms != 0)
        say(a, EXPLAIN_GOOD, "packets are within the anti-replay window");
    else
        say(a, EXPLAIN_OPEN, "time-based anti-replay is disabled; ksctl explain gm checks this host's clock");
}

static void show_mtu(const struct asked *a)
{
    if (a->view->status->probe != NULL)
        say(a, EXPLAIN_GOOD, "no black hole");
    else
        say(a, EXPLAIN_OPEN, "not tested: datapath.probe lists no hosts");
}

static void show_fragments(const struct asked *a)
{
    say(a, EXPLAIN_GOOD, "no reassembly failures");
}

static void show_spi(const struct asked *a)
{
    if (gm_keys_obtained(&a->agent->keys))
        say(a, EXPLAIN_GOOD, "all received SPIs are known");
    else
        say(a, EXPLAIN_OPEN, "no keys until registration completes");
}

static void show_guard(const struct asked *a)
{
    say(a, EXPLAIN_GOOD, "no packets dropped");
}

static void show_esp(const struct asked *a)
{
    char clear[NETWORKS_TEXT_MAX];
    if (a->view->sent != 0 || a->view->received != 0) {
        say(a, EXPLAIN_GOOD, "%" PRIu64 " sent, %" PRIu64 " received in %d s", a->view->sent,
            a->view->received, EXPLAIN_WATCH_MS / 1000);
        return;
    }
    say(a, EXPLAIN_OPEN, "no encrypted traffic in %d s: run gm-agent explain during a ping to another branch",
        EXPLAIN_WATCH_MS / 1000);
    if (gm_keys_mode(&a->agent->keys) == GROUP_MODE_RECEIVE_ONLY)
        say(a, EXPLAIN_OPEN, "; in receive-only mode, all traffic leaves in cleartext");
    else if (router_networks_text(a->view->networks, PROTECTS_NO_HOST, clear)[0] != '\0')
        say(a, EXPLAIN_OPEN, "; traffic from %s leaves in cleartext", clear);
}

static const struct {
    const char *name;
    void (*show)(const struct asked *a);
} steps_in_order[EXPLAIN_STEP_COUNT] = {
    [STEP_MACHINE] = {"This machine", show_machine},
    [STEP_REACHABLE] = {"Key server reachable", show_reachable},
    [STEP_PHASE1] = {"Phase 1", show_phase1},
    [STEP_REGISTERED] = {"Registered", show_registered},
    [STEP_POLICY] = {"Policy taken", show_policy},
    [STEP_DATAPATH] = {"Data path installed", show_datapath},
    [STEP_REKEYED] = {"Rekeyed", show_rekeyed},
    [STEP_ACKNOWLEDGED] = {"Acknowledged", show_acknowledged},
    [STEP_CLOCK] = {"Clock", show_clock},
    [STEP_MTU] = {"MTU", show_mtu},
    [STEP_FRAGMENTS] = {"Fragments", show_fragments},
    [STEP_SPI] = {"SPI known", show_spi},
    [STEP_GUARD] = {"Egress guard", show_guard},
    [STEP_ESP] = {"ESP both ways", show_esp},
};

/* Returns the step's condition with the worst verdict, or NULL. */
static const struct held_condition *condition_at(const struct asked *a, enum explain_step_id step)
{
    const struct condition_list *list = a->view->conditions;
    const struct held_condition *worst = NULL;
    for (const struct held_condition *held = list->items; held < list->items + list->count; held++) {
        const struct agent_condition_info *info = &agent_condition_table[held->id];
        /* A member that refuses the policy has passed the registration step. */
        if (info->step != step || (held->id == COND_NOT_REGISTERED && a->agent->stats.stuck == STUCK_POLICY))
            continue;
        if (info->verdict > (worst != NULL ? agent_condition_table[worst->id].verdict : EXPLAIN_GOOD))
            worst = held;
    }
    return worst;
}

void explain_member(const struct explain_view *view, struct explain *out)
{
    const struct agent *agent = view->status->agent;
    memset(out, 0, sizeof(*out));
    for (enum explain_step_id id = 0; id < EXPLAIN_STEP_COUNT && !explain_fails(out); id++) {
        const struct asked a = {&out->steps[out->count++], view, agent,
                                agent->keys.registered && agent_has_access(agent, view->status->now_ms)};
        const struct held_condition *held = condition_at(&a, id);
        a.step->name = steps_in_order[id].name;
        a.step->remedy = held != NULL ? agent_condition_table[held->id].remedy : "";
        if (held != NULL)
            say(&a, agent_condition_table[held->id].verdict, "%s", held->reason);
        else
            steps_in_order[id].show(&a);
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
    return explain_dump(json_pack("{s:o, s:b}", "steps", steps, "fails", explain_fails(explain)), out, cap);
}

size_t explain_dump(json_t *root, char *out, size_t cap)
{
    size_t len = root != NULL ? json_dumpb(root, out, cap - 2, JSON_INDENT(2)) : 0;
    if (len > cap - 2)
        len = 0;
    out[len++] = '\n';
    out[len] = '\0';
    json_decref(root);
    return len;
}
