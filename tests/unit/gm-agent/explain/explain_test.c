/* The failures that the guide for routers teaches people to find, made one by one at a member: explain names each. */
#include "gm-agent/explain/summary.h"
#include "gm-agent/health/host_conditions.h"
#include "gm-agent/health/suspicion.h"
#include "tests/unit/gm-agent/show/renderer.h"
#include "tests/unit/gm-agent/world.h"

static uint8_t push_buffer[ISAKMP_MESSAGE_MAX];
static struct traffic_sample earlier, later;
static struct datapath_counter *const before = earlier.counters, *const now = later.counters;
static const struct echo_probe *probe;
static struct local_networks networks;
static struct condition_list conditions;
static struct explain explain;
static bool symptoms_last;

static int begin(void **state)
{
    (void)state;
    earlier = (struct traffic_sample){0};
    later = (struct traffic_sample){.at_ms = EXPLAIN_WATCH_MS};
    networks.count = 0;
    probe = NULL;
    symptoms_last = true;
    return 0;
}

/* Also checks that "status" gives the state of the conditions in both of its forms. */
static void look(const struct world *w)
{
    static char answer[16384];
    const struct status_view status = {
        .agent = &w->agent, .counters = now, .backend = "user", .now_ms = w->now_ms, .probe = probe};
    struct condition_list symptoms = {0};
    struct host_evidence evidence = {.receives_esp = now[DP_DECAPS].count != 0};
    const struct explain_view view = {&status,
                                      &conditions,
                                      &symptoms,
                                      &networks,
                                      traffic_moved(&earlier, &later, DP_ENCAPS),
                                      .received = traffic_moved(&earlier, &later, DP_DECAPS)};
    conditions.count = 0;
    traffic_symptoms(&earlier, &later, agent_has_access(&w->agent, w->now_ms), &symptoms);
    if (symptoms_last)
        evidence.watch.standing = symptoms;
    host_conditions(
        &(struct host_sample){&w->agent, {.at_ms = w->now_ms}, .networks = networks, .probe = probe},
        &evidence, &conditions);
    agent_conditions(&w->agent, w->now_ms, &conditions);
    explain_member(&view, &explain);
    assert_true(!explain_fails(&explain) || condition_state(&conditions) >= AGENT_DEGRADED);
    for (int json = 0; json <= 1; json++) {
        enum agent_state state = AGENT_HEALTHY;
        (json ? summary_json : summary_text)(&view, answer, sizeof(answer));
        assert_true(summary_read_state(answer, &state));
        assert_int_equal(state, condition_state(&conditions));
    }
}

static void is(const struct world *w, enum agent_state state)
{
    look(w);
    if (condition_state(&conditions) != state)
        fail_msg("not %s: %s", agent_state_name(state),
                 conditions.count != 0 ? conditions.items[0].reason : "");
}

/* It ends at that step, whose answer has this word, and says what to do. */
static void fails_at(const struct world *w, const char *step, const char *word)
{
    char text[8192];
    look(w);
    explain_text(&explain, text, sizeof(text));
    const struct explain_step *last = &explain.steps[explain.count - 1];
    if (!explain_fails(&explain) || strcmp(last->name, step) != 0 || strstr(last->found, word) == NULL ||
        last->remedy[0] == '\0')
        fail_msg("wanted it to fail at %s with \"%s\":\n%s", step, word, text);
}

static void all_is_well(const struct world *w)
{
    char text[8192];
    look(w);
    explain_text(&explain, text, sizeof(text));
    if (explain_fails(&explain))
        fail_msg("nothing is wrong:\n%s", text);
}

static void warns_at(const struct world *w, enum explain_step_id id, const char *text)
{
    all_is_well(w);
    assert_int_equal(explain.steps[id].verdict, EXPLAIN_ODD);
    assert_non_null(strstr(explain.steps[id].found, text));
    assert_string_not_equal(explain.steps[id].remedy, "");
}

