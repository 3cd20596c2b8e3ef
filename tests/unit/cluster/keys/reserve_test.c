/* The schedule of a group with a reserve, for ACLs that leave third-party members room for one to four TEKs. */
#include <sys/param.h>

#include "cluster/keys/cut_off.h"
#include "cluster/keys/key_download.h"
#include "cluster/keys/outage.h"
#include "cluster/keys/replacement.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/keys/tek_runway.h"
#include "cluster/state/ks_claim.h"
#include "proto/group/member_report.h"
#include "proto/wire/vendor_id.h"
#include "storage/group_setting.h"
#include "tests/unit/cluster/keys/keys_fixture.h"
#include "tests/unit/storage/random_record.h"

enum { SEEDS = 160, HOUR_S = 3600, PROMPT_MS = 120000, PAUSE_S_IGNORED = 10 };

static const struct ks_group *group(struct ks *ks)
{
    return group_of(ks, 1);
}

static void admit(struct ks *ks, uint8_t peer_level)
{
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    struct cmd_member_admitted *m = &c.u.member_admitted;
    *m = (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                     .identity = member_id(1),
                                                     .endpoint = {addr_v4(10, 2, 2, 1), 848},
                                                     .offered_generation = group(ks)->record.generation,
                                                     .offered_seq = group(ks)->record.seq},
                                      .proof = PROOF_PSK,
                                      .peer_level = peer_level};
    m->proof_tag = ks_claim_tag(&ks->state, m->proof, &m->registered.endpoint.addr);
    assert_ok(apply(ks, &c));
}

/* Acts as the primary, and returns the least time that the last TEK or the KEK had left. */
static uint64_t pass_with(struct ks *ks, uint64_t ms, bool is_silent)
{
    const struct identity member = member_id(1);
    const struct group_record *r = &group(ks)->record;
    uint64_t least_ms = NEVER, next_ms;
    struct rekey_due due;
    for (const uint64_t end_ms = ks->now_ms + ms; ks->now_ms < end_ms;) {
        least_ms = MIN(least_ms, MIN(ks_group_teks_end_ms(r), kek_end_ms(&r->kek)) - ks->now_ms);
        if (schedule_rekeys(&ks->state, ks->now_ms, &due, 1, &next_ms) == 0)
            ks->now_ms = MIN(next_ms, end_ms);
        else if (!commit_due_rekey(ks).is_reset)
            assert_ok(push_done(ks, 1, r->seq, &member, is_silent));
    }
    return least_ms;
}

static uint64_t pass(struct ks *ks, uint64_t ms)
{
    return pass_with(ks, ms, false);
}

/* The group starts with the default timers, and then gets its reserve. */
static struct ks *open_group(uint32_t reserve_s, size_t permits, uint8_t peer_level)
{
    void *state = NULL;
    struct group_config config = test_config("blue", 3333);
    if (keys_setup(&state) != 0)
        abort();
    struct ks *ks = state;
    ks->skip_reload_check = true;
    assert_ok(apply(
        ks, &(struct command){.type = CMD_CLUSTER_LEVEL_SET, .u.cluster_level_set.level = CLUSTER_LEVEL}));
    admit(ks, peer_level);
    for (config.selector_count = 0; config.selector_count < permits; config.selector_count++) {
        const struct prefix network = {addr_v4(10, (uint8_t)config.selector_count, 0, 0), 16};
        config.selectors[config.selector_count] = (struct selector){.src = network, .dst = network};
    }
    config.reserve_s = reserve_s;
    config.tek_lifetime_s = 2 * reserve_s;
    config.kek_lifetime_s = 4 * reserve_s;
    config.runway = 2;
    assert_ok(set_group(ks, &config));
    pass(ks, PROMPT_MS);
    return ks;
}

static void close_group(void *ks)
{
    ks_teardown(&ks);
}

