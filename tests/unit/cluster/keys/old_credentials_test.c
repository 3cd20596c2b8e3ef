/* Counts the group resets that replaced keys and expired certificates cause. The test acts as the primary. */
#include "cluster/keys/old_credentials.h"
#include "cluster/state/ks_claim.h"
#include "tests/unit/cluster/keys/keys_fixture.h"

enum { FLEET = 5000, MINUTE_MS = 60000, HOUR_MS = 60 * MINUTE_MS, DAY_S = 86400, YEAR_S = 365 * DAY_S };

static struct ks *ks;
static struct router {
    uint64_t serial, until_s;
} routers[FLEET];
static unsigned router_count, resets;

static uint64_t now_s(void)
{
    return ks->now_ms / 1000;
}

static void register_router(unsigned n)
{
    const struct group_record *group = &group_of(ks, 1)->record;
    const struct addr addr = addr_v4(10, 2, (uint8_t)(n >> 8), (uint8_t)n);
    struct cmd_member_admitted c = {.registered = {1,
                                                   identity_from_addr(&addr),
                                                   {addr, 848},
                                                   .offered_generation = group->generation,
                                                   .offered_seq = group->seq},
                                    .proof = PROOF_CERT,
                                    .proof_mark = routers[n].serial,
                                    .path = {.until_s = routers[n].until_s, .cas[0].id = 1}};
    c.proof_tag = ks_claim_tag(&ks->state, c.proof, &addr);
    assert_ok(apply(ks, &(struct command){.type = CMD_MEMBER_ADMITTED, .u.member_admitted = c}));
}

static void install_certificate(unsigned n, uint64_t until_s)
{
    static uint64_t serial;
    routers[n] = (struct router){++serial, until_s};
    router_count += n == router_count;
    register_router(n);
}

static err_t request_reset(void)
{
    return apply(ks, &(struct command){.type = CMD_OLD_CREDENTIALS, .u.old_credentials.group_id = 1});
}

/* After a reset, the routers with a valid certificate register again. */
static void pass(uint64_t ms)
{
    struct rekey_due due;
    ks->now_ms += ms;
    if (old_credentials_need_reset(&ks->state, group_of(ks, 1), ks->now_ms))
        assert_ok(request_reset());
    while (is_rekey_due(ks, &due)) {
        bool is_reset = commit_due_rekey(ks).is_reset;
        resets += is_reset;
        for (unsigned n = 0; n < router_count && is_reset; n++)
            if (routers[n].until_s > now_s())
                register_router(n);
        if (group_of(ks, 1)->pushing)
            finish_acked_push(ks);
    }
}

/* No KEK is renewed during a test. */
static int open_at(void **state, uint32_t level)
{
    if (ks_setup_ready(state) != 0)
        return -1;
    ks = *state;
    ks->skip_reload_check = true;
    router_count = resets = 0;
    struct group_config config = test_config("blue", 3333);
    config.kek_lifetime_s = YEAR_S;
    config.tek_lifetime_s = 10 * DAY_S;
    assert_ok(ks_raise_level(ks, level));
    assert_ok(set_group(ks, &config));
    commit_due_rekey(ks);
    return 0;
}

static int setup(void **state)
{
    return open_at(state, CLUSTER_LEVEL);
}

static int setup_previous_level(void **state)
{
    return open_at(state, OLD_CREDENTIALS_LEVEL - 1);
}

/* The certificates expire evenly over ten days, and each is renewed 30 days before. */
static void renewing_5000_certificates_early_causes_one_reset(UNUSED void **state)
{
    for (unsigned n = 0; n < FLEET; n++)
        install_certificate(n, now_s() + UINT64_C(30) * DAY_S + (uint64_t)n * 10 * DAY_S / FLEET);
    for (unsigned hour = 0, next = 0; hour < 45 * 24; hour++) {
        for (; next < FLEET && routers[next].until_s <= now_s() + UINT64_C(30) * DAY_S; next++)
            install_certificate(next, now_s() + YEAR_S);
        pass(HOUR_MS);
        assert_int_equal(resets, hour + 1 >= 30 * 24);
    }
    assert_false(old_credentials_hold_kek(&ks->state, group_of(ks, 1), ks->now_ms));
}