static void has_no_condition(const struct world *w)
{
    all_is_well(w);
    assert_int_equal(conditions.count, 0);
}

static void a_step_is_good_only_on_evidence(void **state)
{
    (void)state;
    const struct echo_probe untested = {.count = 1};
    struct world *w = world_open(1, 1);
    probe = &untested;
    for (int registered = 0; registered <= 1; registered++) {
        look(w);
        for (size_t id = registered ? STEP_REKEYED : STEP_REACHABLE; id < EXPLAIN_STEP_COUNT; id++)
            assert_int_equal(explain.steps[id].verdict, EXPLAIN_OPEN);
        world_start(w);
        world_run(w, 1000);
    }
    now[DP_DECAPS].count = 1;
    look(w);
    assert_int_equal(explain.steps[STEP_SPI].verdict, EXPLAIN_GOOD);
    assert_int_equal(explain.steps[STEP_ESP].verdict, EXPLAIN_OPEN);
    now[DP_ENCAPS].count = 1;
    look(w);
    assert_int_equal(explain.steps[STEP_ESP].verdict, EXPLAIN_GOOD);
    world_close(w);
}

static void only_the_worst_lasting_condition_fails_a_step(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    later.drops.packets[GUARD_DROP_NAT] = 1;
    symptoms_last = false;
    warns_at(w, STEP_GUARD, "source NAT");
    symptoms_last = true;
    w->config.datapath.deny[w->config.datapath.deny_count++] =
        world_selector("192.168.13.0/24", "192.168.0.0/16");
    fails_at(w, "Egress guard", "source NAT");
    assert_int_equal(explain.steps[STEP_POLICY].verdict, EXPLAIN_ODD);
    world_close(w);
}

static void a_dead_server_does_not_hide_a_wrong_key(void **state)
{
    (void)state;
    struct world *w = world_open(1, 2);
    w->ks[0].wrong_psk = w->ks[1].dead = true;
    world_start(w);
    world_run(w, 60000);
    for (int i = 0; i < 120; i++) {
        w->config.enrolled = i % 2 != 0;
        world_run(w, 1000);
        fails_at(w, "Phase 1", "10.1.11.2 failed: the pre-shared keys differ");
        assert_non_null(strstr(explain.steps[STEP_PHASE1].remedy, w->config.enrolled
                                                                      ? "ksctl enrol command G1 10.1.20.2"
                                                                      : "set psk or psk_file"));
    }
    w->ks[0].dead = true;
    world_run(w, 600000);
    fails_at(w, "Key server reachable", "no key server responds");
    world_close(w);
}

static void a_member_that_works_is_not_blamed(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    all_is_well(w);
    assert_int_equal(explain.count, 14);
    struct tek next = world_tek(w, 0x1002, 7200);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 1000);
    now[DP_ENCAPS].count = now[DP_DECAPS].count = 5;
    all_is_well(w);
    world_close(w);
}

static void a_wrong_secret(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    w->ks[0].wrong_psk = true;
    world_start(w);
    world_run(w, 20000);
    fails_at(w, "Phase 1", "pre-shared keys differ");
    is(w, AGENT_FAILED);
    w->ks[0].wrong_psk = false;
    world_run(w, 60000);
    all_is_well(w);
    is(w, AGENT_HEALTHY);
    world_close(w);
}

static void a_group_or_a_member_that_is_not_known_there(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    w->ks[0].refuses = true;
    world_start(w);
    world_run(w, 20000);
    fails_at(w, "Registered", "does not exist, or this member is not authorized");
    world_close(w);
}

