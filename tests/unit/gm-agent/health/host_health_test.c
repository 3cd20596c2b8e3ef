/* Causes and repairs every condition of the host, and follows it from the samples to the key server. */
#include "gm-agent/health/host_health.h"
#include "tests/lib/pki.h"
#include "tests/unit/gm-agent/world.h"

enum { DAY_S = 86400, SETTLE_PERIODS = 20 };
#define COUNTER(name) (1U << DP_##name)
#define DROP(name) (1U << GUARD_DROP_##name)
#define NO_CONDITION AGENT_CONDITION_COUNT

/* How a host differs from a working, idle one, and the condition that must come first. */
struct scenario {
    enum agent_condition expected;
    unsigned counters, display_only, drops; /* bits for the counters that keep growing */
    unsigned passages;
    enum host_finding_id finding;
    enum echo_verdict path;
    int certificate_days;
    const char *missing, *backend_fault, *state_file_error, *handover_problem, *limitation;
    bool has_finding, no_path, lan_down, lan_empty, outside_acl, local_deny, unguarded, join_failed,
        sequence_ahead, fragments_lost;
};

static const struct scenario working = {.expected = NO_CONDITION};
static const struct scenario scenarios[] = {
    {COND_CANNOT_START, .missing = "wan0", .no_path = true},
    {COND_WAITING, .missing = "lan1"},
    {COND_LAN_DOWN, .lan_down = true},
    {COND_LAN_EMPTY, .lan_empty = true},
    {COND_UNPROTECTED, .outside_acl = true},
    {COND_ALL_DENIED, .outside_acl = true, .local_deny = true},
    {COND_ENTRY_DENIED, .local_deny = true},
    {COND_BACKEND_FAULT, .backend_fault = "cannot save the counter"},
    {COND_STATE_FILE, .state_file_error = "No space left on device"},
    {COND_NO_HANDOVER, .handover_problem = "not a tmpfs"},
    {COND_LIMITED, .limitation = "no seccomp"},
    {COND_UNGUARDED, .unguarded = true},
    {COND_MULTICAST_JOIN, .join_failed = true},
    {COND_SEQUENCE_AHEAD, .sequence_ahead = true},
    {COND_CERTIFICATE_EXPIRES, .certificate_days = 2},
    {COND_CERTIFICATE_EXPIRED, .certificate_days = -2},
    {COND_ROUTER_BLOCKS, .has_finding = true, .finding = FINDING_FIREWALL_BLOCKS},
    {COND_ROUTER_BLOCKS, .has_finding = true, .finding = FINDING_FIREWALL_BLOCKS_NEW,
     .passages = PASSAGE_BIT(PASSAGE_ARRIVED)},
    {COND_ROUTER_ADVICE, .has_finding = true, .finding = FINDING_FIREWALL_BLOCKS_NEW},
    {COND_ROUTER_RISK, .has_finding = true, .finding = FINDING_FLOW_OFFLOAD},
    {COND_MODEM_IN_ACL, .has_finding = true, .finding = FINDING_MODEM_IN_ACL},
    {COND_NAMES_SWAPPED, .has_finding = true, .finding = FINDING_NAMES_SWAPPED},
    {COND_UNLISTED, .has_finding = true, .finding = FINDING_UNLISTED_LAN},
    {COND_BLACK_HOLE, .path = ECHO_BLACK_HOLE},
    {COND_PROBES_SILENT, .path = ECHO_SILENT},
    {COND_PROBES_ONE_WAY, .path = ECHO_SILENT, .counters = COUNTER(DECAPS)},
    {COND_DROPS_ROUTE, .drops = DROP(ROUTE)},
    {COND_DROPS_NAT, .drops = DROP(NAT)},
    {COND_DROPS_SOURCE, .drops = DROP(SOURCE)},
    {COND_DROPS_QUOTED, .drops = DROP(QUOTED)},
    {COND_DROPS_INBOUND, .drops = DROP(INBOUND)},
    {COND_DROPS_CLOSED, .drops = DROP(CLOSED)},
    {COND_DROPS_CLOSED, .counters = COUNTER(NO_KEY), .display_only = COUNTER(NO_KEY)},
    {COND_ONE_WAY, .counters = COUNTER(ENCAPS)},
    {COND_REPLIES_REJECTED, .counters = COUNTER(ENCAPS) | COUNTER(INVALID_SPI)},
    {COND_UNKNOWN_SPI, .counters = COUNTER(INVALID_SPI)},
    {COND_UNTIMELY, .counters = COUNTER(TIME_REPLAY)},
    {COND_FORGED, .counters = COUNTER(VERIFY_ERROR)},
    {COND_CLEARTEXT, .counters = COUNTER(NOT_IPSEC)},
    {COND_FRAGMENTS, .fragments_lost = true},
    /* Forwarded traffic disproves a suspicion, but the router's own does not. */
    {NO_CONDITION, .outside_acl = true, .passages = PASSAGE_BIT(PASSAGE_FORWARDED_IN)},
    {COND_ROUTER_ADVICE, .has_finding = true, .finding = FINDING_FIREWALL_BLOCKS, .passages = ~0U,
     .counters = COUNTER(ENCAPS) | COUNTER(DECAPS)},
    {COND_ROUTER_BLOCKS, .has_finding = true, .finding = FINDING_FIREWALL_BLOCKS,
     .passages = ~0U}, /* only probes leave */
    {COND_UNPROTECTED, .outside_acl = true, .counters = COUNTER(ENCAPS) | COUNTER(DECAPS)},
    {NO_CONDITION, .path = ECHO_CLEAR, .counters = COUNTER(ENCAPS)},
    /* Otherwise, display-only counts neither raise nor clear a condition. */
    {NO_CONDITION, .display_only = ~0U},
    {COND_ONE_WAY, .counters = COUNTER(ENCAPS), .display_only = COUNTER(DECAPS)},
};

