/* loop_uv_health.c - gathers the evidence for the conditions that the member's protocol logic cannot see, and
 * passes the worst of them to it for its reports. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "base/clock.h"
#include "base/text/ip_traffic.h"
#include "gm-agent/explain/host_conditions.h"
#include "gm-agent/host/digest.h"
#include "gm-agent/loop_uv_parts.h"

enum {
    PERIODS_PER_REPORT = 16,
    PERIOD_MS_MIN = 2000, /* longer than the gaps of a ping */
    PERIODS_PER_INSPECTION = 8,
    INSPECTION_PAUSE = 50, /* times its CPU time, which a large blocklist can raise to seconds */
    CONFIRM_PERIODS = 2,   /* for traffic to disprove a finding */
    SEEN_INBOUND = PASSAGE_BIT(PASSAGE_FORWARDED_IN),
    SEEN_OUTBOUND = PASSAGE_BIT(PASSAGE_FORWARDED_OUT) | PASSAGE_BIT(PASSAGE_ESP_OUT),
};

/* The firewall is interpreted in the thread pool, on the constant configuration and copies of the loop's state. */
struct inspection {
    uv_work_t work;
    struct router_check check;
    struct topology topology;
    struct selector acl[POLICY_SELECTOR_MAX];
    struct router_report report;
    uint64_t cpu_ms;
};

static uint64_t period_ms(const struct gm_loop *loop)
{
    return MAX(gm_reports_interval_ms(&loop->agent.reports) / PERIODS_PER_REPORT, PERIOD_MS_MIN);
}

void loop_health_sample(struct gm_loop *loop, struct traffic_sample *out)
{
    struct ip_traffic traffic;
    out->at_ms = clock_mono_ms(&clock_system);
    memcpy(out->counters, loop_counters(loop), sizeof(out->counters));
    out->drops = loop->datapath.drops;
    out->fragments_lost = ip_traffic_read(&traffic) == E_OK ? traffic.reassembly_failures : 0;
}

static uint64_t acl_digest(const struct router_check *check)
{
    return policy_terms_digest(check->acl, check->acl_count, GROUP_MODE_ENCRYPT);
}

static bool has_finding(const struct router_report *report, enum finding_effect effect)
{
    for (size_t i = 0; i < report->count; i++)
        if (report->kinds[i] == effect)
            return true;
    return false;
}

static uint64_t thread_cpu_ms(void)
{
    struct timespec used = {0};
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    return (1000 * (uint64_t)used.tv_sec) + ((uint64_t)used.tv_nsec / 1000000);
}

static void inspect(uv_work_t *work)
{
    struct inspection *job = (struct inspection *)work;
    const uint64_t before_ms = thread_cpu_ms();
    router_inspect(job->check);
    job->cpu_ms = thread_cpu_ms() - before_ms;
}

static void on_inspected(uv_work_t *work, int status)
{
    struct gm_loop *loop = work->data;
    struct loop_health *health = &loop->health;
    const struct inspection *job = (struct inspection *)work;
    (void)status;
    health->findings = job->report;
    health->rest_until_ms = clock_mono_ms(&clock_system) + (INSPECTION_PAUSE * job->cpu_ms);
    health->inspecting = false;
    free(work);
    loop_health_check(loop);
}

void loop_health_inspect(struct gm_loop *loop)
{
    if (loop->health.inspecting) /* That one may have missed a change, so another follows it. */
        loop->health.inspected_digest = 0;
    if (loop->health.inspecting || loop->stopping || loop->config->datapath.backend == GM_BACKEND_NONE)
        return;
    struct inspection *job = calloc(1, sizeof(*job));
    if (job == NULL)
        return;
    job->work.data = loop;
    job->check = loop_router_check(loop, &job->report);
    job->check.topology = memcpy(&job->topology, job->check.topology, sizeof(job->topology));
    job->check.acl = memcpy(job->acl, job->check.acl, job->check.acl_count * sizeof(job->acl[0]));
    loop->health.inspected_digest = acl_digest(&job->check);
    loop->health.inspecting = true;
    loop->health.periods_since_inspection = 0;
    uv_queue_work(&loop->uv, &job->work, inspect, on_inspected); /* It fails only without a callback. */
}

