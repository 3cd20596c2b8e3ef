#include "gm-agent/health/host_health.h"

#include <string.h>
#include <sys/param.h>

#include "gm-agent/host/digest.h"

enum {
    PERIODS_PER_REPORT = 16,
    PERIOD_MS_MIN = 2000, /* longer than the gaps of a ping */
    PERIODS_PER_INSPECTION = 8,
    INSPECTION_PAUSE = 50, /* times its CPU time, which a large blocklist can raise to seconds */
    CONFIRM_PERIODS = 2,   /* for traffic to disprove a finding */
    RECENT_ESP_MS = ECHO_PROBE_ROUND_MS + 5000, /* A reply to a probe is noticed only at the next step. */
    SEEN_INBOUND = PASSAGE_BIT(PASSAGE_FORWARDED_IN),
    SEEN_OUTBOUND = PASSAGE_BIT(PASSAGE_FORWARDED_OUT) | PASSAGE_BIT(PASSAGE_ESP_OUT),
};

static uint64_t period_ms(const struct agent *agent)
{
    return MAX(gm_reports_interval_ms(&agent->reports) / PERIODS_PER_REPORT, PERIOD_MS_MIN);
}

static bool has_finding(const struct host_health *health, enum finding_evidence disproof)
{
    const struct finding_list *findings = &health->evidence.findings;
    for (size_t i = 0; i < findings->count; i++)
        if (finding_table[findings->items[i].id].evidence == disproof)
            return true;
    return false;
}

/* A firewall reload drops a few packets, which have nothing to do with any finding. */
static bool finding_explains_drops(const struct host_health *health, const struct host_sample *sample)
{
    return sample->traffic.drops.repairs == health->period_start.drops.repairs &&
           (has_finding(health, EVIDENCE_NO_DROPS) || has_finding(health, EVIDENCE_TRAFFIC));
}

static void find_unlisted_drops(const struct host_health *health, const struct traffic_sample *before,
                                const struct traffic_sample *now, struct condition_list *out)
{
    const struct finding_list *findings = &health->evidence.findings;
    for (const struct host_finding *f = findings->items; f < findings->items + findings->count; f++)
        if (traffic_drops_on(before, now, f->unlisted))
            condition_add(out, COND_DROPS_UNLISTED, "%s", f->text);
}

static void watch_traffic(struct host_health *health, const struct host_sample *sample)
{
    struct traffic_watch *watch = &health->evidence.watch;
    struct condition_list symptoms = {0};
    const char *why;
    /* Drops without keys have their own condition, and must not outlast it. */
    const bool works = agent_datapath_report(sample->agent, &why) == REPORT_DATAPATH_WORKS;
    if (works && health->worked) {
        traffic_symptoms(&health->period_start, &sample->traffic, true, &symptoms);
        find_unlisted_drops(health, &health->period_start, &sample->traffic, &symptoms);
        traffic_watch_update(watch, &symptoms, finding_explains_drops(health, sample));
        traffic_watch_hold(watch, &symptoms, &health->period_start, &sample->traffic,
                           gm_reports_interval_ms(&sample->agent->reports));
    } else {
        memset(watch, 0, sizeof(*watch));
    }
    health->period_start = sample->traffic;
    health->worked = works;
}

/* While a finding raises an alarm, it is checked in every period, so that its repair is noticed soon. In
 * receive-only mode, the findings decide whether the rollout may continue. */
static void schedule_inspection(struct host_health *health, const struct host_sample *sample)
{
    const enum agent_condition worst = sample->agent->health.host.id;
    const bool is_due = ++health->periods_since_inspection >= PERIODS_PER_INSPECTION ||
                        worst == COND_ROUTER_BLOCKS || worst == COND_ROUTER_RISK ||
                        gm_keys_mode(&sample->agent->keys) == GROUP_MODE_RECEIVE_ONLY;
    if (is_due && !health->inspecting && sample->traffic.at_ms >= health->rest_until_ms)
        health->inspection_wanted = true;
}