static void assert_request_is_prompt(struct ks *ks, enum key_request request)
{
    const struct group_record *r = &group(ks)->record;
    const uint32_t generation = r->generation;
    assert_ok(request_keys(ks, request));
    pass(ks, PROMPT_MS);
    assert_true(timeline_at(group(ks), ks->now_ms).sending->generation > generation);
    for (size_t i = 0; i < r->tek_count && request != REQUEST_REKEY; i++)
        assert_true(r->teks[i].generation > generation || tek_end_ms(&r->teks[i]) <= ks->now_ms);
}

static void the_reserve_is_kept_and_delays_no_request(void **state)
{
    (void)state;
    static const size_t permits[] = {1, 30, 40, 60};
    static const enum key_request requests[] = {REQUEST_REKEY, REQUEST_REPLACE, REQUEST_RESET};
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct draw d;
        draw_init(&d, seed);
        const uint32_t reserve_s = (draw_below(&d, 3) == 0 ? 72 : 12) * HOUR_S;
        const uint8_t level = draw_below(&d, 4) == 0 ? PEER_LEVEL : PEER_FOREIGN;
        struct ks *ks = open_group(reserve_s, permits[seed % 4], level);
        /* With room for only two TEKs, a renewal waits until the older one is unused. */
        const uint32_t shortfall_s = level == PEER_FOREIGN && permits[seed % 4] == 40 ? 120 : 0;
        for (int i = 0; i < 4; i++) {
            /* Half of the requests come close to a renewal. */
            uint64_t wait_s = (1 + draw_below(&d, 4)) * reserve_s - draw_below(&d, i % 2 ? 800 : reserve_s);
            assert_in_range(pass(ks, 1000 * wait_s) / 1000, reserve_s - shortfall_s, 2 * reserve_s);
            assert_request_is_prompt(ks, requests[draw_below(&d, ARRAY_LEN(requests))]);
            admit(ks, level);
        }
        close_group(ks);
    }
}

static void step_calendar(struct ks *ks, int64_t step_ms)
{
    struct command correction = {.type = CMD_CALENDAR_SET};
    correction.u.calendar_set.offset_ms = ks->state.cluster.calendar_offset_ms + (uint64_t)step_ms;
    assert_ok(apply(ks, &correction));
}

/* The calendar moves in either direction, by seconds to years. That may be a pause, or a wrong wall clock. */
static void calendar_corrections_keep_the_reserve_and_remove_no_needed_tek(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct draw d;
        struct command refill;
        draw_init(&d, seed);
        const uint32_t reserve_s = (draw_below(&d, 3) == 0 ? 72 : 12) * HOUR_S;
        struct ks *ks = open_group(reserve_s, 1, PEER_LEVEL);
        const struct group_record *r = &group(ks)->record;
        for (int i = 0; i < 8; i++) {
            pass(ks, UINT64_C(1000) * draw_below(&d, reserve_s >> draw_below(&d, 8)));
            if (tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &refill) == E_OK)
                assert_ok(apply(ks, &refill));
            const struct group_record before = *r;
            const struct timeline t = timeline_from_records(&before, &group(ks)->keys, ks->now_ms);
            const int64_t step_ms =
                (draw_below(&d, 4) == 0 ? -1000 : 1000) * (INT64_C(1) << draw_below(&d, 27));
            step_calendar(ks, step_ms);
            pass(ks, 1000);
            for (const struct timeline_tek *tek = t.teks; tek < t.teks + t.count; tek++) {
                if (tek->superseded_ms <= ks->now_ms)
                    continue;
                assert_non_null(timeline_record(r, tek->record->spi));
                assert_int_equal(tek_end_ms(timeline_record(r, tek->record->spi)), tek->expire_ms);
            }
            const struct outage_facts facts = {.record = r, .keys = &group(ks)->keys};
            const uint64_t stop_ms = outage_traffic_stop_ms(&facts, ks->now_ms);
            if (r->generation == before.generation && step_ms > 0)
                assert_true(stop_ms <=
                            ks_group_teks_end_ms(r) - MIN((uint64_t)step_ms, 2000 * (uint64_t)reserve_s));
            assert_true(stop_ms >= ks->now_ms + 1000 * (uint64_t)reserve_s);
            assert_true(r->teks[r->tek_count - 1].created_ms <=
                        ks->now_ms + 1000 * (uint64_t)PAUSE_S_IGNORED);
            pass(ks, PROMPT_MS);
            assert_in_range(timeline_at(group(ks), ks->now_ms).live_count, 1, TEK_SLOTS_MAX);
        }
        close_group(ks);
    }
}

