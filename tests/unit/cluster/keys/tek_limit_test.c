/* tek_limit_test.c - eight rekeys within one TEK lifetime, with short and long ACLs. A member that
 * registers at any second receives the active TEK, and the next one either with it or in the rekey that
 * follows. */
#include "cluster/keys/key_download.h"
#include "cluster/keys/tek_limit.h"
#include "cluster/state/ks_claim.h"
#include "proto/wire/vendor_id.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { REKEYS = 8, STEP_MS = 1000, RUN_MS = 900 * STEP_MS };

static err_t admit(struct ks *ks, uint8_t n, uint8_t level)
{
    const struct ks_group *group = group_of(ks, 1);
    struct command c = {.type = CMD_MEMBER_ADMITTED};
    struct addr addr = addr_v4(10, 2, 2, n);
    bool deferred = tek_limit_defers_to_push(group, level, ks->now_ms);
    c.u.member_admitted =
        (struct cmd_member_admitted){.registered = {.group_id = 1,
                                                    .identity = member_id(n),
                                                    .endpoint = {addr, 848},
                                                    .offered_generation = group->record.generation,
                                                    .offered_seq = group->record.seq - (deferred ? 1 : 0)},
                                     .proof = PROOF_PSK,
                                     .proof_tag = ks_claim_tag(&ks->state, PROOF_PSK, &addr),
                                     .peer_level = level};
    return apply(ks, &c);
}

static bool has_tek(const struct group_policy *policy, uint32_t spi)
{
    for (size_t i = 0; i < policy->tek_count; i++)
        if (policy->teks[i].spi == spi)
            return true;
    return false;
}

static void check_registration(struct ks *ks, uint8_t level)
{
    struct group_policy policy;
    const struct ks_group *group = ks_state_group(&ks->state, 1);
    const struct tek_record *newest = timeline_at(group, ks->now_ms).newest;
    uint32_t next = newest->spi, sent = timeline_at(group, ks->now_ms).sending->spi;
    bool deferred = tek_limit_defers_to_push(group, level, ks->now_ms);
    assert_ok(
        key_download_build(&ks->state, group, &ks->wrap, NULL, level, CONTACT_WHOLE, ks->now_ms, &policy));
    assert_true(deferred || has_tek(&policy, sent));
    assert_true(deferred || has_tek(&policy, next));
    assert_true(!deferred || !has_tek(&policy, next)); /* No TEK is delivered twice. */
    if (deferred && sent != next)
        assert_true(has_tek(&policy, sent));
    group_policy_close(&policy);
}

static void set_entries(struct ks *ks, size_t count)
{
    struct group_config config = group_of(ks, 1)->record.config;
    for (size_t i = 0; i < count; i++)
        config.selectors[i] = (struct selector){.src = {addr_v4(10, (uint8_t)i, 0, 0), 16},
                                                .dst = {addr_v4(10, (uint8_t)i, 0, 0), 16}};
    config.selector_count = count;
    assert_ok(set_group(ks, &config));
}

/* Returns how many TEKs were generated for the requests. */
static unsigned run_requests(struct ks *ks, uint8_t level)
{
    struct rekey_due due;
    unsigned asked = 0, made = 0;
    uint64_t end_ms = ks->now_ms + RUN_MS, over_ms = 0;
    for (; ks->now_ms < end_ms; ks->now_ms += STEP_MS) {
        const struct ks_group *group = ks_state_group(&ks->state, 1);
        if (asked < REKEYS && !timeline_has_request(group, REQUEST_REKEY)) {
            assert_ok(request_keys(ks, REQUEST_REKEY));
            asked++;
        }
        if (group->pushing && ks->now_ms >= over_ms &&
            ks->now_ms >= tek_limit_push_open_ms(group, true, ks->now_ms))
            finish_acked_push(ks);
        if (!group->pushing && is_rekey_due(ks, &due)) {
            made += due.new_tek != NEW_TEK_NONE ? 1 : 0;
            commit_due_rekey(ks);
            over_ms = ks->now_ms + STEP_MS;
        }
        check_registration(ks, level);
    }
    assert_int_equal(asked, REKEYS);
    return made;
}

static void a_new_member_can_always_read_the_others(void **state)
{
    static const struct {
        size_t entries;
        uint8_t level;
    } rows[] = {{1, PEER_LEVEL}, {51, PEER_LEVEL}, {100, PEER_LEVEL}, {256, PEER_LEVEL},
                {1, PEER_FIRST}, {50, PEER_FIRST}, {51, PEER_FIRST},  {100, PEER_FOREIGN}};
    struct ks *ks = *state;
    ks->skip_reload_check = true;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_ok(admit(ks, 1, rows[i].level));
        set_entries(ks, rows[i].entries);
        assert_true(run_requests(ks, rows[i].level) >= REKEYS);
        ks->now_ms += RUN_MS;
        while (group_of(ks, 1)->pushing)
            finish_acked_push(ks);
    }
}

static void the_most_limited_member_sets_the_number_of_slots(void **state)
{
    struct ks *ks = *state;
    set_entries(ks, 51);
    assert_int_equal(tek_limit_slots(group_of(ks, 1)), TEK_SLOTS_MAX);
    assert_ok(admit(ks, 1, PEER_LEVEL));
    assert_true(tek_limit_fits(group_of(ks, 1), 2));
    assert_ok(admit(ks, 2, PEER_FIRST));
    assert_false(tek_limit_fits(group_of(ks, 1), 2));
    set_entries(ks, 50);
    assert_int_equal(tek_limit_slots(group_of(ks, 1)), 2);
    set_entries(ks, 51);
    assert_ok(admit(ks, 2, PEER_LEVEL)); /* it was upgraded */
    assert_true(tek_limit_fits(group_of(ks, 1), 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_new_member_can_always_read_the_others, keys_setup, ks_teardown),
        cmocka_unit_test_setup_teardown(the_most_limited_member_sets_the_number_of_slots, keys_setup,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
