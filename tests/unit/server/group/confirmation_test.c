/* confirmation_test.c - real agents and a real key server replace a group's keys. At every step of the clock,
 * each reachable agent must accept the TEK that each other one sends with. */
#include "cluster/keys/replacement.h"
#include "cluster/keys/schedule.h"
#include "proto/group/rekey_bundle.h"
#include "proto/ike/informational.h"
#include "tests/unit/server/group/network.h"

enum { UNKNOWN_SPI = 0x7777, OFFLINE_MS = 15000 };

/* With most members silent, only the timers end an eviction. */
static void take_most_offline(struct network *n)
{
    n->sites[2].offline = n->sites[3].offline = true;
}

static void confirmations_end_a_reset_within_seconds(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    remove_site(n, 0);
    await_step(n, EVICTION_DISTRIBUTING);
    await_step(n, EVICTION_SWITCHING);
    await_step(n, EVICTION_DELETING);
    await_step(n, EVICTION_NONE);
    assert_false(shares_a_key(n, &n->sites[0]));
    assert_int_equal(progress(n).deadline_ms, 0);
    uint64_t reports = rig_metric(n->rig, METRIC_MEMBER_REPORTS);
    run(n, 30000);
    assert_in_range(rig_metric(n->rig, METRIC_MEMBER_REPORTS), reports, reports + AGENTS);
    assert_int_equal(n->sites[1].agent.stats.registrations, 2);
    network_close(n);
}

static void a_second_removal_follows_the_first_at_once(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    remove_site(n, 0);
    await_step(n, EVICTION_SWITCHING);
    remove_site(n, 1);
    assert_in_range(await_cut_off(n, 0), 1, FAST_MS / 2);
    assert_in_range(await_cut_off(n, 1), 1, FAST_MS);
    network_close(n);
}

static void a_removal_while_a_reset_is_being_signed_needs_no_second_reset(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    events_mark();
    n->rig->hold_jobs = true;
    remove_site(n, 0);
    run(n, TICK_MS);
    assert_int_equal(n->rig->job_count, 1);
    remove_site(n, 1);
    n->rig->hold_jobs = false;
    run(n, DEADLINE_MS);
    assert_false(shares_a_key(n, &n->sites[1]));
    assert_int_equal(events_since(KS_GROUP_RESET), 1);
    network_close(n);
}

static void resets_in_a_row_do_not_wait_for_a_notice_slot(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    for (int i = 0; i <= KEK_NOTICE_MAX; i++) {
        struct command command = {
            .type = CMD_KEYS_ASKED,
            .time_ms = rig_wall(n->rig),
            .u.keys_asked = {.group_id = rig_g1(n->rig)->record.id, .kind = REQUEST_RESET}};
        rig_apply(n->rig, &command, NULL, NULL);
        await_step(n, EVICTION_DELETING);
    }
    network_close(n);
}

static void a_restarted_server_continues_from_the_committed_step(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    remove_site(n, 0);
    await_step(n, EVICTION_SWITCHING);
    rig_kill_core(n->rig);
    rig_open_core(n->rig);
    core_ready(n->rig->core, true);
    assert_in_range(await_cut_off(n, 0), 1, 3 * FAST_MS); /* The agents need new IKE SAs. */
    network_close(n);
}

/* Each new primary starts over with the rekey that the reset is waiting for. */
static void changes_of_primary_do_not_extend_the_deadline(void **state)
{
    (void)state;
    enum { CHANGES = 3, TERM_MS = 17000 };
    struct network *n = network_open(CLUSTER_LEVEL);
    take_most_offline(n);
    assert_ok(rig_rekey(n->rig));
    run(n, 1000);
    assert_true(rig_g1(n->rig)->pushing);
    remove_site(n, 0);
    for (int i = 0; i < CHANGES; i++) {
        run(n, TERM_MS);
        rig_kill_core(n->rig);
        rig_open_core(n->rig);
        core_ready(n->rig->core, true);
    }
    assert_in_range(await_cut_off(n, 0), 1, DEADLINE_MS - CHANGES * TERM_MS);
    network_close(n);
}

