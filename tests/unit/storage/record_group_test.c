/* record_group_test.c - the row of a group, and what it was in the builds before. */
#include "storage/crc32c.h"
#include "storage/record.h"
#include "tests/lib/test.h"
#include "tests/unit/storage/random_record.h"

enum { ROUNDS = 200 };

static void the_largest_group_fits_into_a_row(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 7);
    static struct group_record g;
    g = draw_group(&d);
    g.has_kek = g.has_previous_kek = true;
    g.kek = g.previous_kek = draw_kek(&d);
    g.kek.iv_key.len = WRAPPED_MAX;
    g.tek_count = GROUP_TEK_MAX;
    for (size_t i = 0; i < GROUP_TEK_MAX; i++) {
        g.teks[i] = draw_tek(&d);
        g.teks[i].key.len = g.teks[i].integrity.len = WRAPPED_MAX;
    }
    g.runway_count = RUNWAY_MAX;
    for (size_t i = 0; i < RUNWAY_MAX; i++)
        g.runway[i] = g.teks[i];
    g.config.selector_count = POLICY_SELECTOR_MAX;
    for (size_t i = 0; i < POLICY_SELECTOR_MAX; i++)
        g.config.selectors[i].src.addr.family = g.config.selectors[i].dst.addr.family = AF_INET6;
    g.config.rule_count = GROUP_RULES_LEN_MAX / (3 + ID_DATA_MAX);
    for (size_t i = 0; i < g.config.rule_count; i++)
        g.config.rules[i] = (struct member_rule){.identity = {.type = ID_FQDN, .len = ID_DATA_MAX}};
    static uint8_t row[RECORD_LEN_MAX];
    struct writer w = writer_over(row, sizeof(row));
    group_record_encode(&w, &g);
    assert_ok(writer_end(&w));
}

/* Version 1 ended behind rekeys_sent: 8 octets of pseudotime base, and one each for the two counts, came
 * later. */
static void a_group_row_of_the_first_version_is_read_without_a_runway(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 10);
    static uint8_t row[RECORD_LEN_MAX];
    static struct group_record g, out;
    g = draw_group(&d);
    g.runway_count = 0;
    struct writer w = writer_over(row, sizeof(row));
    group_record_encode(&w, &g);
    row[0] = 1;
    assert_err(group_record_decode(&out, writer_bytes(&w)), E_TRAILING);
    assert_ok(group_record_decode(&out, (struct bytes){row, w.len - 10}));
    assert_int_equal(out.runway_count, 0);
    assert_int_equal(out.config.runway, 0);
    assert_int_equal(out.rekeys_sent, g.rekeys_sent);
    assert_int_equal(out.sid_epoch, g.sid_epoch);
}

static struct group_record unicast_group(void)
{
    struct group_record g = {
        .id = 7, .policy_version = 2, .distributed_version = 2, .generation = 3, .seq = 9, .has_kek = true};
    snprintf(g.config.name, sizeof(g.config.name), "G1");
    g.config.identity = identity_from_number(3333);
    g.config.server_addr = addr_v4(10, 1, 11, 2);
    g.config.kek_lifetime_s = 86400;
    g.config.ack = KEK_ACK_SHA256;
    g.config.sid_bits = 16;
    g.config.replay_window_ms = 1000;
    g.config.replay_attribute = 32001;
    g.kek = (struct kek_record){
        .generation = 3, .ack = KEK_ACK_SHA256, .lifetime_s = 86400, .iv_key = {.len = 3, .data = {1, 2, 3}}};
    return g;
}

/* Length and checksum are those of the builds before there were multicast rekeys. */
static void a_group_with_unicast_rekeys_is_the_row_that_it_always_was(void **state)
{
    (void)state;
    static uint8_t row[RECORD_LEN_MAX];
    static struct group_record g, out;
    g = unicast_group();
    struct writer w = writer_over(row, sizeof(row));
    group_record_encode(&w, &g);
    assert_int_equal(w.len, 154);
    assert_int_equal(crc32c(0, writer_bytes(&w)), 0xc02c7a3b);
    assert_ok(group_record_decode(&out, writer_bytes(&w)));
    assert_int_equal(out.config.rekey_group.addr.family, 0);
    assert_int_equal(out.kek.group.addr.family, 0);
}

static struct selector network(uint8_t third, uint8_t protocol)
{
    return (struct selector){.src = {addr_v4(10, 1, third, 0), 24},
                             .dst = {addr_v4(10, 0, 0, 0), 8},
                             .protocol = protocol,
                             .dst_port = protocol == 0 ? 0 : 443};
}

