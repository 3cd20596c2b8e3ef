#include "gm-agent/explain/explain.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/text/text_append.h"
#include "gm-agent/show/renderers.h"

/* Each show_ function describes a step that has no condition. */
struct step_context {
    struct explain_step *step;
    const struct explain_view *view;
    const struct agent *agent;
    bool has_access; /* by a registration of this agent */
};

/* Appends to the step's text. */
#define describe(c, result, ...)                                                                             \
    (text_append((c)->step->found, sizeof((c)->step->found), __VA_ARGS__), (c)->step->verdict = (result))

static enum explain_verdict good_if(bool has_evidence)
{
    return has_evidence ? EXPLAIN_GOOD : EXPLAIN_OPEN;
}

static void show_machine(const struct step_context *c)
{
    describe(c, EXPLAIN_GOOD, "all configured interfaces and addresses exist");
}

static void show_reachable(const struct step_context *c)
{
    char all[AGENT_SERVERS_TEXT_MAX], server[ADDR_TEXT_MAX];
    const struct agent *agent = c->agent;
    const struct addr *at = c->has_access ? &agent->ike.server.addr : &agent->stats.stuck_at;
    if (condition_find(c->view->conditions, COND_REPLACED) != NULL)
        describe(c, EXPLAIN_GOOD, "a key server responds");
    else if (c->has_access || agent->stats.stuck > STUCK_SILENT)
        describe(c, EXPLAIN_GOOD, "key server %s responds", addr_format(at, server));
    else
        describe(c, EXPLAIN_OPEN, "waiting for the first response from %s", agent_servers_text(agent, all));
}

static void show_phase1(const struct step_context *c)
{
    const enum agent_stuck stuck = c->agent->stats.stuck;
    /* With G-IKEv2, the response that carries the policy also authenticates the key server. */
    if (c->has_access || stuck > STUCK_LOST || (stuck == STUCK_LOST && !c->agent->config->gikev2) ||
        condition_find(c->view->conditions, COND_REPLACED) != NULL)
        describe(c, EXPLAIN_GOOD, "mutually authenticated");
    else
        describe(c, EXPLAIN_OPEN, "not completed yet");
}

static void show_registered(const struct step_context *c)
{
    char server[ADDR_TEXT_MAX];
    const struct gm_keys *keys = &c->agent->keys;
    if (keys->registered)
        describe(c, EXPLAIN_GOOD, "with %s, %" PRIu64 " s ago",
                 addr_format(&keys->registered_with.addr, server),
                 (c->view->status->now_ms - keys->registered_ms) / 1000);
    else if (c->agent->stats.stuck == STUCK_POLICY)
        describe(c, EXPLAIN_GOOD, "admitted");
    else
        describe(c, EXPLAIN_OPEN, "not registered since the agent started");
}

static void show_policy(const struct step_context *c)
{
    static const char *const labels[PROTECTION_COUNT] = {"not encrypted", "partly encrypted", "encrypted"};
    char text[NETWORKS_TEXT_MAX];
    const size_t count = c->agent->keys.selector_count;
    describe(c, good_if(count != 0), "%zu entries", count);
    for (enum protection p = PROTECTION_COUNT; p-- > 0;)
        if (router_networks_text(c->view->networks, p, text)[0] != '\0')
            describe(c, c->step->verdict, "; %s: %s", labels[p], text);
}

static void show_datapath(const struct step_context *c)
{
    const char *why;
    const enum report_datapath state = agent_datapath_report(c->agent, &why);
    describe(c, good_if(state == REPORT_DATAPATH_WORKS), "%s%s%s", report_datapath_name(state),
             why[0] != '\0' ? ": " : "", why);
    if (c->view->legacy_unread)
        snprintf(c->step->remedy, sizeof(c->step->remedy),
                 "the agent cannot read iptables-legacy; if you use it, run gm-agent -t as root");
}