static void an_offline_member_delays_only_the_first_reset(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    uint64_t next_ms;
    n->sites[3].offline = true;
    remove_site(n, 0);
    run(n, FAST_MS);
    struct eviction_progress p = progress(n);
    assert_true(p.step == EVICTION_DISTRIBUTING && p.members == 3 && p.confirmed == 2);
    remove_site(n, 1);
    assert_int_equal(schedule_rekeys(&n->rig->state, rig_wall(n->rig), &(struct rekey_due){0}, 1, &next_ms),
                     0);
    assert_true(next_ms > rig_wall(n->rig) + FAST_MS);
    assert_in_range(await_cut_off(n, 1), 1, OFFLINE_MS - FAST_MS);
    assert_false(shares_a_key(n, &n->sites[0]));
    network_close(n);
}

static void an_eviction_skips_an_offline_member_when_it_is_expected_to(UNUSED void **state)
{
    for (int clears = 0; clears < 2; clears++) {
        struct network *n = network_open(CLUSTER_LEVEL);
        const struct command clear = {.type = CMD_KEYS_ASKED,
                                      .time_ms = rig_wall(n->rig),
                                      .u.keys_asked = {rig_g1(n->rig)->record.id, .kind = REQUEST_RESET}};
        events_mark();
        n->sites[3].offline = true;
        if (clears)
            rig_apply(n->rig, &clear, NULL, NULL);
        else
            remove_site(n, 0);
        const struct eviction_progress p = progress(n);
        const uint64_t expected_ms = replacement_expected_ms(rig_g1(n->rig), &p, false, rig_wall(n->rig));
        assert_in_range(expected_ms - rig_wall(n->rig), FAST_MS, OFFLINE_MS);
        assert_in_range(await_cut_off(n, 3), FAST_MS, OFFLINE_MS);
        assert_true(rig_wall(n->rig) <= expected_ms);
        assert_int_equal(events_since(KS_MEMBERS_SKIPPED), 1);
        network_close(n);
    }
}

static void a_member_that_has_long_been_silent_is_skipped_at_once(UNUSED void **state)
{
    struct network *n = network_open(CLUSTER_LEVEL);
    n->sites[3].offline = true;
    run(n, UINT64_C(1000) * 4 * REPORT_INTERVAL_S);
    remove_site(n, 0);
    assert_in_range(await_cut_off(n, 0), 1, FAST_MS);
    network_close(n);
}

static void silence_during_an_outage_of_the_servers_is_not_counted(UNUSED void **state)
{
    struct network *n = network_open(CLUSTER_LEVEL);
    n->sites[3].offline = true;
    run(n, UINT64_C(1000) * 4 * REPORT_INTERVAL_S);
    core_ready(n->rig->core, false);
    run(n, 1000);
    core_ready(n->rig->core, true);
    run(n, 1000);
    remove_site(n, 0);
    assert_in_range(await_cut_off(n, 0), FAST_MS, OFFLINE_MS);
    network_close(n);
}

static void other_replacements_and_older_clusters_wait_for_an_offline_member(UNUSED void **state)
{
    for (int is_older = 0; is_older < 2; is_older++) {
        struct network *n = network_open(URGENT_EVICTION_LEVEL - is_older);
        const struct command reset = {
            .type = CMD_KEYS_ASKED,
            .time_ms = rig_wall(n->rig),
            .u.keys_asked = {rig_g1(n->rig)->record.id, REQUEST_RESET, .repairs_time = !is_older}};
        n->sites[3].offline = true;
        rig_apply(n->rig, &reset, NULL, NULL);
        assert_in_range(await_cut_off(n, 3), 1000 * KEYS_RESET_S, DEADLINE_MS);
        network_close(n);
    }
}

static void the_timers_keep_the_deadline(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    take_most_offline(n);
    remove_site(n, 0);
    uint64_t deadline_ms = progress(n).deadline_ms;
    assert_in_range(await_cut_off(n, 0), 1000 * KEYS_RESET_S, DEADLINE_MS);
    assert_true(rig_wall(n->rig) <= deadline_ms + 1000);
    network_close(n);
}

