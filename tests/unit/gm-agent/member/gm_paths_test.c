/* gm_paths_test.c - two members probe each other over a lossy link. The tests act as the key server. */
#include "gm-agent/member/gm_paths.h"

#include <string.h>
#include <sys/param.h>

#include "tests/lib/seeded.h"

enum { TICK_S = PATH_TICK_S_MAX, HOUR_S = 3600, DAY_S = 24 * HOUR_S, MONTH_S = 31 * DAY_S };
enum { FULL_LEN = 1446, LIMIT = 1346, BELOW_LIMIT = 1318, ESP_BYTES = 54, SPI = 0x1001 };

static struct router {
    struct gm_config config;
    struct gm_env env;
    struct gm_reports reports;
    struct gm_keys keys;
    struct time_notices notices;
    struct gm_paths paths;
    struct site site;
    struct path_plan plan;
    struct probe_round recorded;
    enum path_sending result;
    bool is_deaf;
    size_t limit, loss_percent; /* of the packets that it sends */
    uint64_t sent_bytes;
} a, b;
static struct agent_effects effects;

static struct path_peer peer_at(size_t lan)
{
    return (struct path_peer){{addr_v4(10, 0, (uint8_t)lan, 1), 24}, .tick_s = TICK_S};
}

static void send_plan(struct router *r)
{
    gm_paths_on_answer(&r->paths, &(struct report_answer){.has_plan = true, .plan = r->plan});
}

static void start(struct router *r, size_t lan, size_t peer_lan)
{
    memset(r, 0, sizeof(*r));
    r->env = (struct gm_env){&r->config, .now_ms = 1000000, .out = &effects};
    r->reports = (struct gm_reports){&r->env, .supported = true, .due_ms = TIME_NEVER};
    r->keys.teks =
        (struct tek_table){.entries = {{.tek.spi = SPI}}, .count = 1, .has_out = true, .out_spi = SPI};
    r->notices = (struct time_notices){&r->env, .keys = &r->keys};
    r->paths = (struct gm_paths){&r->env, &r->reports, &r->keys, .notices = &r->notices};
    r->site = (struct site){"router", {peer_at(lan).address}, .is_probing = true};
    r->plan = (struct path_plan){.count = 1, .peers = {peer_at(peer_lan)}};
    r->limit = FULL_LEN;
    gm_paths_on_site(&r->paths, &r->site);
    assert_false(r->reports.status_changed);
    r->reports.sent_ms = 1;
    send_plan(r);
}

static void run_timer(struct router *r, struct router *to)
{
    effects.probes = NULL;
    gm_paths_on_timer(&r->paths);
    struct probe_round *round = effects.probes;
    if (round == NULL)
        return;
    assert_true(round->request_count <= PROBE_REQUEST_MAX);
    for (size_t i = 0; i < round->request_count; i++) {
        struct probe *probe = &round->requests[i];
        probe->len = probe->is_full_size ? FULL_LEN : probe->len;
        round->results[i] = r->result;
        r->sent_bytes += probe->len + ESP_BYTES;
        if (r->result == SENDING_YES && !to->is_deaf && probe->len <= r->limit &&
            addr_equal(&probe->peer, &to->site.addresses[0].addr) && seeded_below(100) >= r->loss_percent &&
            to->recorded.arrival_count < PROBE_ARRIVAL_MAX)
            to->recorded.arrivals[to->recorded.arrival_count++] = (struct probe){
                r->site.addresses[0].addr, probe->is_full_size, probe->len, .check_id = probe->check_id};
    }
    round->is_listening = !r->is_deaf;
    round->arrival_count = r->recorded.arrival_count;
    memcpy(round->arrivals, r->recorded.arrivals, round->arrival_count * sizeof(round->arrivals[0]));
    r->recorded.arrival_count = 0;
    gm_paths_on_probed(&r->paths);
}

static void run(int seconds)
{
    const uint64_t end_ms = a.env.now_ms + (1000 * (uint64_t)seconds);
    while (a.env.now_ms < end_ms) {
        const uint64_t due_ms = MIN(gm_paths_wake_ms(&a.paths), gm_paths_wake_ms(&b.paths));
        a.env.now_ms = b.env.now_ms = MIN(due_ms, end_ms) + seeded_below(5); /* Timers fire late. */
        run_timer(&b, &a);
        run_timer(&a, &b);
    }
}