static struct host_health health;
static struct host_health_effects effects;
static struct host_sample sample;
static struct x509_own *certificate;
static struct x509_facts certificate_facts;

static void count_traffic(struct traffic_sample *traffic, const struct scenario *s)
{
    for (unsigned id = 0; id < DP_COUNTER_COUNT; id++) {
        traffic->counters[id].count += (s->counters >> id & 1) + (s->display_only >> id & 1);
        traffic->counters[id].display_only += s->display_only >> id & 1;
    }
    for (unsigned id = 0; id < GUARD_DROP_COUNT; id++)
        traffic->drops.packets[id] += s->drops >> id & 1;
    traffic->fragments_lost += s->fragments_lost;
}

static void take_sample(struct world *w, const struct scenario *s)
{
    static const struct topology topology;
    static struct echo_probe probe = {.count = 1};
    struct traffic_sample traffic = sample.traffic;
    traffic.at_ms = w->now_ms;
    count_traffic(&traffic, s);
    probe.targets[0].verdict = s->path;
    w->config.own = s->certificate_days != 0 ? certificate : NULL;
    w->config.datapath.deny_count = s->local_deny;
    sample = (struct host_sample){
        .agent = &w->agent,
        .traffic = traffic,
        .wall_s = certificate_facts.not_after_s - (uint64_t)((int64_t)s->certificate_days * DAY_S),
        .topology = &topology,
        .has_path = !s->no_path,
        .networks = {.count = 1, .denied_locally = s->local_deny},
        .acl_digest = 1,
        .probe = s->path != ECHO_UNKNOWN ? &probe : NULL,
        .probe_answered = s->path >= ECHO_CLEAR,
        .sequence_lead_us = s->sequence_ahead ? UINT32_MAX : 0,
        .missing = s->missing,
        .backend_fault = s->backend_fault,
        .state_file_error = s->state_file_error,
        .handover_problem = s->handover_problem,
        .limitation = s->limitation,
        .unguarded = s->unguarded,
        .multicast_join_failed = s->join_failed,
    };
    sample.networks.list[0].protection = s->outside_acl ? PROTECTS_NO_HOST : PROTECTS_ALL_HOSTS;
    snprintf(sample.networks.down_lan, GM_DEVICE_MAX, "%s", s->lan_down ? "lan0" : "");
    snprintf(sample.networks.empty_lan, GM_DEVICE_MAX, "%s", s->lan_empty ? "lan0" : "");
}