/* The fixture's member acknowledges no rekey, so it may be cut off. It also stands for one that has just registered. */
static void
after_a_correction_no_member_sends_with_a_tek_within_the_reserve_of_one_that_lacks_it(void **state)
{
    (void)state;
    static struct group_policy policy;
    const struct identity id = member_id(1);
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct draw d;
        draw_init(&d, seed);
        struct ks *ks = open_group(12 * HOUR_S, 1, PEER_LEVEL);
        pass_with(ks, UINT64_C(1000) * (12 * HOUR_S + draw_below(&d, 11 * HOUR_S)), true);
        admit(ks, PEER_LEVEL);
        const uint64_t stepped_ms = ks->now_ms, step_ms = UINT64_C(1000) << draw_below(&d, 20);
        step_calendar(ks, (int64_t)step_ms);
        pass_with(ks, PROMPT_MS, true);
        const struct tek_record *newest = timeline_at(group(ks), ks->now_ms).newest;
        const uint64_t reserve_end_ms =
            newest->created_ms + UINT64_C(12000) * HOUR_S - (newest->created_ms < stepped_ms ? step_ms : 0);
        assert_ok(key_download_build(&ks->state, group(ks), NULL, NULL, PEER_LEVEL, CONTACT_WHOLE, ks->now_ms,
                                     &policy));
        assert_true(ks->now_ms + UINT64_C(1000) * (policy.activation_s + 1) >= reserve_end_ms);
        group_policy_close(&policy);
        const struct key_directive directive = replacement_directive(
            group(ks), &ks_group_member(group(ks), &id)->record, &(struct key_status){0}, true,
            (int32_t)draw_below(&d, 2) * (60 << draw_below(&d, 20)), ks->now_ms);
        assert_true(directive.send_spi != newest->spi || ks->now_ms >= reserve_end_ms);
        close_group(ks);
    }
}

/* The servers were paused, and their wall clocks still do not show it. The member's clock does. */
static void a_member_that_registers_after_a_pause_sends_with_a_tek_that_the_others_still_have(void **state)
{
    (void)state;
    const struct identity id = member_id(1);
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct draw d;
        draw_init(&d, seed);
        struct ks *ks = open_group(12 * HOUR_S, 1, PEER_LEVEL);
        pass(ks, UINT64_C(1000) * (13 * HOUR_S + draw_below(&d, 10 * HOUR_S)));
        admit(ks, PEER_LEVEL);
        const int32_t pause_s = 60 * (int32_t)(draw_below(&d, 4) != 0 ? draw_below(&d, 12 * 60) : 0);
        const struct timeline t = timeline_at(group(ks), ks->now_ms);
        const struct key_directive directive =
            replacement_directive(group(ks), &ks_group_member(group(ks), &id)->record,
                                  &(struct key_status){0}, true, pause_s, ks->now_ms);
        const struct tek_record *sent =
            directive.send_spi != 0 ? timeline_record(&group(ks)->record, directive.send_spi) : t.sending;
        assert_true(tek_end_ms(sent) > ks->now_ms + UINT64_C(1000) * (uint64_t)(pause_s + REPORT_INTERVAL_S));
        assert_true(pause_s != 0 || directive.send_spi == 0);
        close_group(ks);
    }
}