/* Without a GAP payload, agents must neither switch during the retransmissions nor keep a deleted TEK for longer. */
static void a_dialect_changes_neither_traffic_nor_the_deadline(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    struct rig *rig = n->rig;
    memset(&rig->groups[0].dialect, true, sizeof(rig->groups[0].dialect));
    rig->groups[0].profile = GROUP_PROFILE_ROUTERS;
    n->sites[1].offline = true;
    rig_reload(rig);
    run(n, 19000); /* Only the last copy reaches that site. */
    assert_true(rig_g1(rig)->pushing);
    n->sites[1].offline = false;
    run(n, 40000);
    assert_int_equal(n->sites[1].agent.keys.teks.count, 2);
    assert_int_equal(n->sites[1].agent.stats.refused, 0);
    assert_ok(rig_rekey(rig));
    run(n, 1000);
    const struct timeline t = timeline_at(rig_g1(rig), rig_wall(rig));
    run(n, t.teks[t.count - 1].adopted_ms - rig_wall(rig));
    for (size_t i = 0; i < AGENTS; i++)
        assert_int_equal(n->sites[i].agent.keys.teks.out_spi, t.newest->spi);
    run(n, 30000);
    take_most_offline(n);
    remove_site(n, 0);
    uint64_t deadline_ms = progress(n).deadline_ms;
    assert_in_range(await_cut_off(n, 0), 1000 * KEYS_RESET_S, DEADLINE_MS);
    assert_true(rig_wall(rig) <= deadline_ms + 1000);
    network_close(n);
}

static void a_member_that_missed_the_deletion_catches_up(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    remove_site(n, 0);
    await_step(n, EVICTION_SWITCHING);
    while (accepts(&n->sites[0], n->sites[1].agent.keys.teks.out_spi) &&
           progress(n).step == EVICTION_SWITCHING)
        run(n, TICK_MS);
    n->sites[1].offline = true;
    run(n, 35000);
    n->sites[1].offline = false;
    assert_true(shares_a_key(n, &n->sites[0]));
    step(n->rig, &n->sites[1], (struct agent_event){.kind = AGENT_EVENT_NETWORK});
    assert_in_range(await_cut_off(n, 0), 1, 3 * FAST_MS);
    network_close(n);
}

/* The IKE SA of a member that has yet to register again stands for a removed router with the same name. */
static void a_confirmation_needs_the_new_key(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    struct test_site *old = &n->sites[3];
    old->offline = true;
    remove_site(n, 0);
    run(n, FAST_MS);
    const struct tek *new_tek = &tek_table_longest(&n->sites[1].agent.keys.teks, n->rig->mono_ms)->tek;
    struct tek guessed = old->agent.keys.teks.entries[0].tek;
    guessed.spi = new_tek->spi;
    const struct tek *const proofs[] = {&old->agent.keys.teks.entries[0].tek, &guessed, new_tek};
    for (uint32_t i = 0; i < ARRAY_LEN(proofs); i++) {
        uint8_t data[REPORT_LEN_MAX], datagram[2 * REPORT_LEN_MAX];
        struct writer body = writer_over(data, sizeof(data)), w = writer_over(datagram, sizeof(datagram));
        struct member_report report = {.group = old->config.group,
                                       .terms_digest = 1,
                                       .interval_s = REPORT_INTERVAL_S,
                                       .keys = {.out = guessed.spi, .in = {guessed.spi}, .in_count = 1}};
        assert_ok(key_status_prove(&report.keys, proofs[i]));
        member_report_encode(&body, &report);
        assert_ok(informational_notify(&old->agent.ike.gdoi_sa, 1 + i, NOTIFY_MEMBER_REPORT,
                                       writer_bytes(&body), &w));
        rig_in(n->rig, &old->config.local, writer_bytes(&w));
        run(n, 2 * (uint64_t)TICK_MS);
        assert_int_equal(progress(n).step, proofs[i] == new_tek ? EVICTION_SWITCHING : EVICTION_DISTRIBUTING);
    }
    network_close(n);
}