/* Carries out the effects as the event loop does. Returns the first condition. */
static enum agent_condition run(struct world *w, const struct scenario *s, unsigned periods)
{
    const struct finding_list findings = {
        .count = s->has_finding,
        .items = {{s->finding, .unlisted = "eth2",
                   .text = "the firewall drops ESP from wan0: nft insert rule inet filter input "
                           "handle 12 iifname wan0 meta l4proto esp accept"}}};
    struct condition_list list = {0};
    while (periods-- > 0) {
        take_sample(w, s);
        host_health_step(&health, &sample, effects.meter ? &s->passages : NULL, &effects);
        host_health_conditions(&health, &sample, &list);
        if (effects.inspect)
            host_health_on_inspected(&health, &findings, 1, w->now_ms);
        if (effects.report)
            world_event(
                w, &(struct agent_event){.kind = AGENT_EVENT_HOST_CONDITION, .condition = &effects.worst});
        world_run(w, effects.wake_at_ms - w->now_ms);
    }
    return list.count != 0 ? list.items[0].id : NO_CONDITION;
}

static struct world *open_host(void)
{
    struct world *w = world_registered(1);
    memset(&health, 0, sizeof(health));
    memset(&sample, 0, sizeof(sample));
    effects.meter = false;
    w->config.datapath.deny[0] = world_selector("192.168.13.0/24", "192.168.0.0/16");
    w->agent.keys.rekey_group.addr = addr_v4(239, 1, 1, 1);
    w->agent.keys.teks.entries[0].tek.replay = (struct tek_replay){REPLAY_IN_SEQUENCE, .slot_us = 1000};
    assert_int_equal(run(w, &working, 2), NO_CONDITION);
    return w;
}

static void every_condition_is_raised_reported_and_cleared(void **state)
{
    (void)state;
    struct pki_cert cert;
    pki_make_end(&cert, NULL, "P-256", "IP:10.1.20.2");
    certificate = pki_own(&cert, NULL);
    assert_ok(x509_look(pki_der(&cert), &certificate_facts));
    for (const struct scenario *s = scenarios; s < scenarios + ARRAY_LEN(scenarios); s++) {
        struct world *w = open_host();
        const enum agent_condition found = run(w, s, SETTLE_PERIODS);
        if (found != s->expected)
            fail_msg("scenario %td: %s", s - scenarios,
                     found != NO_CONDITION ? agent_condition_table[found].name : "none");
        assert_int_equal(w->ks[0].report.problem,
                         found != NO_CONDITION ? agent_condition_table[found].problem : REPORT_PROBLEM_NONE);
        if (found == COND_ROUTER_BLOCKS)
            assert_string_equal(w->ks[0].report.why, "the firewall drops ESP from wan0");
        assert_false(effects.report);
        assert_int_equal(run(w, &working, 2 * SETTLE_PERIODS), NO_CONDITION);
        assert_int_equal(w->ks[0].report.problem, REPORT_PROBLEM_NONE);
        assert_false(effects.meter);
        world_close(w);
    }
    x509_own_free(certificate);
    pki_close(&cert);
}

static void a_member_without_a_key_fails_although_only_the_host_counts_its_drops(void **state)
{
    (void)state;
    struct world *w = open_host();
    w->ks[0].dead = true;
    world_run(w, 3700000);
    const enum agent_condition found = run(w, &(struct scenario){.display_only = COUNTER(NO_KEY)}, 1);
    assert_int_equal(found, COND_UNREACHABLE);
    world_close(w);
}

static enum agent_condition first_condition(void)
{
    struct condition_list list;
    host_health_conditions(&health, &sample, &list);
    return list.count != 0 ? list.items[0].id : NO_CONDITION;
}

