/* The list of entries in few octets, and how a policy with deny entries is told to members of every kind. */
#include "proto/gdoi/entry_list.h"
#include "proto/group/policy_flat.h"
#include "proto/wire/vendor_id.h"
#include "tests/lib/gdoi_fixture.h"
#include "tests/lib/policy_model.h"
#include "tests/lib/test.h"

static uint8_t buf[2 * MESSAGE_CAP];
static struct group_policy policy, got;

static struct bytes list_of(const struct selector *entries, size_t count)
{
    struct writer w = writer_over(buf, sizeof(buf));
    entry_list_encode(&w, entries, count);
    assert_ok(writer_end(&w));
    return writer_bytes(&w);
}

static void entries_take_few_octets(void **state)
{
    (void)state;
    const struct selector entries[] = {entry_of("deny tcp 0.0.0.0/0 10.1.0.0/16 0 179"),
                                       entry_of("permit ip 10.0.0.0/8 10.0.0.0/8"),
                                       entry_of("permit icmp6 2001:db8::/32 2001:db8:1::1/128")};
    assert_bytes(list_of(entries, 3), "0003"
                                      "05 06 00 10 0a01 0000 00b3"
                                      "00 00 08 0a 08 0a"
                                      "02 3a 20 20010db8 80 20010db8 00010000 00000000 00000001");
    struct selector out[POLICY_SELECTOR_MAX];
    size_t count;
    assert_ok(entry_list_decode(out, &count, list_of(entries, 3)));
    assert_int_equal(count, 3);
    for (size_t i = 0; i < 3; i++)
        assert_true(selector_equal(&out[i], &entries[i]));
}

static void lists_that_say_what_cannot_be_are_refused(void **state)
{
    (void)state;
    const struct {
        const char *octets;
        err_t err;
    } cases[] = {
        {"0001 00 00 08 0a 08 0a", E_OK},
        {"0000", E_RANGE}, /* nothing */
        {"0101", E_LIMIT}, /* 257 */
        {"0002 00 00 08 0a 08 0a", E_TRUNCATED},
        {"0001 00 00 08 0a 08 0a 00", E_TRAILING},
        {"0001 08 00 08 0a 08 0a", E_RANGE},           /* a flag that nobody knows */
        {"0001 00 00 21 0a000000 00 08 0a", E_RANGE},  /* 33 bits */
        {"0001 00 00 07 0b 08 0a", E_RANGE},           /* host bits */
        {"0001 04 01 08 0a 08 0a 0000 0035", E_RANGE}, /* a port of ICMP */
        {"", E_TRUNCATED},
    };
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        uint8_t raw[64];
        struct selector out[POLICY_SELECTOR_MAX];
        size_t count;
        assert_err(entry_list_decode(out, &count, hex(cases[i].octets, raw, sizeof(raw))), cases[i].err);
    }
}

static void set_entries(const char *const *texts, size_t count)
{
    fixture_policy(&policy);
    for (size_t i = 0; i < count; i++)
        policy.selectors[i] = entry_of(texts[i]);
    policy.selector_count = count;
}

static struct bytes sa_of(enum policy_form form)
{
    struct writer w = writer_over(buf, sizeof(buf));
    policy.form = form;
    assert_ok(group_policy_encode_sa(&policy, NULL, &w));
    return writer_bytes(&w);
}

static void assert_got_entries(void)
{
    assert_int_equal(got.selector_count, policy.selector_count);
    for (size_t i = 0; i < policy.selector_count; i++) {
        assert_true(selector_equal(&got.selectors[i], &policy.selectors[i]));
        for (size_t t = 0; t < got.tek_count; t++)
            assert_true(tek_covers(&got.teks[t], i));
    }
}

static const char *const exceptions[] = {
    "deny ospf 0.0.0.0/0 0.0.0.0/0",
    "deny ip 10.128.0.0/9 10.0.0.0/8",
    "permit ip 10.0.0.0/8 10.0.0.0/8",
};

static void members_of_any_kind_get_permits_and_ours_the_list(void **state)
{
    (void)state;
    struct gdoi_sa sa;
    set_entries(exceptions, 3);
    struct bytes body = sa_of(POLICY_FORM_SATS);
    assert_ok(gdoi_sa_decode(&sa, body));
    assert_int_equal(sa.sat_count, 1); /* 10.0.0.0/9 to 10.0.0.0/8: the network is cut out, OSPF cannot be */
    assert_bytes(sa.sats[0].src.data, "0a000000 ff800000");
    assert_int_equal(sa.sats[0].entries.attribute, SAT_ATTR_ENTRIES);
    group_policy_close(&got);
    assert_ok(group_policy_from_sa(&got, body, false, &(struct gdoi_notes){0}));
    assert_got_entries();
}

static void permits_alone_are_told_as_they_always_were(void **state)
{
    (void)state;
    struct gdoi_sa sa;
    set_entries(exceptions + 2, 1);
    assert_ok(gdoi_sa_decode(&sa, sa_of(POLICY_FORM_SATS)));
    assert_int_equal(sa.sats[0].entries.attribute, 0);
    assert_int_equal(sa.sats[0].unknown_attributes, 0);
}