static struct member_report report(const struct router *r)
{
    struct member_report out = {0};
    gm_paths_describe(&r->paths, &out);
    return out;
}

static struct path_observation seen(const struct router *r)
{
    return report(r).paths.observations[0];
}

static bool wants_report(struct router *r)
{
    const bool is_due = r->reports.due_ms != TIME_NEVER;
    r->reports.due_ms = TIME_NEVER;
    return is_due;
}

static int setup(void **state)
{
    seeded_setup(state);
    start(&a, 1, 2);
    start(&b, 2, 1);
    assert_int_equal(seen(&b).reception, RECEPTION_PENDING);
    run(TICK_S + 1);
    assert_int_equal(seen(&b).reception, RECEPTION_GOOD);
    assert_true(wants_report(&a) && wants_report(&b));
    return 0;
}

static void request_burst(size_t peer, bool has_sizes)
{
    a.plan.peers[peer].burst_id = (a.plan.peers[peer].burst_id + 1) | PATH_BURST_ID_MIN;
    a.plan.peers[peer].burst_has_sizes = has_sizes;
    send_plan(&a);
}

static enum path_reception confirm(bool has_sizes)
{
    request_burst(0, has_sizes);
    assert_int_not_equal(seen(&a).burst_id, a.plan.peers[0].burst_id);
    run(2);
    assert_int_equal(seen(&a).burst_id, a.plan.peers[0].burst_id);
    b.plan.peers[0].query_id++;
    send_plan(&b);
    run(1);
    assert_int_equal(seen(&b).query_id, b.plan.peers[0].query_id);
    assert_true(a.reports.is_urgent && b.reports.is_urgent);
    return seen(&b).reception;
}

static void a_working_path_causes_no_reports_while_plans_change(void **state)
{
    (void)state;
    for (size_t i = 0; i < 1000; i++) {
        b.plan.count = 2;
        b.plan.peers[i % 2] = peer_at(1);
        b.plan.peers[1 - (i % 2)] = peer_at(3 + (i % 5));
        send_plan(&b);
        assert_int_equal(report(&b).paths.observations[i % 2].reception, RECEPTION_GOOD);
        run(60);
    }
    assert_false(wants_report(&a) || wants_report(&b));
}

static void one_way_loss_is_found_confirmed_and_cleared(void **state)
{
    (void)state;
    a.limit = 0;
    run(6 * TICK_S);
    assert_false(wants_report(&b));
    run(TICK_S);
    assert_true(wants_report(&b));
    assert_int_equal(confirm(false), RECEPTION_SILENT);
    assert_int_equal(seen(&a).reception, RECEPTION_GOOD);
    run(HOUR_S);
    a.limit = FULL_LEN;
    assert_int_equal(confirm(false), RECEPTION_GOOD);
}

static void a_size_limit_is_measured_and_survives_a_restart(void **state)
{
    (void)state;
    a.limit = LIMIT;
    a.loss_percent = 5;
    run(6 * 60);
    assert_false(gm_paths_carries_full_size(&b.paths.neighbours[0]));
    run(3 * 60);
    assert_int_equal(confirm(true), RECEPTION_SHORT_ONLY);
    assert_int_equal(seen(&b).longest, BELOW_LIMIT);
    a.loss_percent = 0;
    gm_paths_drop_plan(&b.paths);
    b.plan.peers[0].is_limited = true;
    send_plan(&b);
    run(2 * TICK_S);
    assert_int_equal(seen(&b).reception, RECEPTION_SHORT_ONLY);
    a.limit = FULL_LEN;
    run(12 * TICK_S);
    assert_int_equal(seen(&b).reception, RECEPTION_GOOD);
    assert_int_equal(seen(&b).longest, 0);
    assert_true(gm_paths_carries_full_size(&b.paths.neighbours[0]));
}

static void random_loss_confirms_no_fault(void **state)
{
    (void)state;
    unsigned suspicions = 0;
    a.loss_percent = 10;
    for (int i = 0; i < MONTH_S / TICK_S; i++) {
        run(TICK_S);
        const enum path_reception reception = b.paths.neighbours[0].seen.reception;
        suspicions += reception != RECEPTION_GOOD;
        seeded_check(reception == RECEPTION_GOOD ||
                         confirm(reception == RECEPTION_SHORT_ONLY) == RECEPTION_GOOD,
                     "tick %d", i);
    }
    assert_in_range(suspicions, 1, 50);
}