/* All agents hold and send with a TEK of a history that the server has lost. */
static void give_unknown_tek(struct network *n)
{
    static struct group_policy policy = {.tek_count = 1, .has_delays = true};
    policy.teks[0] = tek_table_out(&n->sites[0].agent.keys.teks)->tek;
    policy.teks[0].spi = UNKNOWN_SPI;
    for (struct test_site *site = n->sites; site < n->sites + AGENTS; site++) {
        tek_table_rekey(&site->agent.keys.teks, &policy, n->rig->mono_ms);
        tek_table_activate(&site->agent.keys.teks, UNKNOWN_SPI, n->rig->mono_ms);
        assert_int_equal(site->agent.keys.teks.out_spi, UNKNOWN_SPI);
    }
}

static void report(struct network *n, size_t i)
{
    uint64_t reports = rig_metric(n->rig, METRIC_MEMBER_REPORTS);
    step(n->rig, &n->sites[i], (struct agent_event){.kind = AGENT_EVENT_REPORT});
    run(n, GM_REPORT_GAP_MS + FAST_MS);
    assert_true(rig_metric(n->rig, METRIC_MEMBER_REPORTS) > reports);
}

static void reboot(struct network *n)
{
    struct command command = {
        .type = CMD_ROLLBACK_SUSPECTED, .time_ms = rig_wall(n->rig), .u.rollback_suspected.unknown_s = 60};
    rig_apply(n->rig, &command, NULL, NULL);
}

static void a_reset_ends_only_when_unknown_teks_are_rejected(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    give_unknown_tek(n);
    remove_site(n, 0);
    await_step(n, EVICTION_DELETING);
    await_step(n, EVICTION_NONE);
    assert_false(shares_a_key(n, &n->sites[0]));
    network_close(n);
}

static void the_timers_also_end_unknown_teks(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    give_unknown_tek(n);
    take_most_offline(n);
    remove_site(n, 0);
    assert_in_range(await_cut_off(n, 0), 1000 * KEYS_RESET_S, DEADLINE_MS);
    run(n, FAST_MS);
    n->sites[3].offline = false;
    step(n->rig, &n->sites[3], (struct agent_event){.kind = AGENT_EVENT_NETWORK});
    for (int i = 0; i < DEADLINE_MS / 2 / TICK_MS; i++)
        tick(n);
    assert_false(shares_a_key(n, &n->sites[0]));
    network_close(n);
}

static void a_reset_before_the_rollback_ends_no_unknown_tek(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    remove_site(n, 0);
    run(n, DEADLINE_MS / 2);
    give_unknown_tek(n);
    reboot(n);
    report(n, 1);
    run(n, DEADLINE_MS / 2);
    assert_true(accepts(&n->sites[1], UNKNOWN_SPI));
    network_close(n);
}

static void a_server_that_may_lag_ends_no_unknown_tek(void **state)
{
    (void)state;
    for (int has_quorum = 0; has_quorum <= 1; has_quorum++) {
        struct network *n = network_open(CLUSTER_LEVEL);
        remove_site(n, 0);
        run(n, DEADLINE_MS / 2);
        n->rig->primary = false;
        n->rig->contact = has_quorum ? CONTACT_WHOLE : CONTACT_MINORITY;
        core_ready(n->rig->core, has_quorum);
        run(n, FAST_MS);
        give_unknown_tek(n);
        n->sites[1].agent.keys.listen.member.last_seq += (uint32_t)has_quorum;
        report(n, 1);
        run(n, DEADLINE_MS / 2);
        assert_true(accepts(&n->sites[1], UNKNOWN_SPI));
        network_close(n);
    }
}

static void a_reset_reaches_members_after_an_undetected_rollback(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    give_unknown_tek(n);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].agent.keys.listen.member.last_seq += 3;
    reboot(n);
    remove_site(n, 0);
    assert_in_range(await_cut_off(n, 0), 1, 2 * FAST_MS);
    network_close(n);
}