static void a_revoked_member_that_still_holds_keys(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    w->ks[0].refuses = true;
    w->seq++; /* The group was rekeyed without this member. */
    world_run(w, 10000);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    world_run(w, 40000);
    fails_at(w, "Registered", "not authorized");
    assert_int_equal(w->ks[0].report.problem, REPORT_PROBLEM_KEYS); /* long before the next regular report */
    char text[8192];
    status_text(
        &(struct status_view){.agent = &w->agent, .counters = now, .backend = "user", .now_ms = w->now_ms},
        renderer("show crypto gdoi gm"), text, sizeof(text));
    assert_non_null(strstr(text, "Registration status   : Not registered"));
    world_close(w);
}

static void one_silent_server_is_told_from_all(void **state)
{
    (void)state;
    struct world *w = world_open(1, 3);
    world_start(w);
    world_run(w, 10000);
    w->ks[0].dead = w->ks[1].dead = w->ks[2].dead = true;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    world_run(w, GM_REPORT_WAIT_MS * 3 / 2);
    look(w);
    assert_non_null(strstr(explain.steps[1].found, "key server 10.1.11.2 does not respond"));
    world_run(w, 120000);
    look(w);
    assert_non_null(strstr(explain.steps[1].found, "no key server responds"));
    world_close(w);
}

static void no_key_server_can_be_reached(void **state)
{
    (void)state;
    struct world *w = world_open(1, 2);
    w->ks[0].dead = w->ks[1].dead = true;
    world_start(w);
    world_run(w, 30000);
    fails_at(w, "Key server reachable", "10.1.11.2, 10.1.12.2");
    world_close(w);
}

static void rekeys_that_are_blocked(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct tek missed = world_tek(w, 0x1002, 7200);
    uint8_t late_buffer[ISAKMP_MESSAGE_MAX];
    struct bytes late = world_rekey(w, &missed, late_buffer); /* the push does not arrive */
    w->policy.teks[w->policy.tek_count++] = missed;
    world_run(w, 10000);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT}); /* as explain does */
    world_run(w, EXPLAIN_WATCH_MS);
    warns_at(w, STEP_REKEYED, "rekey 1 did not arrive");
    world_run(w, 30000);
    assert_int_equal(w->ks[0].registered, 2); /* it has the keys, and looked healthy once */
    warns_at(w, STEP_REKEYED, "do not reach this member");
    world_push(w, late);
    world_run(w, 100);
    has_no_condition(w); /* the first copy was lost, no more */
    w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1004, 7200);
    w->seq++;
    world_run(w, 10000);
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
    world_run(w, EXPLAIN_WATCH_MS);
    warns_at(w, STEP_REKEYED, "rekey 2 did not arrive");
    struct tek next = world_tek(w, 0x1003, 7200);
    world_push(w, world_rekey(w, &next, push_buffer));
    world_run(w, 1000);
    has_no_condition(w);
    world_close(w);
}

static void acknowledgements_that_are_blocked(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct tek next = world_tek(w, 0x1002, 7200);
    struct bytes push = world_rekey(w, &next, push_buffer);
    for (int i = 0; i < 3; i++) { /* the key server goes on repeating it */
        world_push(w, push);
        world_run(w, 10000);
    }
    warns_at(w, STEP_ACKNOWLEDGED, "keeps retransmitting rekey 1 (2 times)");
    w->agent.keys.transport = REKEY_TRANSPORT_MULTICAST; /* repeated always */
    has_no_condition(w);
    world_close(w);
}