static void an_isolated_member_is_not_promised_more_than_until_the_others_switch(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        struct draw d;
        draw_init(&d, seed);
        struct ks *ks = open_group(12 * HOUR_S, 1, PEER_LEVEL);
        pass(ks, UINT64_C(1000) * (12 * HOUR_S + draw_below(&d, 11 * HOUR_S >> draw_below(&d, 5))));
        const uint64_t contact_ms = ks->now_ms;
        pass(ks, PROMPT_MS);
        step_calendar(ks, INT64_C(1000) << draw_below(&d, 15));
        pass_with(ks, PROMPT_MS, true);
        const struct timeline t = timeline_at(group(ks), ks->now_ms);
        const struct timeline_tek *newest = &t.teks[t.count - 1];
        if (newest->record->created_ms > contact_ms)
            assert_true(outage_isolated_stop_ms(&group(ks)->record, &t, contact_ms, true) <=
                        newest->activate_ms);
        close_group(ks);
    }
}

static void setting_a_clock_that_started_in_1970_expires_no_tek(void **state)
{
    (void)state;
    static const struct group_record record = {.teks = {{.created_ms = 30000, .lifetime_s = 24 * HOUR_S}},
                                               .tek_count = 1};
    static const struct keys_record keys = {.schedules = {{.pause_ms = 1800000000000}}, .schedule_count = 1};
    const struct outage_facts facts = {.record = &record, .keys = &keys};
    assert_int_equal(outage_traffic_stop_ms(&facts, 60000), UINT64_C(24000) * HOUR_S);
}

static void after_lowering_the_reserve_every_tek_outlasts_its_activation(void **state)
{
    (void)state;
    struct ks *ks = open_group(12 * HOUR_S, 1, PEER_LEVEL);
    struct group_config config = group(ks)->record.config;
    config.reserve_s = HOUR_S;
    config.tek_lifetime_s = 2 * HOUR_S;
    assert_ok(set_group(ks, &config));
    for (int minutes = 0; minutes < 30 * 60; minutes += 10) {
        assert_true(pass(ks, 600000) >= UINT64_C(1000) * HOUR_S);
        const struct timeline t = timeline_at(group(ks), ks->now_ms);
        assert_true(t.teks[t.count - 1].activate_ms < t.teks[t.count - 1].expire_ms);
    }
    close_group(ks);
}

/* Such an agent accepts every TEK that was live at a renewal until that renewal is activated. */
static void a_tek_that_an_older_agent_still_accepts_is_not_inherited(void **state)
{
    (void)state;
    struct ks *ks = open_group(12 * HOUR_S, 1, PEER_LEVEL);
    const struct identity id = member_id(1);
    const struct tek_record first = *timeline_at(group(ks), ks->now_ms).newest;
    const struct key_status status = {.in = {first.spi}, .in_count = 1};
    pass(ks, tek_end_ms(&first) - ks->now_ms);
    const struct timeline t = timeline_at(group(ks), ks->now_ms);
    pass(ks, t.teks[t.count - 1].activate_ms + UINT64_C(1000) * TEK_GRACE_S_MAX - ks->now_ms);
    assert_false(replacement_finds_inherited_tek(group(ks), &ks_group_member(group(ks), &id)->record, &status,
                                                 ks->now_ms));
    close_group(ks);
}

/* The other members fetch a runway key a minute before their last one expires. */
static void without_a_quorum_no_member_sends_with_a_runway_key_early(void **state)
{
    (void)state;
    static struct group_policy policy;
    struct command refill;
    for (uint32_t hours = 12; hours <= 72; hours += 60) {
        struct ks *ks = open_group(hours * HOUR_S, 1, PEER_LEVEL);
        assert_ok(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &refill));
        assert_ok(apply(ks, &refill));
        for (uint64_t passed_s = HOUR_S; passed_s < UINT64_C(3) * hours * HOUR_S; passed_s += 20) {
            assert_ok(key_download_build(&ks->state, group(ks), NULL, NULL, PEER_LEVEL, CONTACT_MINORITY,
                                         ks->now_ms + 1000 * passed_s, &policy));
            assert_true(policy.teks[policy.tek_count - 1].lifetime_s > 75);
            for (size_t i = 1; i < policy.tek_count; i++) {
                const uint32_t delay_s = i + 1 == policy.tek_count ? policy.activation_s : 0;
                assert_true(policy.teks[i - 1].lifetime_s <= delay_s + 30);
            }
            group_policy_close(&policy);
        }
        close_group(ks);
    }
}