/* The same for a policy that permits only, and what deny entries add to it. */
static void entries_that_permit_are_the_row_that_they_always_were(void **state)
{
    (void)state;
    static uint8_t row[RECORD_LEN_MAX];
    static struct group_record g, out;
    g = unicast_group();
    g.config.selector_count = 9;
    for (uint8_t i = 0; i < 9; i++)
        g.config.selectors[i] = network(i, i % 2 == 0 ? 0 : 6);
    assert_int_equal(group_config_level(&g.config), 1);
    struct writer w = writer_over(row, sizeof(row));
    group_record_encode(&w, &g);
    assert_int_equal(w.len, 307);
    assert_int_equal(crc32c(0, writer_bytes(&w)), 0x3a2542c8);
    size_t len = w.len;
    g.config.selectors[0].deny = g.config.selectors[8].deny = true;
    assert_int_equal(group_config_level(&g.config), 2);
    w = writer_over(row, sizeof(row));
    group_record_encode(&w, &g);
    assert_int_equal(w.len, len + 2);
    assert_ok(group_record_decode(&out, writer_bytes(&w)));
    assert_true(group_config_equal(&g.config, &out.config));
    out.config.selectors[8].deny = false;
    assert_false(group_config_equal(&g.config, &out.config));
}

/* One state has one row: servers compare theirs. */
static void denies_behind_the_last_entry_or_none_at_all_are_refused(void **state)
{
    (void)state;
    uint8_t raw[1024];
    struct group_config in = {.name = "G1", .identity = {.type = ID_FQDN, .len = 1}, .selector_count = 2},
                        out;
    in.selectors[0] = in.selectors[1] = network(1, 0);
    in.selectors[1].deny = true;
    struct writer w = writer_over(raw, sizeof(raw));
    group_config_encode(&w, &in);
    const struct {
        uint8_t bits;
        err_t err;
    } cases[] = {{2, E_OK}, {1, E_OK}, {3, E_OK}, {0, E_RANGE}, {4, E_RANGE}, {0x82, E_RANGE}};
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        raw[w.len - 1] = cases[i].bits;
        struct reader r = reader_over(writer_bytes(&w));
        group_config_decode(&r, &out);
        assert_err(reader_end(&r), cases[i].err);
    }
}

static void a_rekey_address_that_is_no_multicast_group_is_refused(void **state)
{
    (void)state;
    static uint8_t row[RECORD_LEN_MAX];
    static struct group_record g, out;
    g = unicast_group();
    const struct endpoint good = {addr_v4(239, 1, 1, 1), 848};
    const struct endpoint bad[] = {{addr_v4(10, 1, 1, 1), 848}, {addr_v4(239, 1, 1, 1), 0}};
    for (size_t i = 0; i <= 2 * ARRAY_LEN(bad); i++) {
        g.config.rekey_group = i < ARRAY_LEN(bad) ? bad[i] : good;
        g.kek.group = i >= ARRAY_LEN(bad) && i < 2 * ARRAY_LEN(bad) ? bad[i - ARRAY_LEN(bad)] : good;
        struct writer w = writer_over(row, sizeof(row));
        group_record_encode(&w, &g);
        assert_err(group_record_decode(&out, writer_bytes(&w)), i < 2 * ARRAY_LEN(bad) ? E_RANGE : E_OK);
    }
    assert_true(endpoint_equal(&out.config.rekey_group, &good));
    assert_true(endpoint_equal(&out.kek.group, &good));
}

static void configs_differ_if_any_field_does(void **state)
{
    (void)state;
    struct draw d;
    draw_init(&d, 9);
    static struct group_config a, b;
    for (int round = 0; round < ROUNDS; round++) {
        a = draw_config(&d);
        b = a;
        assert_true(group_config_equal(&a, &b));
        switch (round % 9) {
        case 0:
            b.name[0] ^= 1;
            break;
        case 1:
            b.deactivation_s ^= 1;
            break;
        case 2:
            b.dialect.ack_short_length = !b.dialect.ack_short_length;
            break;
        case 3:
            b.suite.key_bits ^= 64;
            break;
        case 4:
            b.identity.data[0] ^= 1;
            break;
        case 5:
            b.selector_count = a.selector_count == 0 ? 1 : a.selector_count - 1;
            break;
        case 6:
            b.rule_count = a.rule_count == 0 ? 1 : a.rule_count - 1;
            break;
        case 7:
            b.rekey_group.port ^= 1;
            break;
        default:
            b.tek_lifetime_s++;
        }
        assert_false(group_config_equal(&a, &b));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_largest_group_fits_into_a_row),
        cmocka_unit_test(a_group_row_of_the_first_version_is_read_without_a_runway),
        cmocka_unit_test(a_group_with_unicast_rekeys_is_the_row_that_it_always_was),
        cmocka_unit_test(entries_that_permit_are_the_row_that_they_always_were),
        cmocka_unit_test(denies_behind_the_last_entry_or_none_at_all_are_refused),
        cmocka_unit_test(a_rekey_address_that_is_no_multicast_group_is_refused),
        cmocka_unit_test(configs_differ_if_any_field_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