/* The kernel also counts packets that it decrypts and then drops because the ACL no longer covers them. */
static uint64_t accepted(const struct datapath_counter *counters, enum gm_backend backend)
{
    const uint64_t received = counters[DP_DECAPS].count, dropped = counters[DP_NO_POLICY].count;
    return backend != GM_BACKEND_XFRM ? received : received - MIN(received, dropped);
}

/* Returns the digest of the ACL. */
static uint64_t find_networks(struct gm_loop *loop)
{
    const struct router_check check = loop_router_check(loop, NULL);
    const uint64_t digest = acl_digest(&check);
    if (check.acl_count != 0 && check.config->backend != GM_BACKEND_NONE)
        router_networks_find(&check, reconciler_lan_routes(loop->datapath.reconciler),
                             &loop->health.networks);
    if (digest != loop->health.inspected_digest)
        loop_health_inspect(loop);
    return digest;
}

static bool needs_meter(const struct loop_health *health)
{
    return !health->networks.router_is_host && (health->unprotected.missing | health->blocked.missing) != 0;
}

/* Returns the passages since the previous check. Without the meter, any ESP has to count. */
static unsigned read_passages(struct gm_loop *loop, const struct datapath_counter *counters)
{
    struct loop_health *health = &loop->health;
    const uint64_t sent = counters[DP_ENCAPS].count,
                   received = accepted(counters, loop_selected_backend(loop));
    unsigned seen = 0;
    if (!reconciler_meter(loop->datapath.reconciler, needs_meter(health), &seen))
        seen = (sent > health->sent ? SEEN_OUTBOUND : 0) |
               (received > health->accepted ? SEEN_INBOUND | PASSAGE_BIT(PASSAGE_ARRIVED) : 0);
    health->sent = sent;
    health->accepted = received;
    if (!router_networks_unprotected(&health->networks))
        return seen;
    /* LAN traffic enters the ACL only through NAT or a tunnel, so the meter cannot recognize it on its way out. */
    return seen | PASSAGE_BIT(PASSAGE_FORWARDED_OUT) |
           ((seen & PASSAGE_BIT(PASSAGE_TUNNEL_IN)) != 0 ? SEEN_INBOUND : 0);
}

/* Returns 0 if no finding blocks traffic. */
static uint64_t blocking_digest(const struct router_report *report)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < report->count; i++)
        if (finding_blocks(report->kinds[i]))
            sum += digest_add(report->firewall_digest, report->lines[i], strlen(report->lines[i]));
    return sum;
}

static bool suspicion_holds(struct gm_loop *loop, struct suspicion *suspicion,
                            const struct suspicion_facts *evidence)
{
    const bool was_open = suspicion->missing != 0;
    const bool holds = suspicion_update(suspicion, evidence);
    if (was_open && suspicion->just_disproved)
        loop_health_inspect(loop);
    return holds;
}

/* The ACL may cover something that no interface reveals, such as a NAT pool, and the firewall may admit packets other
 * than those that the inspection tries. */