static void only_repeated_loss_is_a_lasting_fault(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct tek next = world_tek(w, 0x1002, 7200);
    struct bytes push = world_rekey(w, &next, push_buffer);
    for (int i = 0; i < 5; i++) { /* The first three copies arrive within one satellite round trip. */
        world_push(w, push);
        world_run(w, i < 2 ? 250 : 10000);
        look(w);
        assert_int_equal(condition_find(&conditions, COND_ACKS_LOST) != NULL, i == 4);
    }
    for (uint32_t missed = 1; missed <= 2; missed++) {
        world_run(w, AGENT_LOSS_SHOWN_MS);
        all_is_well(w);
        w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1002 + missed, 7200);
        w->seq++;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
        world_run(w, 10000);
        look(w);
        assert_non_null(strstr(explain.steps[STEP_REKEYED].found, "did not arrive"));
        world_run(w, 2 * AGENT_SETTLE_MS);
        is(w, missed == 1 ? AGENT_HEALTHY : AGENT_DEGRADED);
        assert_int_equal(w->ks[0].report.problem, missed == 1 ? REPORT_PROBLEM_NONE : REPORT_PROBLEM_TRAFFIC);
    }
    world_run(w, AGENT_LOSS_SHOWN_MS);
    fails_at(w, "Rekeyed", "rekey 3 did not arrive");
    world_close(w);
}

static void skipped_sequence_numbers_are_not_lost_rekeys(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    for (unsigned outages = 1; outages <= 2; outages++) {
        w->seq += outages == 1 ? 1U << 20 : LINEAGE_SEQ_SKIP_MIN;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
        world_run(w, 30000);
        assert_int_equal(w->ks[0].registered, 1 + outages);
        has_no_condition(w);
    }
    world_close(w);
}

static void rekeys_that_were_missed_during_outages_are_no_lasting_fault(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    for (uint32_t outages = 1; outages <= 2; outages++) {
        w->ks[0].dead = true;
        world_run(w, 600000);
        w->policy.teks[w->policy.tek_count++] = world_tek(w, 0x1001 + outages, 7200);
        w->seq++;
        w->ks[0].dead = false;
        world_run(w, 600000);
        assert_int_equal(w->ks[0].registered, 1 + outages);
        has_no_condition(w);
    }
    world_close(w);
}

static void fragments_that_are_dropped(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    w->lose_longer = 280; /* message 2 of PULL is longer, all before it are shorter */
    world_start(w);
    world_run(w, 30000);
    fails_at(w, "Registered", "fragments are probably dropped in transit");
    assert_null(strstr(w->agent.stats.failure, "group known"));
    world_close(w);
}

static err_t refuses(const struct group_policy *policy, const char **why)
{
    (void)policy;
    *why = "no such cipher in this kernel";
    return E_UNSUPPORTED;
}

static void a_policy_that_this_machine_cannot_do(void **state)
{
    (void)state;
    struct world *w = world_open(1, 1);
    w->agent.keys.check = refuses;
    world_start(w);
    world_run(w, 20000);
    fails_at(w, "Policy taken", "no such cipher in this kernel");
    world_close(w);
    w = world_registered(2);
    w->apply_err = E_UNSUPPORTED;
    world_event(w, &(struct agent_event){.kind = AGENT_EVENT_SERVERS});
    fails_at(w, "Data path installed", "cannot install keys and rules: test");
    world_close(w);
}

static void a_key_that_ended_at_one_member(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    w->ks[0].dead = true;
    world_run(w, 3700 * 1000);
    fails_at(w, "Key server reachable", "no key server responds");
    w->agent.stats.stuck = STUCK_NOWHERE; /* nobody has asked since: the keys are what is missing */
    fails_at(w, "Rekeyed", "all keys have expired");
    world_close(w);
}

static void a_rekey_that_somebody_replays(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    uint8_t old[ISAKMP_MESSAGE_MAX];
    struct tek one = world_tek(w, 0x1002, 7200), two = world_tek(w, 0x1003, 7200);
    struct bytes first = world_rekey(w, &one, old);
    world_push(w, first);
    world_run(w, 1000);
    world_push(w, world_rekey(w, &two, push_buffer));
    world_run(w, 1000);
    world_push(w, first);
    world_run(w, 1000);
    all_is_well(w); /* it does no harm, and is named */
    assert_int_equal(explain.steps[6].verdict, EXPLAIN_ODD);
    assert_non_null(strstr(explain.steps[6].found, "rejected an old rekey from 10.1.11.2"));
    world_close(w);
}