static void record_activity(struct host_health *health, const struct host_sample *sample)
{
    const uint64_t now_ms = sample->traffic.at_ms;
    const bool has_access = agent_has_access(sample->agent, now_ms);
    if (!has_access || !health->had_access)
        health->evidence.access_ms = now_ms;
    health->had_access = has_access;
    if (traffic_moved(&health->previous, &sample->traffic, DP_DECAPS) != 0)
        health->received_ms = now_ms;
    health->evidence.receives_esp = health->received_ms != 0 && now_ms < health->received_ms + RECENT_ESP_MS;
    health->previous = sample->traffic;
}

/* Without the meter, any ESP is accepted as evidence. */
static unsigned find_passages(const struct host_health *health, const struct host_sample *sample,
                              const unsigned *metered)
{
    unsigned seen = metered != NULL ? *metered : 0;
    if (traffic_moved(&health->previous, &sample->traffic, DP_ENCAPS) == 0)
        seen &= ~PASSAGE_BIT(PASSAGE_ESP_OUT); /* The meter also sees the ESP of path probes. */
    else if (metered == NULL)
        seen |= SEEN_OUTBOUND;
    if (metered == NULL && traffic_moved(&health->previous, &sample->traffic, DP_DECAPS) != 0)
        seen |= SEEN_INBOUND | PASSAGE_BIT(PASSAGE_ARRIVED);
    if (!router_networks_unprotected(&sample->networks))
        return seen;
    /* LAN traffic enters the ACL only through NAT or a tunnel, so the meter cannot recognize it on its way out. */
    return seen | PASSAGE_BIT(PASSAGE_FORWARDED_OUT) |
           ((seen & PASSAGE_BIT(PASSAGE_TUNNEL_IN)) != 0 ? SEEN_INBOUND : 0);
}

/* Returns 0 if no finding blocks traffic. */
static uint64_t blocking_digest(const struct finding_list *report)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < report->count; i++)
        if (finding_awaits_traffic(&report->items[i]))
            sum += digest_add(report->firewall_digest, report->items[i].text, strlen(report->items[i].text));
    return sum;
}

static bool suspicion_holds(struct host_health *health, struct suspicion *suspicion,
                            const struct suspicion_facts *facts)
{
    const bool was_open = suspicion->missing != 0;
    const bool holds = suspicion_update(suspicion, facts);
    health->inspection_wanted |= was_open && suspicion->just_disproved;
    return holds;
}

/* The ACL may cover something that no interface reveals, such as a NAT pool, and the firewall may admit packets other
 * than those that the inspection tries. */
static void weigh_evidence(struct host_health *health, const struct host_sample *sample, unsigned passages)
{
    struct host_evidence *evidence = &health->evidence;
    const bool unprotected = router_networks_unprotected(&sample->networks);
    struct suspicion_facts facts = {
        .basis = unprotected ? sample->acl_digest + evidence->findings.firewall_digest : 0,
        .needed = SEEN_INBOUND,
        .seen = passages,
        .now_ms = sample->traffic.at_ms,
        .renewal_wait_ms = CONFIRM_PERIODS * period_ms(sample->agent),
        .rereading = health->inspecting || health->inspection_wanted,
    };
    evidence->acl_in_use = !suspicion_holds(health, &health->unprotected, &facts) && unprotected;
    facts.basis = blocking_digest(&evidence->findings);
    facts.needed = SEEN_INBOUND | SEEN_OUTBOUND;
    facts.trigger = has_finding(health, EVIDENCE_TRAFFIC) ? 0 : PASSAGE_BIT(PASSAGE_ARRIVED);
    facts.first_wait_ms = facts.renewal_wait_ms;
    evidence->finding_confirmed = suspicion_holds(health, &health->blocked, &facts);
    /* In receive-only mode, no traffic can disprove it, and the next step would cut the site off. */
    if (gm_keys_mode(&sample->agent->keys) == GROUP_MODE_RECEIVE_ONLY && health->blocked.missing != 0)
        evidence->finding_confirmed |= has_finding(health, EVIDENCE_TRAFFIC);
}

static bool start_inspection(struct host_health *health, const struct host_sample *sample)
{
    if (!health->inspection_wanted || health->inspecting || sample->topology == NULL)
        return false;
    health->inspection_wanted = false;
    health->inspecting = true;
    health->was_refreshed = false;
    health->inspected_acl = sample->acl_digest;
    health->periods_since_inspection = 0;
    return true;
}

