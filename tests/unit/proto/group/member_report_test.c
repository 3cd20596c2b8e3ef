/* What a member tells of itself, and the answer: to the octet, there and back, and what is none. */
#include <string.h>

#include "proto/group/member_report.h"
#include "tests/lib/test.h"

static uint8_t buffer[REPORT_LEN_MAX + 16];

static struct member_report report(void)
{
    struct member_report r = {.number = 0x01020304,
                              .group = identity_from_number(3333),
                              .build = {2, {1, 4, 9}},
                              .datapath = REPORT_DATAPATH_FAILED,
                              .seq = 7,
                              .lacks_spi = 0x1001,
                              .backend = "xfrm",
                              .why = "no ESP",
                              .failure = "late"};
    memset(r.kek_spi, 0xaa, sizeof(r.kek_spi));
    r.wall_s = 0x6a8b9cad;
    return r;
}

static struct bytes encoded(const struct member_report *r)
{
    struct writer w = writer_over(buffer, sizeof(buffer));
    member_report_encode(&w, r);
    assert_ok(writer_end(&w));
    return writer_bytes(&w);
}

static void assert_says(const struct member_report *r, struct bytes data)
{
    uint8_t again[REPORT_LEN_MAX];
    struct writer w = writer_over(again, sizeof(again));
    member_report_encode(&w, r);
    assert_true(bytes_equal(writer_bytes(&w), data));
}

static void a_report_is_read_as_it_was_written(void **state)
{
    (void)state;
    struct member_report told = report(), heard;
    struct bytes data = encoded(&told);
    assert_bytes(
        data, "71756f7261746532 01020304 0b 04 00000d05 02010409 02 aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa 00000007"
              "00001001 04 7866726d 06 6e6f20455350 04 6c617465 000000006a8b9cad");
    assert_ok(member_report_decode(&heard, data));
    assert_says(&heard, data);
    assert_string_equal(heard.why, "no ESP");
    memset(buffer + data.len, 0x55, 16); /* what a later build adds */
    assert_ok(member_report_decode(&heard, (struct bytes){buffer, data.len + 16}));
    assert_says(&heard, data);
}

static void texts_are_always_one_line_and_fit(void **state)
{
    (void)state;
    struct member_report told = report(), heard;
    memset(told.why, 'x', sizeof(told.why)); /* without an end */
    strcpy(told.failure, "a\nb\x01\xff");
    assert_ok(member_report_decode(&heard, encoded(&told)));
    assert_int_equal(strlen(heard.why), REPORT_TEXT_MAX - 1);
    assert_string_equal(heard.failure, "a?b??");
    told.group.len = ID_DATA_MAX;
    memset(told.backend, 'y', sizeof(told.backend));
    memset(told.failure, 'z', sizeof(told.failure));
    assert_in_range(encoded(&told).len, 1, REPORT_LEN_MAX);
}

static void what_is_no_report_is_refused(void **state)
{
    (void)state;
    struct member_report told = report(), heard;
    struct bytes data = encoded(&told);
    const size_t first_len = data.len - 8; /* the first builds told no clock */
    for (size_t len = 0; len < first_len; len++)
        assert_int_not_equal(member_report_decode(&heard, (struct bytes){data.data, len}), E_OK);
    assert_ok(member_report_decode(&heard, (struct bytes){data.data, first_len}));
    assert_int_equal(heard.wall_s, 0);
    buffer[first_len - 1] = '\n'; /* would be a line of its own in a log */
    assert_err(member_report_decode(&heard, data), E_RANGE);
    data = encoded(&told);
    buffer[7] = '1';
    assert_err(member_report_decode(&heard, data), E_UNSUPPORTED);
    data = encoded(&told);
    buffer[22] = 99; /* a state that this build does not know */
    assert_ok(member_report_decode(&heard, data));
    assert_int_equal(heard.datapath, REPORT_DATAPATH_UNKNOWN);
    assert_string_equal(report_datapath_name((enum report_datapath)99), "unknown");
}

static void an_answer_is_read_as_it_was_written(void **state)
{
    (void)state;
    struct report_answer told = {.number = 0x01020304,
                                 .seq = 8,
                                 .register_again = true,
                                 .wall_s = 1798030800},
                         heard;
    struct writer w = writer_over(buffer, sizeof(buffer));
    memset(told.kek_spi, 0xbb, sizeof(told.kek_spi));
    report_answer_encode(&w, &told);
    assert_ok(writer_end(&w));
    assert_int_equal(w.len, REPORT_ANSWER_LEN);
    assert_ok(report_answer_decode(&heard, writer_bytes(&w)));
    assert_int_equal(heard.number, told.number);
    assert_int_equal(heard.seq, 8);
    assert_memory_equal(heard.kek_spi, told.kek_spi, KEK_SPI_LEN);
    assert_true(heard.register_again);
    assert_int_equal(heard.wall_s, told.wall_s);
    assert_ok(report_answer_decode(
        &heard, (struct bytes){buffer, w.len - 8})); /* a build from before it told its time */
    assert_int_equal(heard.wall_s, 0);
    for (size_t len = 0; len < w.len - 8; len++)
        assert_int_not_equal(report_answer_decode(&heard, (struct bytes){buffer, len}), E_OK);
}

static void the_lack_of_a_quorum_is_sent_with_or_without_a_directive(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 8; i++) {
        struct report_answer sent = {
            .no_quorum = i % 2 != 0, .keys.spread_ms = i & 2, .pseudotime_us = i & 4};
        struct report_answer received;
        struct writer w = writer_over(buffer, sizeof(buffer));
        report_answer_encode(&w, &sent);
        assert_ok(report_answer_decode(&received, writer_bytes(&w)));
        assert_int_equal(received.no_quorum, sent.no_quorum);
        assert_int_equal(received.keys.spread_ms, sent.keys.spread_ms);
        assert_int_equal(received.pseudotime_us, sent.pseudotime_us);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_report_is_read_as_it_was_written),
        cmocka_unit_test(texts_are_always_one_line_and_fit),
        cmocka_unit_test(what_is_no_report_is_refused),
        cmocka_unit_test(an_answer_is_read_as_it_was_written),
        cmocka_unit_test(the_lack_of_a_quorum_is_sent_with_or_without_a_directive),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