static void a_black_hole(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct echo_probe holes = {.count = 1,
                               .targets = {{.addr = addr_v4(192, 168, 14, 10),
                                            .verdict = ECHO_BLACK_HOLE,
                                            .known_mtu = 1422,
                                            .measured_mtu = 1300}}};
    probe = &holes;
    fails_at(w, "MTU", "192.168.14.10: 1300-byte packets pass, 1422-byte packets");
    world_close(w);
}

static void path_probes_test_the_mtu_without_any_setting(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct gm_neighbour *neighbour = &w->agent.paths.neighbours[0];
    const struct explain_step *mtu = &explain.steps[STEP_MTU];
    for (size_t count = 0; count <= 1; count++) {
        w->agent.paths.count = count;
        neighbour->seen =
            (struct path_observation){{addr_v4(192, 168, 14, 0), 24}, .reception = RECEPTION_GOOD};
        all_is_well(w);
        assert_int_equal(mtu->verdict, EXPLAIN_OPEN);
        assert_null(strstr(mtu->found, "datapath.probe"));
    }
    assert_non_null(strstr(explain.steps[STEP_ESP].found, "path probes arrive from 1 of 1 neighbours"));
    neighbour->had_full_size = true;
    all_is_well(w);
    assert_int_equal(mtu->verdict, EXPLAIN_GOOD);
    neighbour->seen.reception = RECEPTION_SHORT_ONLY;
    neighbour->seen.longest = 1200;
    warns_at(w, STEP_MTU, "192.168.14.0/24 arrive, but none longer than 1200 bytes");
    world_close(w);
}

static void probes_that_no_host_answers(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    struct echo_probe silent = {.count = 2, .targets = {{.verdict = ECHO_SILENT, .since_ms = w->now_ms}}};
    probe = &silent;
    silent.targets[0].addr = addr_v4(192, 168, 14, 10);
    silent.targets[1].verdict = ECHO_CLEAR;
    is(w, AGENT_UNKNOWN);
    warns_at(w, STEP_ESP, "do not answer: 192.168.14.10");
    silent.targets[1] = silent.targets[0];
    silent.targets[1].addr = addr_v4(192, 168, 15, 10);
    is(w, AGENT_FAILED);
    now[DP_DECAPS].count = 1;
    is(w, AGENT_UNKNOWN);
    warns_at(w, STEP_ESP, "do not answer: 192.168.14.10, 192.168.15.10");
    world_close(w);
}

static void an_unknown_spi(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    now[DP_INVALID_SPI] = (struct datapath_counter){.count = 3, .last_src = addr_v4(10, 1, 14, 2)};
    warns_at(w, STEP_SPI, "10.1.14.2 is sending with an unknown SPI");
    world_close(w);
    w = world_open(1, 1); /* it was just started: others send, and no rekey was missed */
    look(w);
    assert_int_equal(explain.steps[STEP_SPI].verdict, EXPLAIN_OPEN);
    world_close(w);
}

static void esp_that_is_dropped(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    before[DP_ENCAPS].count = before[DP_DECAPS].count = 1000;
    now[DP_ENCAPS] = (struct datapath_counter){.count = 1030, .last_dst = addr_v4(192, 168, 14, 10)};
    now[DP_DECAPS].count = 1000;
    warns_at(w, STEP_ESP, "30 ESP packets sent");
    world_close(w);
}