void host_health_step(struct host_health *health, const struct host_sample *sample, const unsigned *passages,
                      struct host_health_effects *out)
{
    if (sample->traffic.at_ms >= health->period_start.at_ms + period_ms(sample->agent)) {
        watch_traffic(health, sample);
        schedule_inspection(health, sample);
    }
    health->inspection_wanted |= sample->acl_digest != health->inspected_acl;
    weigh_evidence(health, sample, find_passages(health, sample, passages));
    record_activity(health, sample);

    struct condition_list conditions = {0};
    host_conditions(sample, &health->evidence, &conditions);
    const struct held_condition *worst = condition_to_report(&conditions),
                                *known = &sample->agent->health.host;
    out->worst = worst != NULL ? *worst : (struct held_condition){.id = AGENT_CONDITION_COUNT};
    out->covered = health->evidence.findings.covered;
    out->report = out->worst.id != known->id || strcmp(out->worst.reason, known->reason) != 0 ||
                  !covered_session_equal(&out->covered, &sample->agent->health.covered);
    out->inspect = start_inspection(health, sample);
    out->meter =
        !sample->networks.router_is_host && (health->unprotected.missing | health->blocked.missing) != 0;
    out->wake_at_ms = health->period_start.at_ms + period_ms(sample->agent);
}

void host_health_request_inspection(struct host_health *health)
{
    health->inspection_wanted = true;
}

static void replace_findings(struct host_health *health, struct finding_list *fresh)
{
    for (struct host_finding *f = fresh->items; f < fresh->items + fresh->count; f++) {
        const struct host_finding *known = finding_find(&health->evidence.findings, f->text);
        f->is_logged = known != nullptr && known->is_logged;
    }
    health->evidence.findings = *fresh;
}

bool host_health_on_refreshed(struct host_health *health, const struct finding_list *findings)
{
    struct finding_list merged = health->evidence.findings;
    health->was_refreshed = true;
    if (!finding_replace_fast(&merged, findings))
        return false;
    replace_findings(health, &merged);
    return true;
}

bool host_health_take_unlogged(struct host_health *health, bool with_notes, struct host_finding *out)
{
    struct finding_list *findings = &health->evidence.findings;
    for (struct host_finding *f = findings->items; f < findings->items + findings->count; f++) {
        const enum agent_condition condition = host_conditions_of_finding(&health->evidence, f);
        const bool is_fault = agent_condition_table[condition].state >= AGENT_DEGRADED;
        const bool is_wanted_note = with_notes && finding_table[f->id].scope == CHECK_FAST;
        if (f->is_logged || !(is_fault || is_wanted_note))
            continue;
        f->is_logged = true;
        *out = *f;
        return true;
    }
    return false;
}

void host_health_on_inspected(struct host_health *health, const struct finding_list *findings,
                              uint64_t cpu_ms, uint64_t now_ms)
{
    struct finding_list merged = *findings;
    if (health->was_refreshed) /* The inspection's fast findings are older than the list's. */
        finding_replace_fast(&merged, &health->evidence.findings);
    replace_findings(health, &merged);
    health->rest_until_ms = now_ms + (INSPECTION_PAUSE * cpu_ms);
    health->inspecting = false;
}

void host_health_conditions(const struct host_health *health, const struct host_sample *sample,
                            struct condition_list *out)
{
    out->count = 0;
    host_conditions(sample, &health->evidence, out);
    agent_conditions(sample->agent, sample->traffic.at_ms, out);
}

void host_health_symptoms(const struct host_health *health, const struct traffic_sample *before,
                          const struct host_sample *sample, struct condition_list *out)
{
    out->count = 0;
    traffic_symptoms(before, &sample->traffic, agent_has_access(sample->agent, sample->traffic.at_ms), out);
    find_unlisted_drops(health, before, &sample->traffic, out);
    if (health->inspecting && health->evidence.findings.count == 0)
        condition_add(out, COND_ROUTER_ADVICE, "cannot read the firewall rules in time");
}