static void a_member_that_is_ahead_causes_one_reset_after_a_suspected_rollback(void **state)
{
    (void)state;
    struct network *n = network_open(CLUSTER_LEVEL);
    reboot(n);
    for (int round = 0; round < 2; round++) {
        uint32_t reset_seq = rig_g1(n->rig)->keys.reset_seq;
        n->sites[1].agent.keys.listen.member.last_seq += 3;
        report(n, 1);
        run(n, DEADLINE_MS / 2);
        assert_int_equal(rig_g1(n->rig)->keys.reset_seq != reset_seq, round == 0);
    }
    network_close(n);
}

/* The slowest eviction in docs/security/model.md: it waits for a pending TEK, and then for a temporary AES-CBC
 * key. The router's acknowledgements shorten nothing, because the removed member could forge them. */
static void an_eviction_after_a_power_cut_meets_its_deadline_with_a_router(void **state)
{
    (void)state;
    enum { TEMPORARY_KEY_MS = 31000 + 45000, DEFAULT_ACTIVATION_S = 21 };
    static const uint16_t activations_s[] = {DEFAULT_ACTIVATION_S, 60};
    static struct rig_member router;
    for (size_t i = 0; i < 2 * ARRAY_LEN(activations_s); i++) {
        struct network *n = network_new(CLUSTER_LEVEL);
        struct rig *rig = n->rig;
        struct group_config *config = &rig->groups[0];
        config->suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
        config->sid_bits = 8;
        config->activation_s = config->deactivation_s = activations_s[i / 2];
        rig_reload(rig);
        rig_pass(rig, 2 * (uint64_t)DEADLINE_MS);
        network_start(n);
        register_router(rig, &router);
        struct command rekey = {.type = CMD_KEYS_ASKED,
                                .time_ms = rig_wall(rig),
                                .u.keys_asked = {.group_id = rig_g1(rig)->record.id, .kind = REQUEST_REKEY}};
        if (i % 2 != 0)
            rig_apply(rig, &rekey, NULL, NULL);
        run(n, 500);
        assert_int_equal(member_take_pushes(rig, &router, true), i % 2);
        struct command power_cut = {
            .type = CMD_ROLLBACK_SUSPECTED, .time_ms = rig_wall(rig), .u.rollback_suspected.unknown_s = 60};
        rig_apply(rig, &power_cut, NULL, NULL);
        remove_site(n, 0);

        uint64_t start_ms = rig_wall(rig), expected_ms = progress(n).deadline_ms;
        uint64_t deadline_ms = start_ms + DEADLINE_MS + TEMPORARY_KEY_MS +
                               2000 * (uint64_t)(config->activation_s - DEFAULT_ACTIVATION_S);
        uint32_t known_spi = 0; /* The removed member can read every rekey before the reset. */
        while (progress(n).step != EVICTION_NONE) {
            if (progress(n).step == EVICTION_REQUESTED) {
                member_take_pushes(rig, &router, true);
                known_spi = timeline_at(rig_g1(rig), rig_wall(rig)).newest->spi;
            }
            run(n, TICK_MS);
            assert_true(rig_wall(rig) <= deadline_ms);
        }
        for (size_t site = 1; site < AGENTS; site++)
            assert_false(accepts(&n->sites[site], known_spi));
        assert_true(rig_wall(rig) <= expected_ms);
        member_close(&router);
        network_close(n);
    }
}

static struct network *gikev2_network_new(struct endpoint rekey_group)
{
    struct network *n = network_new(CLUSTER_LEVEL);
    n->rig->groups[0].protocol = GROUP_PROTOCOL_BOTH;
    n->rig->groups[0].rekey_group = rekey_group;
    rig_reload(n->rig);
    rig_pass(n->rig, DEADLINE_MS);
    for (size_t i = 0; i < AGENTS; i++)
        n->sites[i].config.gikev2 = true;
    return n;
}