static void time_without_listening_or_keys_is_not_silence(void **state)
{
    (void)state;
    a.limit = 0;
    b.is_deaf = true;
    run(HOUR_S);
    b.is_deaf = b.keys.teks.has_out = false;
    run(HOUR_S);
    b.keys.teks.has_out = true;
    run(5 * TICK_S);
    assert_false(wants_report(&b));
    run(3 * TICK_S);
    assert_int_equal(seen(&b).reception, RECEPTION_SILENT);

    b.is_deaf = true; /* It would miss a burst, so it must not confirm the fault. */
    run(TICK_S);
    b.is_deaf = false;
    b.plan.peers[0].query_id = 7;
    send_plan(&b);
    run(5 * TICK_S);
    assert_int_equal(seen(&b).query_id, 0);
    run(3 * TICK_S);
    assert_int_equal(seen(&b).query_id, 7);
}

static void a_failure_to_send_is_reported_if_it_lasts_or_spoils_a_burst(void **state)
{
    (void)state;
    for (int i = 0; i < 4; i++) {
        a.result = i % 2 == 0 ? SENDING_UNABLE : SENDING_YES;
        run(2 * TICK_S);
    }
    assert_false(wants_report(&a));
    a.result = SENDING_NO_UPLINK;
    run(3 * TICK_S);
    assert_true(wants_report(&a));
    assert_int_equal(seen(&a).sending, SENDING_NO_UPLINK);
    assert_int_equal(seen(&b).reception, RECEPTION_GOOD);
    a.result = SENDING_UNABLE;
    confirm(false);
    assert_int_equal(seen(&a).sending, SENDING_UNABLE);
}

static void a_check_counts_probes_that_precede_its_order_even_with_probing_off(void **state)
{
    (void)state;
    a.site.is_probing = false;
    gm_paths_on_site(&a.paths, &a.site);
    a.sent_bytes = 0;
    request_burst(0, true);
    run(HOUR_S);
    assert_int_equal(a.sent_bytes, 0);
    assert_int_equal(seen(&a).sending, SENDING_UNABLE);

    for (uint16_t id = 1; id <= 2; id++) {
        a.limit = id == 1 ? LIMIT : 0;
        a.plan.check = (struct path_check_order){id, .peer = b.site.addresses[0]};
        send_plan(&a);
        run(TICK_S + 2);
        assert_int_equal(report(&a).paths.check.sent, FULL_LEN);
        assert_false(report(&a).paths.check.is_answered);
        b.plan.check = (struct path_check_order){id, a.site.addresses[0], true, report(&a).paths.check.spi};
        send_plan(&b);
        run(2);
        a.plan.check = (struct path_check_order){id, b.site.addresses[0], true, SPI + 1};
        send_plan(&a);
        run(1);
        const struct path_check_result at_a = report(&a).paths.check, at_b = report(&b).paths.check;
        assert_true(at_a.is_answered && at_b.is_answered && at_b.has_peer_key && !at_a.has_peer_key);
        assert_int_equal(at_a.longest, FULL_LEN);
        assert_int_equal(at_b.longest, id == 1 ? BELOW_LIMIT : 0);
    }
    assert_true(a.sent_bytes / 2 <= PROBE_LADDER_BYTES);
}

static void receive_from_partner(uint16_t check_id)
{
    b.recorded.arrivals[b.recorded.arrival_count++] = (struct probe){
        addr_v4(10, 0, a.site.addresses[0].addr.bytes[2], 2), true, FULL_LEN, .check_id = check_id};
}

static void a_check_counts_only_the_router_that_the_query_names(void **state)
{
    (void)state;
    a.limit = LIMIT;
    a.plan.check = (struct path_check_order){1, .peer = b.site.addresses[0]};
    send_plan(&a);
    receive_from_partner(1);
    run(TICK_S + 2);
    b.plan.check = (struct path_check_order){1, .peer = a.site.addresses[0]};
    send_plan(&b);
    receive_from_partner(1);
    run(3);
    b.plan.check = (struct path_check_order){1, {a.site.addresses[0].addr, 32}, true, SPI};
    send_plan(&b);
    run(1);
    assert_int_equal(report(&b).paths.check.longest, BELOW_LIMIT);
}