static void each_drop_of_the_guard_is_named_with_its_interface(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    for (enum guard_drop reason = 0; reason < GUARD_DROP_COUNT; reason++) {
        char text[8192];
        later.drops = (struct guard_drops){.interface = "lte0", .inbound_interface = "lte0"};
        earlier.drops.packets[reason] = 5;
        later.drops.packets[reason] = 12;
        if (reason == GUARD_DROP_QUOTED || reason == GUARD_DROP_INBOUND)
            is(w, AGENT_HEALTHY);
        else
            is(w,
               reason == GUARD_DROP_SOURCE || reason == GUARD_DROP_REGISTER ? AGENT_DEGRADED : AGENT_FAILED);
        explain_text(&explain, text, sizeof(text));
        assert_non_null(strstr(text, "on lte0 (7 packets dropped in 3 s)"));
        assert_int_equal(explain_fails(&explain),
                         reason != GUARD_DROP_QUOTED && reason != GUARD_DROP_INBOUND);
    }
    world_close(w);
}

/* Tries every combination of counters. */
static void packets_from_outside_and_one_way_traffic_are_no_fault_by_themselves(void **state)
{
    (void)state;
    static const enum datapath_counter_id ids[] = {DP_ENCAPS,       DP_DECAPS,      DP_NOT_IPSEC,
                                                   DP_VERIFY_ERROR, DP_INVALID_SPI, DP_TIME_REPLAY};
    const struct addr peer = addr_v4(192, 168, 14, 10), stranger = addr_v4(203, 0, 113, 9);
    struct world *w = world_registered(1);
    for (unsigned set = 0; set < 2U << ARRAY_LEN(ids); set++) {
        const bool from_peer = set >> ARRAY_LEN(ids) != 0;
        for (size_t i = 0; i < ARRAY_LEN(ids); i++)
            now[ids[i]] = (struct datapath_counter){set >> i & 1, .last_src = from_peer ? peer : stranger,
                                                    .last_dst = peer};
        const bool only_bad_replies = from_peer && (set & 3) == 1 && (set & 0x3c) != 0;
        is(w, only_bad_replies ? AGENT_FAILED : (set & 3) == 1 ? AGENT_UNKNOWN : AGENT_HEALTHY);
    }
    world_close(w);
}

static void only_a_lasting_symptom_becomes_a_condition(void **state)
{
    (void)state;
    static const char seen[] = "xx.xx.xxx..x...", standing[] = "........xxxxxx.";
    struct traffic_watch watch = {0};
    for (size_t i = 0; seen[i] != '\0'; i++) {
        conditions.count = 0;
        if (seen[i] == 'x')
            condition_add(&conditions, COND_DROPS_NAT, "period %zu", i);
        traffic_watch_update(&watch, &conditions, false);
        assert_int_equal(watch.standing.count, standing[i] == 'x');
        if (standing[i] == 'x')
            assert_string_equal(watch.standing.items[0].reason, "period 8");
    }
}

/* In each period, ESP is sent (s), received (r) or neither. A report interval has four periods. */
static void no_replies_outlasts_the_senders(void **state)
{
    (void)state;
    static const char traffic[] = "ss..sss..........sss....r..sssrs...",
                      standing[] = "......xxxxxxxxx....xxxxxx....xxxxx.";
    struct traffic_watch watch = {0};
    for (size_t i = 0; traffic[i] != '\0'; i++) {
        earlier = later;
        later.at_ms += 1000;
        now[DP_ENCAPS].count += traffic[i] == 's';
        now[DP_DECAPS].count += traffic[i] == 'r';
        conditions.count = 0;
        traffic_symptoms(&earlier, &later, true, &conditions);
        traffic_watch_update(&watch, &conditions, false);
        traffic_watch_hold(&watch, &conditions, &earlier, &later, 4000);
        if (watch.standing.count != (standing[i] == 'x'))
            fail_msg("period %zu", i);
    }
}