/* A member whose server is dead must fail over within the activation delay, even if a hint is lost. */
static void the_rekey_that_ends_multicast_brings_repeated_liveness_hints(void **state)
{
    (void)state;
    static uint8_t buffer[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct network *n =
        network_start(gikev2_network_new((struct endpoint){addr_v4(239, 1, 1, 1), GDOI_PORT}));
    struct group_config config = rig_g1(n->rig)->record.config;
    config.rekey_group = (struct endpoint){0};
    rig_set_g1(n->rig, &config);
    rig_pass(n->rig, 12000);
    unsigned hints = 0;
    while (rig_out(n->rig, &n->sites[0].config.local, buffer, &datagram))
        hints += bytes_equal(datagram, rekey_liveness_hint());
    assert_in_range(hints, 3, 5);
    network_close(n);
}

static void a_liveness_hint_shortens_the_timeout_of_a_silent_server(void **state)
{
    (void)state;
    struct network *n = network_start(gikev2_network_new((struct endpoint){0}));
    struct test_site *site = &n->sites[0];
    run(n, FAST_MS);
    const uint32_t attempts = site->agent.stats.attempts;
    site->offline = true;
    step(
        n->rig, site,
        (struct agent_event){AGENT_EVENT_DATAGRAM, n->rig->config.listen, .datagram = rekey_liveness_hint()});
    run(n, FAST_MS);
    assert_int_equal(site->agent.stats.attempts, attempts + 1);
    network_close(n);
}

/* The server has recorded the registration, and would otherwise count it as a success. */
static void a_gikev2_member_reports_an_offer_that_it_rejects(void **state)
{
    (void)state;
    struct network *n = gikev2_network_new((struct endpoint){0});
    struct test_site *site = &n->sites[0];
    const struct identity id = identity_from_addr(&site->config.local.addr);
    /* A member accepts an outdated offer if it has no other server to try. */
    site->config.servers[site->config.server_count++] = (struct endpoint){addr_v4(10, 1, 12, 2), GDOI_PORT};
    run(network_start(n), FAST_MS);
    site->agent.keys.seq += 3;
    site->wake_ms = site->agent.schedule.next_round_ms = n->rig->mono_ms;
    for (int i = 0; strstr(ks_group_member(rig_g1(n->rig), &id)->report->why, "latest rekey") == NULL; i++) {
        assert_true(i < FAST_MS / TICK_MS);
        tick(n);
    }
    network_close(n);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(confirmations_end_a_reset_within_seconds),
        cmocka_unit_test(a_second_removal_follows_the_first_at_once),
        cmocka_unit_test(a_removal_while_a_reset_is_being_signed_needs_no_second_reset),
        cmocka_unit_test(resets_in_a_row_do_not_wait_for_a_notice_slot),
        cmocka_unit_test(a_restarted_server_continues_from_the_committed_step),
        cmocka_unit_test(changes_of_primary_do_not_extend_the_deadline),
        cmocka_unit_test(an_offline_member_delays_only_the_first_reset),
        cmocka_unit_test(an_eviction_skips_an_offline_member_when_it_is_expected_to),
        cmocka_unit_test(a_member_that_has_long_been_silent_is_skipped_at_once),
        cmocka_unit_test(silence_during_an_outage_of_the_servers_is_not_counted),
        cmocka_unit_test(other_replacements_and_older_clusters_wait_for_an_offline_member),
        cmocka_unit_test(the_timers_keep_the_deadline),
        cmocka_unit_test(a_dialect_changes_neither_traffic_nor_the_deadline),
        cmocka_unit_test(a_member_that_missed_the_deletion_catches_up),
        cmocka_unit_test(a_confirmation_needs_the_new_key),
        cmocka_unit_test(a_reset_ends_only_when_unknown_teks_are_rejected),
        cmocka_unit_test(the_timers_also_end_unknown_teks),
        cmocka_unit_test(a_reset_before_the_rollback_ends_no_unknown_tek),
        cmocka_unit_test(a_server_that_may_lag_ends_no_unknown_tek),
        cmocka_unit_test(a_member_that_is_ahead_causes_one_reset_after_a_suspected_rollback),
        cmocka_unit_test(a_reset_reaches_members_after_an_undetected_rollback),
        cmocka_unit_test(an_eviction_after_a_power_cut_meets_its_deadline_with_a_router),
        cmocka_unit_test(the_rekey_that_ends_multicast_brings_repeated_liveness_hints),
        cmocka_unit_test(a_liveness_hint_shortens_the_timeout_of_a_silent_server),
        cmocka_unit_test(a_gikev2_member_reports_an_offer_that_it_rejects),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