static void show_rekeyed(const struct step_context *c)
{
    describe(c, good_if(c->agent->stats.rekeys != 0), "%u rekeys, last sequence number %u",
             c->agent->stats.rekeys, c->agent->stats.last_rekey_seq);
}

static void show_acknowledged(const struct step_context *c)
{
    const uint32_t acks = c->agent->stats.acks;
    if (c->agent->keys.transport == REKEY_TRANSPORT_MULTICAST)
        describe(c, EXPLAIN_OPEN, "multicast rekeys are retransmitted regardless of acknowledgements");
    else
        describe(c, good_if(acks != 0 && c->agent->stats.repeated_since == 0), "%u acknowledgements sent",
                 acks);
}

static void show_clock(const struct step_context *c)
{
    if (c->agent->time.window_ms == 0)
        describe(c, EXPLAIN_OPEN,
                 "time-based anti-replay is disabled; ksctl explain gm checks this host's clock");
    else if (c->view->received != 0)
        describe(c, EXPLAIN_GOOD, "packets are within the anti-replay window");
    else
        describe(c, EXPLAIN_OPEN, "not tested: no ESP was received");
}

struct probe_tally {
    size_t arriving, full_size;
    const struct gm_neighbour *limited; /* one from which only short probes arrive, or NULL */
};

static struct probe_tally tally_probes(const struct gm_paths *paths)
{
    struct probe_tally tally = {0};
    for (const struct gm_neighbour *n = paths->neighbours; n < paths->neighbours + paths->count; n++) {
        if (n->seen.reception == RECEPTION_SHORT_ONLY)
            tally.limited = n;
        tally.arriving += n->seen.reception == RECEPTION_GOOD || n->seen.reception == RECEPTION_SHORT_ONLY;
        tally.full_size += gm_paths_carries_full_size(n);
    }
    return tally;
}

static void show_mtu(const struct step_context *c)
{
    char lan[ADDR_TEXT_MAX];
    const struct echo_probe *echo = c->view->status->probe;
    const struct gm_paths *paths = &c->agent->paths;
    const struct probe_tally tally = tally_probes(paths);
    bool is_measured = false;
    for (size_t i = 0; echo != NULL && i < echo->count; i++)
        is_measured |= echo->targets[i].verdict == ECHO_CLEAR;
    if (tally.limited != NULL) {
        describe(c, EXPLAIN_ODD, "path probes from %s arrive, but none longer than %u bytes",
                 prefix_format(&tally.limited->seen.lan, lan), tally.limited->seen.longest);
        snprintf(c->step->remedy, sizeof(c->step->remedy), "run ksctl path list on a key server");
    } else if (tally.full_size != 0) {
        describe(c, good_if(tally.full_size == paths->count),
                 "full-size path probes arrive from %zu of %zu neighbours", tally.full_size, paths->count);
    } else if (is_measured) {
        describe(c, EXPLAIN_GOOD, "no black hole");
    } else if (paths->count != 0) {
        describe(c, EXPLAIN_OPEN, "not tested: no full-size path probe has arrived recently");
    } else {
        describe(c, EXPLAIN_OPEN, "not tested: %s",
                 echo != NULL ? "no probed host has answered" : status_why_no_path_probes(c->agent));
    }
}

/* A path that drops all fragments causes no reassembly failure either. */
static void show_fragments(const struct step_context *c)
{
    describe(c, EXPLAIN_OPEN, "no reassembly failures");
}

static void show_spi(const struct step_context *c)
{
    if (!gm_keys_obtained(&c->agent->keys))
        describe(c, EXPLAIN_OPEN, "no keys until registration completes");
    else if (c->view->received != 0)
        describe(c, EXPLAIN_GOOD, "all received SPIs are known");
    else
        describe(c, EXPLAIN_OPEN, "not tested: no ESP was received");
}

static void show_guard(const struct step_context *c)
{
    describe(c, good_if(c->view->sent != 0), "no packets dropped");
}