/* Sends one packet every gap periods. Returns the period from which the alarm stands without a break, or 0. */
static unsigned first_alarm(unsigned gap, enum datapath_counter_id fate, bool answered)
{
    enum { PERIOD_MS = 15000, REPORT_MS = 240000, PERIODS = 1000, IDLE_PERIODS = 36 };
    struct traffic_watch watch = {0};
    unsigned first = 0;
    for (unsigned i = 0; i < PERIODS + IDLE_PERIODS; i++) {
        earlier = later;
        later.at_ms += PERIOD_MS;
        now[fate].count += i < PERIODS && i % gap == 0;
        now[DP_DECAPS].count += answered && i % gap == 1 % gap;
        conditions.count = 0;
        traffic_symptoms(&earlier, &later, true, &conditions);
        traffic_watch_update(&watch, &conditions, false);
        traffic_watch_hold(&watch, &conditions, &earlier, &later, REPORT_MS);
        if (first == 0 && watch.standing.count != 0)
            first = i;
        assert_true(first == 0 || i >= PERIODS || watch.standing.count != 0);
    }
    assert_int_equal(watch.standing.count, 0);
    return first;
}

static void sparse_traffic_raises_an_alarm_but_stray_packets_do_not(void **state)
{
    (void)state;
    for (unsigned gap = 1; gap <= 240; gap++) {
        const unsigned expected = gap == 1 ? 2 : gap <= 24 ? 4 * gap : 0;
        assert_int_equal(first_alarm(gap, DP_ENCAPS, false), expected);
        assert_int_equal(first_alarm(gap, DP_ENCAPS, true), 0);
        assert_int_equal(first_alarm(gap, DP_NO_KEY, true), expected);
    }
}

/* Each column is one check: the configuration, the bits of evidence, and whether the fault is reported.
 * Configuration 4 is read directly after the traffic has passed. */
static void evidence_lasts_as_long_as_the_configuration(void **state)
{
    (void)state;
    static const char basis[] = "0111111444222233330011", seen[] = "3301120000300000303000",
                      fault[] = "..xxx.......xxxx.....x";
    struct suspicion suspicion = {0};
    for (size_t i = 0; basis[i] != '\0'; i++) {
        const struct suspicion_facts facts = {
            (uint64_t)(basis[i] - '0'), 3, (unsigned)(seen[i] - '0'), i, 1, 2, .rereading = i == 6};
        if (suspicion_update(&suspicion, &facts) != (fault[i] == 'x'))
            fail_msg("check %zu", i);
    }
}

/* As after a restore from a backup that lacks the member's key. The other server is down. */
static void a_server_that_no_longer_accepts_the_member_is_not_called_silent(void **state)
{
    (void)state;
    for (size_t dead = 0; dead < 2; dead++) {
        struct world *w = world_open(1, 2);
        world_start(w);
        world_run(w, 10000);
        for (size_t i = 0; i < 2; i++) {
            isakmp_sa_close(&w->ks[i].sa);
            w->ks[i].wrong_psk = true;
        }
        w->ks[dead].dead = true;
        world_event(w, &(struct agent_event){.kind = AGENT_EVENT_REPORT});
        world_run(w, 120000);
        fails_at(w, "Phase 1", "responds, but authentication fails");
        assert_null(condition_find(&conditions, COND_NO_CONTACT));
        w->ks[1 - dead].wrong_psk = false;
        world_run(w, 600000);
        is(w, AGENT_HEALTHY);
        world_close(w);
    }
}

static void an_unprotected_network_is_named_and_fails_only_if_all_are(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    networks.list[networks.count++] =
        (struct local_network){{addr_v4(10, 20, 13, 0), 24}, .protection = PROTECTS_NO_HOST};
    fails_at(w, "Policy taken", "cleartext: 10.20.13.0/24");
    is(w, AGENT_FAILED);
    networks.list[networks.count++] =
        (struct local_network){{addr_v4(192, 168, 13, 0), 24}, .protection = PROTECTS_ALL_HOSTS};
    is(w, AGENT_HEALTHY);
    assert_non_null(
        strstr(explain.steps[STEP_POLICY].found, "encrypted: 192.168.13.0/24; not encrypted: 10.20."));
    assert_non_null(strstr(explain.steps[STEP_ESP].found, "10.20.13.0/24 leaves in cleartext"));
    w->config.datapath.direction = DATAPATH_RECEIVE_ONLY;
    is(w, AGENT_DEGRADED);
    w->agent.keys.group_mode = GROUP_MODE_RECEIVE_ONLY;
    is(w, AGENT_INACTIVE);
    world_close(w);
}