static void the_routers_of_a_site_are_heard_separately(void **state)
{
    (void)state;
    const unsigned own = 1U << path_sender_index(&a.site.addresses[0].addr);
    run(2 * TICK_S);
    assert_int_equal(seen(&b).senders, own | PATH_SENDERS_PARTIAL);
    wants_report(&b);
    run(GM_PATHS_SILENT_TICKS * TICK_S);
    assert_int_equal(seen(&b).senders, own);
    assert_false(wants_report(&b));
    a.limit = 0;
    for (int tick = 0; tick <= GM_PATHS_SILENT_TICKS + 1; tick++) {
        receive_from_partner(0);
        run(TICK_S);
        assert_int_equal(wants_report(&b) && tick < GM_PATHS_SILENT_TICKS - 1, tick == 0);
    }
    assert_int_equal(seen(&b).reception, RECEPTION_GOOD);
    assert_true(seen(&b).senders != 0 && (seen(&b).senders & own) == 0);
}

static void a_flapping_site_is_reported_once_a_minute(void **state)
{
    (void)state;
    unsigned reports = 0;
    for (int i = 0; i < HOUR_S; i++) {
        a.site.omitted++;
        gm_paths_on_site(&a.paths, &a.site);
        reports += wants_report(&a);
        run(1);
    }
    assert_in_range(reports, 60, 64);
    run(60);
    assert_int_equal(report(&a).site.omitted, a.site.omitted);
}

static void a_plan_outlasts_a_lost_quorum(void **state)
{
    (void)state;
    gm_paths_on_answer(&a.paths, &(struct report_answer){.no_quorum = true});
    assert_int_equal(report(&a).paths.count, 1);
}

/* Assumes that the site receives as much as it sends. */
static unsigned monthly_mb(uint8_t neighbours, bool has_liar)
{
    enum { ANSWER_S = 20 };
    for (a.plan.count = 1; a.plan.count < neighbours; a.plan.count++)
        a.plan.peers[a.plan.count] = peer_at(2 + a.plan.count);
    send_plan(&a);
    a.sent_bytes = 0;
    for (int i = 0; i < MONTH_S / ANSWER_S; i++) {
        if (has_liar) {
            a.plan.peers[2] = peer_at(10 + seeded_below(200));
            a.plan.peers[2].tick_s = 1;
            request_burst(1, seeded_below(2) == 0);
        }
        run(ANSWER_S);
        assert_true(a.plan.peers[1].burst_has_sizes ||
                    a.paths.neighbours[1].seen.burst_id == a.plan.peers[1].burst_id);
    }
    const unsigned mb = (unsigned)(2 * a.sent_bytes / 1000000);
    print_message("%u neighbours%s: %u MB in 31 days\n", neighbours, has_liar ? ", one lying" : "", mb);
    return mb;
}

static void a_site_spends_at_most_500_mb_a_month(void **state)
{
    (void)state;
    assert_in_range(monthly_mb(2, false), 180, 200);
    assert_in_range(monthly_mb(4, false), 360, 400);
    assert_in_range(monthly_mb(4, true), 400, 500);
    assert_int_equal(confirm(true), RECEPTION_GOOD); /* The liar has left the reserve. */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_working_path_causes_no_reports_while_plans_change, setup),
        cmocka_unit_test_setup(one_way_loss_is_found_confirmed_and_cleared, setup),
        cmocka_unit_test_setup(a_size_limit_is_measured_and_survives_a_restart, setup),
        cmocka_unit_test_setup(random_loss_confirms_no_fault, setup),
        cmocka_unit_test_setup(time_without_listening_or_keys_is_not_silence, setup),
        cmocka_unit_test_setup(a_failure_to_send_is_reported_if_it_lasts_or_spoils_a_burst, setup),
        cmocka_unit_test_setup(a_check_counts_probes_that_precede_its_order_even_with_probing_off, setup),
        cmocka_unit_test_setup(a_check_counts_only_the_router_that_the_query_names, setup),
        cmocka_unit_test_setup(the_routers_of_a_site_are_heard_separately, setup),
        cmocka_unit_test_setup(a_flapping_site_is_reported_once_a_minute, setup),
        cmocka_unit_test_setup(a_plan_outlasts_a_lost_quorum, setup),
        cmocka_unit_test_setup(a_site_spends_at_most_500_mb_a_month, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