static void the_list_leaves_room_for_every_key(void **state)
{
    (void)state;
    struct gdoi_sa sa;
    set_entries(exceptions, 1);
    policy.selector_count = POLICY_SELECTOR_MAX;
    for (size_t i = 0; i < POLICY_SELECTOR_MAX; i++) {
        policy.selectors[i] = entry_of("permit ip 2001:db8::/64 2001:db8::/32");
        policy.selectors[i].src.addr.bytes[7] = (uint8_t)i;
        policy.selectors[i].deny = i % 2 == 0;
    }
    for (uint8_t i = 0; i < POLICY_TEK_MAX; i++)
        fixture_tek(&policy.teks[i], i, fixture_cbc);
    policy.tek_count = POLICY_TEK_MAX;
    struct bytes body = sa_of(POLICY_FORM_LIST);
    assert_true(body.len < ISAKMP_MESSAGE_FIRST);
    assert_ok(gdoi_sa_decode(&sa, body));
    assert_int_equal(sa.sat_count, POLICY_TEK_MAX);
    group_policy_close(&got);
    assert_ok(group_policy_from_sa(&got, body, false, &(struct gdoi_notes){0}));
    assert_int_equal(got.tek_count, POLICY_TEK_MAX);
    assert_got_entries();
}

static void replay_protection_may_have_our_number(void **state)
{
    (void)state;
    set_entries(exceptions, 3);
    policy.time = (struct policy_time){.attribute = SAT_ATTR_ENTRIES, .window_ms = 1000, .pseudotime_us = 5};
    group_policy_close(&got);
    assert_ok(group_policy_from_sa(&got, sa_of(POLICY_FORM_SATS), false, &(struct gdoi_notes){0}));
    assert_got_entries();
    assert_int_equal(got.time.attribute, SAT_ATTR_ENTRIES);
    assert_int_equal(got.time.window_ms, 1000);
}

static void each_key_has_its_own_anti_replay_terms(void **state)
{
    (void)state;
    set_entries(exceptions, 3);
    policy.time =
        (struct policy_time){.attribute = SAT_ATTR_TEK_REPLAY, .window_ms = 4000, .pseudotime_us = 5};
    policy.tek_count = 2;
    policy.teks[0].suite = (struct esp_suite){ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    policy.teks[1] =
        (struct tek){.spi = policy.teks[0].spi + 1, .suite = policy.teks[0].suite, .lifetime_s = 9};
    policy.teks[0].replay = tek_replay_plan(REPLAY_OFF, 0, 0);
    policy.teks[1].replay = tek_replay_plan(REPLAY_IN_SEQUENCE, 4000, 3600);
    group_policy_close(&got);
    assert_ok(group_policy_from_sa(&got, sa_of(POLICY_FORM_SATS), false, &(struct gdoi_notes){0}));
    assert_int_equal(got.time.attribute, SAT_ATTR_TEK_REPLAY);
    assert_int_equal(got.teks[0].replay.format, REPLAY_OFF);
    assert_int_equal(got.teks[1].replay.slot_us, policy.teks[1].replay.slot_us);
    /* A member would repeat nonces if it set the counter of such a key. */
    policy.teks[1].suite = (struct esp_suite){ESP_AES_GCM_16, 256, AUTH_NONE};
    group_policy_close(&got);
    assert_err(group_policy_from_sa(&got, sa_of(POLICY_FORM_SATS), false, &(struct gdoi_notes){0}),
               E_UNSUPPORTED);
}

/* What a build of before does with such a message: an attribute that it does not know is no reason to refuse. */
static void who_does_not_know_the_list_goes_by_the_permits(void **state)
{
    (void)state;
    struct gdoi_sa sa;
    uint8_t again[MESSAGE_CAP];
    set_entries(exceptions, 3);
    assert_ok(gdoi_sa_decode(&sa, sa_of(POLICY_FORM_SATS)));
    sa.sats[0].entries.attribute = 0;
    struct writer w = writer_over(again, sizeof(again));
    gdoi_sa_encode(&w, &sa);
    group_policy_close(&got);
    assert_ok(group_policy_from_sa(&got, writer_bytes(&w), false, &(struct gdoi_notes){0}));
    assert_int_equal(got.selector_count, 1);
    assert_int_equal(got.selectors[0].src.bits, 9);
    assert_false(got.selectors[0].deny);
}

static size_t room(size_t permits, bool six, uint8_t level)
{
    struct selector entries[POLICY_SELECTOR_MAX];
    for (size_t i = 0; i < permits; i++) {
        entries[i] = entry_of(six ? "permit ip 2001:db8::/64 ::/0" : "permit ip 10.0.0.0/24 0.0.0.0/0");
        entries[i].src.addr.bytes[six ? 7 : 2] = (uint8_t)i;
    }
    return policy_teks_room(entries, permits, level);
}

static void so_many_keys_fit_for_each_kind_of_member(void **state)
{
    (void)state;
    assert_int_equal(room(1, false, PEER_FIRST), 8);
    assert_int_equal(room(12, false, PEER_FIRST), 8);
    assert_int_equal(room(50, false, PEER_FIRST), 2);
    assert_int_equal(room(51, false, PEER_FIRST), 1);
    assert_int_equal(room(256, false, PEER_FIRST), 1);
    assert_int_equal(room(43, true, PEER_FIRST), 2);
    assert_int_equal(room(44, true, PEER_FIRST),
                     1); /* 100 SATs would fit, and the message would be too long */
    assert_int_equal(room(256, true, PEER_ENTRIES), 8);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_take_few_octets),
        cmocka_unit_test(lists_that_say_what_cannot_be_are_refused),
        cmocka_unit_test(members_of_any_kind_get_permits_and_ours_the_list),
        cmocka_unit_test(permits_alone_are_told_as_they_always_were),
        cmocka_unit_test(the_list_leaves_room_for_every_key),
        cmocka_unit_test(replay_protection_may_have_our_number),
        cmocka_unit_test(each_key_has_its_own_anti_replay_terms),
        cmocka_unit_test(who_does_not_know_the_list_goes_by_the_permits),
        cmocka_unit_test(so_many_keys_fit_for_each_kind_of_member),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
