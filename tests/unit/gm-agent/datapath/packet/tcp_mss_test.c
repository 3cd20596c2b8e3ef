/* The MSS limit, and clamping in well-formed and malformed TCP headers. */
#include "gm-agent/datapath/packet/tcp_mss.h"

#include "gm-agent/datapath/packet/ip_sum.h"
#include "tests/unit/gm-agent/datapath/user/esp_side.h"

enum { OPTIONS_AT = 40, OPTIONS_LEN = 8, SYN_LEN = OPTIONS_AT + OPTIONS_LEN };

static void the_margin_applies_unless_an_mtu_is_configured(void **state)
{
    (void)state;
    assert_int_equal(tcp_mss_limit(AF_INET, 1500, 0), 1360);
    assert_int_equal(tcp_mss_limit(AF_INET, 1492, 0), 1352);
    assert_int_equal(tcp_mss_limit(AF_INET6, 1500, 0), 1320);
    assert_int_equal(tcp_mss_limit(AF_INET6, 1380, 0), 1220);
    assert_int_equal(tcp_mss_limit(AF_INET, 68, 0), 536);
    assert_int_equal(tcp_mss_limit(AF_INET, 1500, 1438), 1398);
}

static void only_a_higher_mss_changes_and_the_checksum_follows(void **state)
{
    static const struct {
        uint8_t before[OPTIONS_LEN], after[OPTIONS_LEN];
    } rows[] = {
        {{2, 4, 0x05, 0xb4}, {2, 4, 0x05, 0x50}},
        {{1, 2, 4, 0x05, 0xb4}, {1, 2, 4, 0x05, 0x50}},
        {{1, 1, 4, 2, 2, 4, 0xff, 0xff}, {1, 1, 4, 2, 2, 4, 0x05, 0x50}},
        {{2, 4, 0x02, 0x18}, {2, 4, 0x02, 0x18}},
        {{2, 4, 0x05, 0xb4, 29, 4}, {2, 4, 0x05, 0xb4, 29, 4}},
        {{8, 0, 2, 4, 0x05, 0xb4}, {8, 0, 2, 4, 0x05, 0xb4}},
        {{1, 1, 1, 1, 1, 2, 4, 0xff}, {1, 1, 1, 1, 1, 2, 4, 0xff}},
    };
    (void)state;
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        uint8_t raw[SYN_LEN] = {0x45, [3] = SYN_LEN, [9] = 6, [32] = 0x70, 0x02, [36] = 0x12, 0x34};
        const struct bytes tcp = {raw + IP_HEADER_LEN, SYN_LEN - IP_HEADER_LEN};
        struct ip_packet packet;
        memcpy(raw + OPTIONS_AT, rows[i].before, OPTIONS_LEN);
        const uint16_t sum = ip_sum_fold(ip_sum(0, tcp));
        assert_int_equal(ip_packet_decode(&packet, BYTES_OF(raw)), E_OK);
        assert_true(tcp_mss_is_syn(&packet));
        tcp_mss_clamp(&packet, raw, 1360);
        assert_memory_equal(raw + OPTIONS_AT, rows[i].after, OPTIONS_LEN);
        assert_int_equal(ip_sum_fold(ip_sum(0, tcp)), sum);
        raw[32] = 0x80; /* The header is longer than the packet. */
        assert_false(tcp_mss_is_syn(&packet));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_margin_applies_unless_an_mtu_is_configured),
        cmocka_unit_test(only_a_higher_mss_changes_and_the_checksum_follows),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