static void silence_is_left_to_the_key_servers_only_on_a_monitored_path(void **state)
{
    (void)state;
    for (int has_target = 0; has_target < 2; has_target++) {
        struct world *w = open_host();
        const struct scenario s = {.counters = COUNTER(ENCAPS),
                                   .path = has_target ? ECHO_SILENT : ECHO_UNKNOWN};
        const enum agent_condition alone = has_target ? COND_PROBES_SILENT : COND_ONE_WAY;
        struct gm_neighbour *neighbour = &w->agent.paths.neighbours[0];
        assert_int_equal(run(w, &s, SETTLE_PERIODS), alone);
        w->agent.paths.count = 1;
        neighbour->seen.reception = RECEPTION_GOOD; /* This says nothing about the outbound direction. */
        assert_int_equal(first_condition(), alone);
        neighbour->plan.is_monitored = true;
        assert_int_equal(first_condition(), has_target ? COND_PROBES_ONE_WAY : NO_CONDITION);
        neighbour->seen.sending = SENDING_UNABLE;
        assert_int_equal(first_condition(), alone);
        world_close(w);
    }
}

/* Place 0 is unknown, as after a firewall reload. Returns true if the key server's text names the place. */
static bool loses_traffic_at(struct world *w, const struct scenario *s, uint8_t place, unsigned periods)
{
    char peer[ADDR_TEXT_MAX];
    struct traffic_sample *traffic = &sample.traffic;
    const struct addr address = place != 0 ? addr_v4(192, 168, place, 1) : (struct addr){0};
    traffic->counters[DP_ENCAPS].last_dst = traffic->counters[DP_INVALID_SPI].last_src = address;
    traffic->drops.interface[0] = '\0';
    if (place != 0)
        snprintf(traffic->drops.interface, sizeof(traffic->drops.interface), "eth%u", place);
    assert_int_equal(run(w, s, periods), s->expected);
    return strstr(w->ks[0].report.why,
                  s->drops != 0 ? traffic->drops.interface : addr_format(&address, peer)) != NULL;
}

static void an_alarm_follows_the_loss_to_another_interface_or_peer(void **state)
{
    (void)state;
    for (const struct scenario *s = scenarios; s < scenarios + ARRAY_LEN(scenarios); s++) {
        if (s->expected != COND_ONE_WAY && s->expected != COND_REPLIES_REJECTED &&
            (s->drops & ~(DROP(QUOTED) | DROP(INBOUND))) == 0)
            continue;
        struct world *w = open_host();
        loses_traffic_at(w, s, 0, SETTLE_PERIODS);
        assert_true(loses_traffic_at(w, s, 1, 1));
        assert_true(loses_traffic_at(w, s, 2, TRAFFIC_RAISE_PERIODS));
        /* Neither alternating nor unknown places cause a commit. */
        const struct member_report reported = w->ks[0].report;
        for (unsigned i = 0; i < 2 * SETTLE_PERIODS; i++) {
            loses_traffic_at(w, s, i < SETTLE_PERIODS ? 3 + (i % 2) : 0, 1);
            assert_string_equal(w->ks[0].report.why, reported.why);
        }
        world_close(w);
    }
}

static void a_finding_does_not_explain_the_drops_of_a_firewall_reload(void **state)
{
    (void)state;
    struct world *w = open_host();
    struct scenario s = {.has_finding = true, .finding = FINDING_TOO_MANY_UPLINKS};
    assert_int_equal(run(w, &s, SETTLE_PERIODS), COND_ROUTER_ADVICE);
    s.drops = DROP(ROUTE);
    sample.traffic.drops.repairs++;
    assert_int_equal(run(w, &s, 1), COND_ROUTER_ADVICE);
    assert_int_equal(run(w, &s, 1), COND_DROPS_ROUTE);
    world_close(w);
}

static void a_requested_inspection_follows_the_one_in_progress(void **state)
{
    (void)state;
    struct world *w = open_host();
    for (int i = 0; i < 2; i++) {
        host_health_request_inspection(&health);
        host_health_step(&health, &sample, NULL, &effects);
        assert_int_equal(effects.inspect, i == 0);
    }
    host_health_on_inspected(&health, &(struct finding_list){0}, 1, w->now_ms);
    host_health_step(&health, &sample, NULL, &effects);
    assert_true(effects.inspect);
    world_close(w);
}