static void a_wrong_deny_entry(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    w->config.datapath.deny[w->config.datapath.deny_count++] =
        world_selector("192.168.13.0/24", "192.168.0.0/16");
    fails_at(w, "Policy taken", "local deny entry");
    w->config.datapath.deny_count = 0; /* and at the other end */
    now[DP_NOT_IPSEC] = (struct datapath_counter){
        .count = 2, .last_src = addr_v4(192, 168, 14, 10), .last_dst = addr_v4(192, 168, 13, 10)};
    warns_at(w, STEP_ESP, "192.168.14.10 to 192.168.13.10 arrive in cleartext");
    world_close(w);
}

static void packets_out_of_time(void **state)
{
    (void)state;
    struct world *w = world_registered(1);
    now[DP_TIME_REPLAY] = (struct datapath_counter){.count = 9, .last_src = addr_v4(10, 1, 14, 2)};
    warns_at(w, STEP_CLOCK, "outside the anti-replay window");
    world_close(w);
}

static void json_has_the_same_steps(void **state)
{
    (void)state;
    char json[16384];
    struct world *w = world_registered(1);
    now[DP_NO_KEY].count = 1;
    look(w);
    assert_true(explain_json(&explain, json, sizeof(json)) > 100);
    assert_non_null(strstr(json, "\"fails\": true"));
    assert_non_null(strstr(json, "\"step\": \"SPI known\""));
    world_close(w);
}

int main(void)
{
    world_trace();
#define CASE(test) cmocka_unit_test_setup(test, begin)
    const struct CMUnitTest tests[] = {
        CASE(a_member_that_works_is_not_blamed),
        CASE(a_step_is_good_only_on_evidence),
        CASE(only_the_worst_lasting_condition_fails_a_step),
        CASE(a_dead_server_does_not_hide_a_wrong_key),
        CASE(a_wrong_secret),
        CASE(a_group_or_a_member_that_is_not_known_there),
        CASE(a_revoked_member_that_still_holds_keys),
        CASE(one_silent_server_is_told_from_all),
        CASE(no_key_server_can_be_reached),
        CASE(rekeys_that_are_blocked),
        CASE(acknowledgements_that_are_blocked),
        CASE(skipped_sequence_numbers_are_not_lost_rekeys),
        CASE(rekeys_that_were_missed_during_outages_are_no_lasting_fault),
        CASE(fragments_that_are_dropped),
        CASE(only_repeated_loss_is_a_lasting_fault),
        CASE(a_policy_that_this_machine_cannot_do),
        CASE(a_key_that_ended_at_one_member),
        CASE(a_rekey_that_somebody_replays),
        CASE(a_black_hole),
        CASE(path_probes_test_the_mtu_without_any_setting),
        CASE(probes_that_no_host_answers),
        CASE(an_unknown_spi),
        CASE(esp_that_is_dropped),
        CASE(each_drop_of_the_guard_is_named_with_its_interface),
        CASE(packets_from_outside_and_one_way_traffic_are_no_fault_by_themselves),
        CASE(only_a_lasting_symptom_becomes_a_condition),
        CASE(no_replies_outlasts_the_senders),
        CASE(evidence_lasts_as_long_as_the_configuration),
        CASE(sparse_traffic_raises_an_alarm_but_stray_packets_do_not),
        CASE(a_server_that_no_longer_accepts_the_member_is_not_called_silent),
        CASE(an_unprotected_network_is_named_and_fails_only_if_all_are),
        CASE(a_wrong_deny_entry),
        CASE(packets_out_of_time),
        CASE(json_has_the_same_steps),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