static void show_esp(const struct step_context *c)
{
    char clear[NETWORKS_TEXT_MAX];
    if (c->view->sent != 0 || c->view->received != 0) {
        describe(c, good_if(c->view->sent != 0 && c->view->received != 0),
                 "%" PRIu64 " sent, %" PRIu64 " received in %d s", c->view->sent, c->view->received,
                 EXPLAIN_WATCH_MS / 1000);
        return;
    }
    if (gm_keys_mode(&c->agent->keys) == GROUP_MODE_RECEIVE_ONLY) {
        describe(c, EXPLAIN_OPEN, "not tested: in receive-only mode, the hosts' traffic leaves in cleartext");
        return;
    }
    describe(c, EXPLAIN_OPEN,
             "no encrypted traffic in %d s: run gm-agent explain during a ping to another branch",
             EXPLAIN_WATCH_MS / 1000);
    if (c->agent->paths.count != 0)
        describe(c, EXPLAIN_OPEN, "; path probes arrive from %zu of %zu neighbours",
                 tally_probes(&c->agent->paths).arriving, c->agent->paths.count);
    if (router_networks_text(c->view->networks, PROTECTS_NO_HOST, clear)[0] != '\0')
        describe(c, EXPLAIN_OPEN, "; traffic from %s leaves in cleartext", clear);
}

static const struct {
    const char *name;
    void (*show)(const struct step_context *c);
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

/* Returns the only condition that may fail a step, or NULL. */
static const struct held_condition *find_failure(const struct condition_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        if (agent_condition_table[list->items[i].id].verdict == EXPLAIN_FAILS)
            return &list->items[i];
    return NULL;
}

/* Returns the step's condition with the worst verdict, or NULL. */
static const struct held_condition *condition_at(const struct agent *agent, const struct condition_list *list,
                                                 enum explain_step_id step)
{
    const struct held_condition *worst = NULL;
    for (const struct held_condition *held = list->items; held < list->items + list->count; held++) {
        const struct agent_condition_info *info = &agent_condition_table[held->id];
        /* A member that refuses the policy has passed the registration step. */
        if (info->step != step || (held->id == COND_NOT_REGISTERED && agent->stats.stuck == STUCK_POLICY))
            continue;
        if (info->verdict > (worst != NULL ? agent_condition_table[worst->id].verdict : EXPLAIN_GOOD))
            worst = held;
    }
    return worst;
}

void explain_member(const struct explain_view *view, struct explain *out)
{
    const struct agent *agent = view->status->agent;
    const struct held_condition *failure = find_failure(view->conditions);
    struct condition_list all = *view->symptoms; /* Their texts are more recent, so they take precedence. */
    for (size_t i = 0; i < view->conditions->count; i++)
        condition_add(&all, view->conditions->items[i].id, "%s", view->conditions->items[i].reason);
    memset(out, 0, sizeof(*out));
    for (enum explain_step_id id = 0; id < EXPLAIN_STEP_COUNT && !explain_fails(out); id++) {
        const struct step_context c = {&out->steps[out->count++], view, agent,
                                       agent->keys.registered &&
                                           agent_has_access(agent, view->status->now_ms)};
        const bool fails = failure != NULL && agent_condition_table[failure->id].step == id;
        const struct held_condition *held =
            fails ? condition_find(&all, failure->id) : condition_at(agent, &all, id);
        c.step->name = steps_in_order[id].name;
        if (held == NULL) {
            steps_in_order[id].show(&c);
            continue;
        }
        describe(&c, fails ? EXPLAIN_FAILS : MIN(agent_condition_table[held->id].verdict, EXPLAIN_ODD), "%s",
                 held->reason);
        condition_remedy(held->id, &agent->addresses, c.step->remedy);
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
    out[0] = '\0';
    for (size_t i = 0; i < explain->count; i++) {
        const struct explain_step *step = &explain->steps[i];
        text_append(out, cap, "%-21s %-6s %s\n", step->name, marks[step->verdict], step->found);
        if (step->remedy[0] != '\0')
            text_append(out, cap, "%-28s %s\n", "", step->remedy);
    }
    return strlen(out);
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