static void a_refresh_outlasts_an_older_inspection_and_is_logged_once(void **state)
{
    (void)state;
    struct world *w = open_host();
    const struct finding_list fast = {1, .items = {{FINDING_FORWARDING_OFF, .text = "fast"}}};
    const struct finding_list slow = {1, .items = {{FINDING_MODEM_IN_ACL, .text = "slow"}}};
    struct host_finding logged;
    for (int i = 0; i < 2; i++) {
        host_health_request_inspection(&health);
        host_health_step(&health, &sample, nullptr, &effects);
        assert_int_equal(host_health_on_refreshed(&health, &fast), i == 0);
        host_health_on_inspected(&health, &slow, 1, w->now_ms);
        assert_int_equal(health.evidence.findings.count, 2);
        assert_int_equal(host_health_take_unlogged(&health, true, &logged), i == 0);
        assert_string_equal(logged.text, "fast");
    }
    world_close(w);
}

static void a_firewall_finding_is_logged_once_when_it_becomes_a_fault(void **state)
{
    (void)state;
    struct world *w = open_host();
    struct scenario s = {.has_finding = true, .finding = FINDING_FIREWALL_BLOCKS_NEW};
    struct host_finding logged;
    assert_int_equal(run(w, &s, SETTLE_PERIODS), COND_ROUTER_ADVICE);
    assert_false(host_health_take_unlogged(&health, true, &logged));
    s.passages = PASSAGE_BIT(PASSAGE_ARRIVED);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(run(w, &s, SETTLE_PERIODS), COND_ROUTER_BLOCKS);
        assert_int_equal(host_health_take_unlogged(&health, false, &logged), i == 0);
    }
    world_close(w);
}

static void an_unlisted_interface_fails_only_with_drops_of_its_own(void **state)
{
    (void)state;
    struct world *w = open_host();
    const struct scenario s = {.has_finding = true, .finding = FINDING_UNLISTED_LAN, .drops = DROP(INBOUND)};
    snprintf(sample.traffic.drops.inbound_interface, GUARD_INTERFACES_MAX, "wan0, eth22");
    assert_int_equal(run(w, &s, SETTLE_PERIODS), COND_UNLISTED);
    snprintf(sample.traffic.drops.inbound_interface, GUARD_INTERFACES_MAX, "wan0, eth2");
    assert_int_equal(run(w, &s, TRAFFIC_RAISE_PERIODS), COND_DROPS_UNLISTED);
    world_close(w);
}

static void stray_cleartext_on_an_unlisted_uplink_raises_no_alarm(void **state)
{
    (void)state;
    struct world *w = open_host();
    const struct scenario idle = {.has_finding = true, .finding = FINDING_UNLISTED_ROUTER};
    const struct scenario busy = {
        .has_finding = true, .finding = FINDING_UNLISTED_ROUTER, .drops = DROP(INBOUND)};
    snprintf(sample.traffic.drops.inbound_interface, GUARD_INTERFACES_MAX, "eth2");
    assert_int_equal(run(w, &idle, SETTLE_PERIODS), COND_ROUTER_ADVICE);
    assert_int_equal(run(w, &busy, 1), COND_ROUTER_ADVICE);
    assert_int_equal(run(w, &busy, TRAFFIC_RAISE_PERIODS), COND_DROPS_UNLISTED);
    assert_int_equal(run(w, &idle, TRAFFIC_CLEAR_PERIODS), COND_ROUTER_ADVICE);
    world_close(w);
}

int main(void)
{
    world_trace();
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_condition_is_raised_reported_and_cleared),
        cmocka_unit_test(a_member_without_a_key_fails_although_only_the_host_counts_its_drops),
        cmocka_unit_test(silence_is_left_to_the_key_servers_only_on_a_monitored_path),
        cmocka_unit_test(an_alarm_follows_the_loss_to_another_interface_or_peer),
        cmocka_unit_test(a_finding_does_not_explain_the_drops_of_a_firewall_reload),
        cmocka_unit_test(a_requested_inspection_follows_the_one_in_progress),
        cmocka_unit_test(a_refresh_outlasts_an_older_inspection_and_is_logged_once),
        cmocka_unit_test(a_firewall_finding_is_logged_once_when_it_becomes_a_fault),
        cmocka_unit_test(an_unlisted_interface_fails_only_with_drops_of_its_own),
        cmocka_unit_test(stray_cleartext_on_an_unlisted_uplink_raises_no_alarm),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