static void weigh_evidence(struct gm_loop *loop, uint64_t acl, struct host_facts *facts)
{
    struct loop_health *health = &loop->health;
    const bool metered = needs_meter(health);
    struct suspicion_facts evidence = {
        .basis = router_networks_unprotected(&health->networks) ? acl + health->findings.firewall_digest : 0,
        .needed = SEEN_INBOUND,
        .seen = read_passages(loop, facts->status->counters),
        .now_ms = facts->status->now_ms,
        .renewal_wait_ms = CONFIRM_PERIODS * period_ms(loop),
        .rereading = health->inspecting,
    };
    facts->acl_in_use = !suspicion_holds(loop, &health->unprotected, &evidence);
    evidence.basis = blocking_digest(&health->findings);
    evidence.needed = SEEN_INBOUND | SEEN_OUTBOUND;
    evidence.trigger = has_finding(&health->findings, FINDING_BLOCKS) ? 0 : PASSAGE_BIT(PASSAGE_ARRIVED);
    evidence.first_wait_ms = evidence.renewal_wait_ms;
    facts->finding_confirmed = suspicion_holds(loop, &health->blocked, &evidence);
    if (metered != needs_meter(health)) /* The next check starts or stops the meter. */
        loop_health_check_soon(loop);
}

/* Failures that are logged once, but last. */
static void find_lasting_errors(const struct gm_loop *loop, struct condition_list *out)
{
    char text[ADDR_TEXT_MAX];
    const struct datapath *backend = loop_backend(loop);
    const char *fault = backend != NULL ? backend->fault : NULL;
    const char *limitation = reconciler_limitation(loop->datapath.reconciler);
    const struct endpoint group = agent_rekey_group(&loop->agent);
    long long days = 0;
    if (fault != NULL)
        condition_add(out, COND_BACKEND_FAULT, "%s", fault);
    if (reconciler_is_unguarded(loop->datapath.reconciler))
        condition_add(out, COND_UNGUARDED,
                      "nftables is unavailable, so protected traffic can leave in cleartext");
    if (loop->state.failed)
        condition_add(out, COND_STATE_FILE, "cannot write its state file: %s (%s)",
                      strerror(loop->state.last_error), loop->config->state_file);
    if (loop->handover.problem != NULL)
        condition_add(out, COND_NO_HANDOVER,
                      "a restarted agent would need a key server, because its keys cannot be kept: %s",
                      loop->handover.problem);
    if (loop->group.failed && group.addr.family != 0)
        condition_add(out, COND_MULTICAST_JOIN, "cannot join the multicast group %s, so rekeys do not arrive",
                      addr_format(&group.addr, text));
    const uint64_t now_s =
        learned_time_s(&loop->agent.learned, loop->config, clock_wall_ms(&clock_system) / 1000);
    const bool expires = gm_config_cert_ends(loop->config, now_s, &days);
    if (expires && days < 0)
        condition_add(out, COND_CERTIFICATE_EXPIRED, "its certificate has expired");
    else if (expires)
        condition_add(out, COND_CERTIFICATE_EXPIRES, "its certificate expires in %lld days", days);
    if (limitation != NULL)
        condition_add(out, COND_LIMITED, "%s", limitation);
    if (loop->health.weakness != NULL)
        condition_add(out, COND_LIMITED, "%s", loop->health.weakness);
}

static void find_on_host(struct gm_loop *loop, struct status_view *status, struct condition_list *out)
{
    struct loop_health *health = &loop->health;
    loop_status_look(loop, status);
    const uint64_t received = status->counters[DP_DECAPS].count;
    const bool has_access = agent_has_access(&loop->agent, status->now_ms);
    if (!has_access || !health->had_access)
        health->access_ms = status->now_ms;
    health->had_access = has_access;
    if (received != health->received)
        health->received_ms = status->now_ms;
    health->received = received;
    const uint64_t acl = find_networks(loop);
    struct host_facts facts = {
        .status = status,
        .networks = &health->networks,
        .findings = &health->findings,
        .has_path = status->topology == NULL ||
                    router_has_a_way(&loop->config->datapath, loop_selected_backend(loop), status->topology),
        .drops_own = condition_find(&health->watch.standing, COND_DROPS_SOURCE) != NULL,
        .access_ms = health->access_ms,
        .receives_esp =
            received != 0 && status->now_ms < health->received_ms + PATH_PROBE_ROUND_MS + LOOP_LOOK_MS,
    };
    weigh_evidence(loop, acl, &facts);
    host_conditions(&facts, out);
    find_lasting_errors(loop, out);
    const struct condition_list *standing = &health->watch.standing;
    /* A member in receive-only mode replies in cleartext. Probes are sent less often than traffic is sampled, and
     * their replies may return through another router of the site. */
    const struct gm_keys *keys = &loop->agent.keys;
    const bool expects_esp = keys->group_mode != GROUP_MODE_RECEIVE_ONLY &&
                             gm_keys_mode(keys) != GROUP_MODE_RECEIVE_ONLY &&
                             !(status->probe != NULL && (facts.receives_esp || loop_probe_is_answered(loop)));
    for (size_t i = 0; i < standing->count; i++)
        if (expects_esp || standing->items[i].id != COND_ONE_WAY)
            condition_add(out, standing->items[i].id, "%s", standing->items[i].reason);
}