/* The certificates expire evenly over half an hour, and each is renewed in its last minute. */
static void renewing_5000_certificates_late_causes_one_reset_in_13_minutes(UNUSED void **state)
{
    for (unsigned n = 0; n < FLEET; n++)
        install_certificate(n, now_s() + 60 + n * 1800 / FLEET);
    for (unsigned minute = 0, next = 0; minute < 90; minute++) {
        for (; next < FLEET && routers[next].until_s <= now_s() + 60; next++)
            install_certificate(next, now_s() + YEAR_S);
        pass(MINUTE_MS);
        assert_int_equal(resets, 1 + (minute >= 13) + (minute >= 26) + (minute >= 39));
    }
    assert_false(old_credentials_hold_kek(&ks->state, group_of(ks, 1), ks->now_ms));
}

static void expiry_resets_the_group_unless_most_members_expire_together(void **state)
{
    for (unsigned members = 1; members <= 5; members++) {
        for (unsigned expiring = 0; expiring <= members; expiring++) {
            assert_int_equal(setup(state), 0);
            for (unsigned n = 0; n < members; n++)
                install_certificate(n, now_s() + (n < expiring ? 60 : YEAR_S));
            pass(MINUTE_MS - 1);
            assert_int_equal(resets, 0);
            pass(1);
            assert_int_equal(resets, expiring == 1 || (expiring > 1 && 2 * expiring <= members));
            ks_teardown(state);
        }
    }
}

static void the_gap_is_stored_and_only_such_a_reset_starts_it(UNUSED void **state)
{
    ks->skip_reload_check = false;
    install_certificate(0, now_s() + YEAR_S);
    install_certificate(1, now_s() + 180);
    install_certificate(2, now_s() + 181);
    assert_ok(request_keys(ks, REQUEST_RESET));
    for (unsigned minute = 0; minute <= 3; minute++)
        pass(minute == 0 ? 0 : MINUTE_MS);
    assert_int_equal(resets, 2);
    for (unsigned minute = 1; minute <= 13; minute++) {
        assert_ok(request_reset()); /* A new primary's proposal cannot shorten the gap. */
        pass(MINUTE_MS);
        assert_int_equal(resets, 2 + (minute == 13));
    }
}

static void a_secret_replaced_while_the_holders_are_unknown_resets_the_group(UNUSED void **state)
{
    struct command key = {.type = CMD_PSK_SET, .u.psk_set.psk = {.peer = {addr_v4(10, 9, 9, 9), 32}}};
    key.u.psk_set.psk.psk.len = 40;
    ks->skip_reload_check = false;
    for (unsigned step = 0; step < 3; step++) { /* The key is added, and then replaced twice. */
        if (step == 2)
            assert_ok(apply(ks, &(struct command){.type = CMD_HOLDERS_UNKNOWN,
                                                  .u.holders_unknown.since_ms = ks->now_ms}));
        key.u.psk_set.psk.psk.data[0]++;
        assert_ok(apply(ks, &key));
        pass(MINUTE_MS);
        assert_int_equal(resets, step == 2);
    }
    pass(HOUR_MS);
    assert_int_equal(resets, 1);
}

static void the_previous_level_waits_for_the_kek_renewal(UNUSED void **state)
{
    install_certificate(0, now_s() + 60);
    pass(HOUR_MS);
    assert_int_equal(resets, 0);
    assert_ok(ks_raise_level(ks, CLUSTER_LEVEL));
    pass(0);
    assert_int_equal(resets, 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, ks_teardown)
    const struct CMUnitTest tests[] = {
        TEST(renewing_5000_certificates_early_causes_one_reset),
        TEST(renewing_5000_certificates_late_causes_one_reset_in_13_minutes),
        cmocka_unit_test(expiry_resets_the_group_unless_most_members_expire_together),
        TEST(the_gap_is_stored_and_only_such_a_reset_starts_it),
        TEST(a_secret_replaced_while_the_holders_are_unknown_resets_the_group),
        cmocka_unit_test_setup_teardown(the_previous_level_waits_for_the_kek_renewal, setup_previous_level,
                                        ks_teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
