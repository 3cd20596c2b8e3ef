/* How long an eviction waits for a member that does not answer. */
#include "cluster/keys/timing.h"
#include "server/group/group_internal.h"
#include "tests/unit/server/fleet.h"

/* Resets the group. All members except the first few register again. */
static void start_eviction_without(struct fleet *f, size_t silent_count)
{
    fleet_open(f);
    struct command reset = {.type = CMD_KEYS_ASKED,
                            .time_ms = rig_wall(f->rig),
                            .u.keys_asked = {.group_id = rig_g1(f->rig)->record.id, .kind = REQUEST_RESET}};
    rig_apply(f->rig, &reset, NULL, NULL);
    rig_pass(f->rig, 1000);
    rig_wire_clear(f->rig);
    for (size_t i = silent_count; i < MEMBERS; i++)
        assert_ok(member_pull(f->rig, &f->m[i], 3333));
}

static void start_eviction(struct fleet *f)
{
    start_eviction_without(f, 1);
}

static bool skips_within(struct fleet *f, uint32_t duration_ms)
{
    rig_pass(f->rig, duration_ms);
    return rig_g1(f->rig)->keys.replacement.skips_silent;
}

static void a_silent_member_is_skipped_after_eight_seconds([[maybe_unused]] void **state)
{
    struct fleet f;
    start_eviction(&f);
    assert_false(skips_within(&f, 6000));
    assert_true(skips_within(&f, 4000));
    fleet_close(&f);
}

static void a_brief_absence_of_a_server_leaves_time_for_a_failover([[maybe_unused]] void **state)
{
    struct fleet f;
    start_eviction(&f);
    f.rig->contact = CONTACT_SPLIT;
    rig_pass(f.rig, 1500);
    f.rig->contact = CONTACT_WHOLE;
    assert_false(skips_within(&f, 16000));
    assert_true(skips_within(&f, 5000));
    fleet_close(&f);
}

static void members_with_a_replaced_key_do_not_form_a_silent_majority([[maybe_unused]] void **state)
{
    for (unsigned is_replaced = 0; is_replaced <= 1; is_replaced++)
        for (size_t silent_count = MEMBERS - 1; silent_count <= MEMBERS; silent_count++) {
            struct fleet f;
            start_eviction_without(&f, silent_count);
            for (size_t i = 0; i < silent_count; i++)
                ((struct ks_member *)record_of(&f, i))->record.key.replaced = is_replaced;
            assert_int_equal(skips_within(&f, 10000), is_replaced && silent_count < MEMBERS);
            fleet_close(&f);
        }
}

static void the_removal_of_a_member_that_has_answered_does_not_extend_the_wait([[maybe_unused]] void **state)
{
    struct fleet f;
    start_eviction(&f);
    assert_false(skips_within(&f, 7000));
    struct command bar = {.type = CMD_MEMBER_BARRED,
                          .time_ms = rig_wall(f.rig),
                          .u.member_barred = {.group_id = rig_g1(f.rig)->record.id,
                                              .identity = identity_from_addr(&f.m[1].at.addr)}};
    rig_apply(f.rig, &bar, NULL, NULL);
    assert_true(skips_within(&f, 1500));
    fleet_close(&f);
}

static bool skips_after_a_report(uint32_t delay_ms, bool is_routine)
{
    struct fleet f;
    uint8_t request[REPORT_LEN_MAX], reply[ISAKMP_MESSAGE_MAX];
    struct writer w = writer_over(request, sizeof(request)), r = writer_over(reply, sizeof(reply));
    start_eviction(&f);
    rig_pass(f.rig, delay_ms);
    member_report_encode(&w, &(struct member_report){.number = 1,
                                                     .group = identity_from_number(3333),
                                                     .build.level = PEER_LEVEL,
                                                     .terms_digest = 1,
                                                     .interval_s = REPORT_INTERVAL_S,
                                                     .keys = {.in = {1}, .in_count = 1},
                                                     .is_routine = is_routine});
    const struct identity sender = identity_from_addr(&f.m[0].at.addr);
    assert_true(member_status_report(f.rig->core, &sender, &(struct x509_path){}, &f.m[0].at.addr,
                                     writer_bytes(&w), &r));
    const bool skips = skips_within(&f, 10000 - delay_ms);
    assert_non_null(ks_group_member(rig_g1(f.rig), &sender)->report);
    fleet_close(&f);
    return skips;
}

static void only_a_requested_report_extends_the_wait([[maybe_unused]] void **state)
{
    assert_false(skips_after_a_report(3000, false));
    assert_true(skips_after_a_report(3000, true));
    assert_true(skips_after_a_report(500, false)); /* Its hint preceded the eviction. */
}

/* Returns how many retransmissions of the rekey precede the reset. */
static uint64_t copies_before_eviction(uint32_t delay_ms, bool is_multicast)
{
    struct fleet f = {.rig = rig_ready()};
    if (is_multicast) {
        f.rig->groups[0].rekey_group = (struct endpoint){addr_v4(239, 1, 1, 1), GDOI_PORT};
        f.rig->groups[0].ack = KEK_ACK_NONE;
        rig_reload(f.rig);
        rig_pass(f.rig, 120000);
    }
    for (size_t i = 0; i < MEMBERS; i++)
        member_register(f.rig, &f.m[i], 14, (uint8_t)(10 + i));
    const uint64_t before = rig_metric(f.rig, METRIC_REKEY_RETRANSMITS);
    rekey_now(&f);
    const uint32_t seq = rig_g1(f.rig)->record.seq;
    rig_pass(f.rig, delay_ms);
    struct command reset = {.type = CMD_KEYS_ASKED,
                            .time_ms = rig_wall(f.rig),
                            .u.keys_asked = {.group_id = rig_g1(f.rig)->record.id, .kind = REQUEST_RESET}};
    rig_apply(f.rig, &reset, NULL, NULL);
    rig_pass(f.rig, 2200);
    assert_int_equal(rig_g1(f.rig)->keys.reset_seq, seq + 1);
    const uint64_t copies = rig_metric(f.rig, METRIC_REKEY_RETRANSMITS) - before;
    fleet_close(&f);
    return copies;
}

static void an_eviction_hurries_the_copies_of_an_earlier_rekey([[maybe_unused]] void **state)
{
    for (uint32_t delay_ms = 0; delay_ms < 21000; delay_ms += 2900) {
        assert_int_equal(copies_before_eviction(delay_ms, false), KEYS_REPEATS_AWAITED * MEMBERS);
        assert_int_equal(copies_before_eviction(delay_ms, true), KEYS_REPEATS_AWAITED);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_silent_member_is_skipped_after_eight_seconds),
        cmocka_unit_test(a_brief_absence_of_a_server_leaves_time_for_a_failover),
        cmocka_unit_test(members_with_a_replaced_key_do_not_form_a_silent_majority),
        cmocka_unit_test(the_removal_of_a_member_that_has_answered_does_not_extend_the_wait),
        cmocka_unit_test(only_a_requested_report_extends_the_wait),
        cmocka_unit_test(an_eviction_hurries_the_copies_of_an_earlier_rekey),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