static void an_eviction_allows_for_the_runway_of_a_partitioned_server(void **state)
{
    (void)state;
    struct command refill;
    struct ks *ks = open_group(12 * HOUR_S, 1, PEER_LEVEL);
    assert_ok(tek_runway_refill(&ks->state, 1, &ks->wrap, &ks->rng, ks->now_ms, &refill));
    assert_ok(apply(ks, &refill));
    const uint64_t runway_end_ms = tek_runway_end_ms(&group(ks)->record, 2);
    struct cut_off cut_off;
    assert_request_is_prompt(ks, REQUEST_RESET);
    cut_off_from_eviction((struct cut_off_facts){&ks->state, runway_end_ms - 1, true}, group(ks), &cut_off);
    assert_int_equal(cut_off.until_ms, runway_end_ms);
    assert_int_equal(cut_off.count, 1);
    /* A restored state may lack a TEK that was distributed a moment ago. */
    assert_ok(apply(ks, &(struct command){.type = CMD_HOLDERS_UNKNOWN}));
    assert_int_equal(cut_off_keys_end_ms(group(ks), ks->now_ms), ks->now_ms + UINT64_C(24000) * HOUR_S);
    close_group(ks);
}

static uint32_t advised(const char *why, const char *setting)
{
    const char *at = strstr(why, setting);
    return at != NULL ? (uint32_t)strtoul(at + strlen(setting), NULL, 10) : UINT32_MAX;
}

static void inconsistent_lifetimes_are_refused_with_values_that_work(void **state)
{
    (void)state;
    static struct group_config c, fixed;
    char why[SETTING_ERROR_MAX], unused[SETTING_ERROR_MAX];
    struct draw d;
    draw_init(&d, 1);
    c = test_config("blue", 3333);
    for (int i = 0; i < SEEDS; i++) {
        c.reserve_s = 1 + draw_below(&d, 604800);
        c.tek_lifetime_s = 300 + draw_below(&d, 2592000 - 300);
        c.kek_lifetime_s = 300 + draw_below(&d, 2592000 - 300);
        const bool fits = c.tek_lifetime_s >= 2 * c.reserve_s && c.kek_lifetime_s >= 2 * c.tek_lifetime_s;
        assert_int_equal(group_check(&c, SIGN_RSA, why), fits);
        if (fits)
            continue;
        fixed = c;
        fixed.reserve_s = advised(why, "tek.reserve_s = ");
        assert_true(fixed.reserve_s < c.reserve_s && group_check(&fixed, SIGN_RSA, unused));
        c.tek_lifetime_s = advised(why, "tek.lifetime_s = ");
        c.kek_lifetime_s = advised(why, "kek.lifetime_s = ");
        assert_true(c.kek_lifetime_s <= 2592000 && group_check(&c, SIGN_RSA, unused));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_reserve_is_kept_and_delays_no_request),
        cmocka_unit_test(calendar_corrections_keep_the_reserve_and_remove_no_needed_tek),
        cmocka_unit_test(
            after_a_correction_no_member_sends_with_a_tek_within_the_reserve_of_one_that_lacks_it),
        cmocka_unit_test(a_member_that_registers_after_a_pause_sends_with_a_tek_that_the_others_still_have),
        cmocka_unit_test(an_isolated_member_is_not_promised_more_than_until_the_others_switch),
        cmocka_unit_test(setting_a_clock_that_started_in_1970_expires_no_tek),
        cmocka_unit_test(after_lowering_the_reserve_every_tek_outlasts_its_activation),
        cmocka_unit_test(a_tek_that_an_older_agent_still_accepts_is_not_inherited),
        cmocka_unit_test(without_a_quorum_no_member_sends_with_a_runway_key_early),
        cmocka_unit_test(inconsistent_lifetimes_are_refused_with_values_that_work),
        cmocka_unit_test(an_eviction_allows_for_the_runway_of_a_partitioned_server),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