void loop_health_conditions(struct gm_loop *loop, struct status_view *status, struct condition_list *out)
{
    find_on_host(loop, status, out);
    agent_conditions(&loop->agent, status->now_ms, out);
}

void loop_health_check(struct gm_loop *loop)
{
    struct status_view status;
    struct condition_list list = {0};
    const struct held_condition *known = &loop->agent.health.host;
    if (loop->stopping)
        return;
    find_on_host(loop, &status, &list);
    const struct held_condition *worst = condition_to_report(&list);
    if (worst == NULL ? known->id != AGENT_CONDITION_COUNT
                      : worst->id != known->id || strcmp(worst->reason, known->reason) != 0)
        loop_step(loop, &(struct agent_event){.kind = AGENT_EVENT_HOST_CONDITION, .condition = worst});
}

static void on_period(uv_timer_t *timer)
{
    struct gm_loop *loop = timer->data;
    struct loop_health *health = &loop->health;
    struct condition_list symptoms = {0};
    struct traffic_sample now;
    const char *why;
    loop_health_sample(loop, &now);
    /* Drops without keys have their own condition, and must not outlast it. */
    const bool works = agent_datapath_report(&loop->agent, &why) == REPORT_DATAPATH_WORKS;
    if (works && health->worked) {
        traffic_symptoms(&health->sample, &now, true, &symptoms);
        traffic_watch_update(&health->watch, &symptoms,
                             has_finding(&health->findings, FINDING_DROPS) ||
                                 has_finding(&health->findings, FINDING_BLOCKS));
        traffic_watch_hold(&health->watch, &symptoms, &health->sample, &now,
                           gm_reports_interval_ms(&loop->agent.reports));
    } else {
        memset(&health->watch, 0, sizeof(health->watch));
    }
    health->sample = now;
    health->worked = works;
    /* While a finding raises an alarm, its repair should be noticed soon. */
    const enum agent_condition worst = loop->agent.health.host.id;
    const bool is_due = ++health->periods_since_inspection >= PERIODS_PER_INSPECTION ||
                        worst == COND_ROUTER_BLOCKS || worst == COND_ROUTER_RISK;
    if (is_due && !health->inspecting && now.at_ms >= health->rest_until_ms)
        loop_health_inspect(loop);
    loop_health_check(loop);
}

static void on_change(uv_timer_t *timer)
{
    loop_health_check(timer->data);
}

void loop_health_check_soon(struct gm_loop *loop)
{
    if (!loop->stopping && !uv_is_active((uv_handle_t *)&loop->health.soon))
        uv_timer_start(&loop->health.soon, on_change, 0, 0);
}

void loop_health_open(struct gm_loop *loop)
{
    struct loop_health *health = &loop->health;
    uv_timer_init(&loop->uv, &health->period);
    uv_timer_init(&loop->uv, &health->soon);
    health->period.data = health->soon.data = loop;
    uv_timer_start(&health->period, on_period, period_ms(loop), period_ms(loop));
}
