/* coop-learn against an end of ours that plays the key server. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#include "tests/unit/proto/ike/exchange.h"
#include "tools/coop-learn/transcript.h"

static const struct addr server = {AF_INET, {10, 1, 11, 2}}, self = {AF_INET, {10, 1, 13, 2}},
                         stranger = {AF_INET, {10, 1, 13, 3}};
static struct exchange ex;
static struct learn *learn;
static struct learn_seen seen;
static struct bytes reply;

static void open_learn(bool begins)
{
    exchange_defaults(&ex, "aes128-sha1-modp1024", 5);
    const struct learn_terms terms = {.local = self,
                                      .peers = {server},
                                      .peer_count = 1,
                                      .psk = bytes_of_text(EXCHANGE_PSK),
                                      .begin = begins,
                                      .doi = DOI_GDOI,
                                      .rng = &ex.rng};
    assert_ok(learn_open(&learn, &terms));
}

static int teardown(void **state)
{
    (void)state;
    learn_free(learn);
    exchange_close(&ex);
    learn = NULL;
    return 0;
}

static struct bytes hand_over(struct bytes datagram)
{
    assert_ok(learn_datagram(learn, &server, datagram, 1000, &seen, &reply));
    assert_int_equal(seen.err, E_OK);
    return reply;
}

/* The key server begins, as routers do. */
static void meet(void)
{
    static struct datagram out;
    struct mm_effects effects;
    const struct mm_event start = {.kind = MM_EVENT_START};
    open_learn(false);
    ex.params_i.local_id = identity_from_addr(&server);
    ex.params_i.peer_id = identity_from_addr(&self);
    exchange_start(&ex);
    assert_ok(exchange_event(&ex.i, &start, &out, &effects));
    while (!effects.established)
        assert_ok(exchange_feed(&ex.i, hand_over(datagram_view(&out)), &out, &effects));
    assert_true(seen.established);
    assert_int_equal(seen.suite.hash, HASH_SHA1);
}

static struct bytes notify(uint32_t message_id, uint16_t type, struct bytes data)
{
    static uint8_t buf[2048];
    struct writer w = writer_over(buf, sizeof(buf));
    assert_ok(informational_notify(&ex.i.sa, message_id, type, data, &w));
    return writer_bytes(&w);
}

static void what_a_key_server_says_is_opened(void **state)
{
    (void)state;
    meet();
    assert_int_equal(hand_over(notify(77, 40000, bytes_of_text("state of the group"))).len, 0);
    assert_true(seen.opened);
    assert_int_equal(seen.hash, HASH_GOOD);
    struct payload_list list;
    assert_ok(payload_list_decode(&list, seen.header.next_payload, seen.clear));
    assert_int_equal(list.items[1].type, PAYLOAD_NOTIFY);
    assert_memory_equal(list.items[1].body.data + 24, "state of the group", 18);
}

static void signs_of_life_are_answered(void **state)
{
    (void)state;
    uint8_t buf[256], plain[256];
    struct writer w = writer_over(buf, sizeof(buf));
    struct isakmp_header header;
    struct informational info;
    struct bytes body;
    meet();
    assert_ok(informational_dpd(&ex.i.sa, 78, false, 4711, &w));
    struct bytes answer = hand_over(writer_bytes(&w));
    assert_true(seen.dpd);
    assert_ok(isakmp_header_decode(&header, &body, answer));
    assert_ok(informational_open(&ex.i.sa, &header, body, plain, &info));
    assert_int_equal(info.kind, INFO_DPD_ACK);
    assert_int_equal(info.dpd_seq, 4711);
}

static void strangers_get_nothing(void **state)
{
    (void)state;
    static struct datagram out;
    struct mm_effects effects;
    const struct mm_event start = {.kind = MM_EVENT_START};
    open_learn(false);
    exchange_start(&ex);
    assert_ok(exchange_event(&ex.i, &start, &out, &effects));
    assert_err(learn_datagram(learn, &stranger, datagram_view(&out), 1000, &seen, &reply), E_NOT_AUTHORIZED);
    assert_int_equal(reply.len, 0);
}

static void it_can_begin_itself(void **state)
{
    (void)state;
    static struct datagram out;
    struct mm_effects effects = {0};
    struct bytes datagram, again;
    size_t peer;
    open_learn(true);
    ike_policy_default(&ex.policy_r);
    exchange_start(&ex);
    assert_true(learn_tick(learn, 1000, &peer, &datagram));
    assert_false(learn_tick(learn, 1000, &peer, &again));
    assert_true(learn_tick(learn, 1000 + LEARN_REPEAT_MS, &peer, &again)); /* nobody answered */
    assert_int_equal(again.len, datagram.len);
    while (!effects.established) {
        assert_ok(exchange_feed(&ex.r, again, &out, &effects));
        again = hand_over(datagram_view(&out));
    }
    assert_true(seen.established);
    assert_false(learn_tick(learn, 100000, &peer, &datagram));
}

static void damage_is_written_down_and_harms_nothing(void **state)
{
    (void)state;
    meet();
    struct bytes good = notify(79, 40000, bytes_of_text("state"));
    uint8_t bad[2048];
    for (size_t i = 0; i < good.len; i++) {
        memcpy(bad, good.data, good.len);
        bad[i] ^= 0x55;
        if (learn_datagram(learn, &server, (struct bytes){bad, good.len}, 1000, &seen, &reply) == E_OK &&
            seen.header.message_id == 79)
            assert_true(!seen.opened || seen.hash != HASH_GOOD || i < ISAKMP_HEADER_LEN);
    }
    hand_over(notify(80, 40000, bytes_of_text("state")));
    assert_int_equal(seen.hash, HASH_GOOD);
}

static void write_one(FILE *to, uint32_t message_id, struct bytes data)
{
    hand_over(notify(message_id, 40000, data));
    assert_ok(transcript_write(to, &seen, &server, message_id, 1800000000000, "a \"note\""));
    rewind(to);
}

static void the_octets_that_changed_are_shown(void **state)
{
    (void)state;
    static const struct {
        const char *a, *b, *told;
    } cases[] = {
        {"priority 100 of 3", "priority 101 of 3",
         "payload 2, NOTIFY: 41 bytes, 41 bytes\n  at 35: 30, 31\n"},
        {"100 of 3", "101 of 4", "payload 2, NOTIFY: 32 bytes, 32 bytes\n  at 26: 30, 31\n  at 31: 33, 34\n"},
        {"name is G1.", "name is GROUP1.", "payload 2, NOTIFY: 35 bytes, 39 bytes\n  at 33: , 524f5550\n"},
        {"same", "same", ""},
    };
    meet();
    for (size_t i = 0; i < ARRAY_LEN(cases); i++) {
        char told[512] = "";
        bool differs;
        FILE *a = tmpfile(), *b = tmpfile(), *out = fmemopen(told, sizeof(told), "w");
        write_one(a, 100 + (uint32_t)i, bytes_of_text(cases[i].a));
        write_one(b, 200 + (uint32_t)i, bytes_of_text(cases[i].b));
        assert_ok(transcript_compare(a, b, 1, out, &differs));
        rewind(a);
        rewind(b);
        bool other;
        assert_err(transcript_compare(a, b, 2, out, &other), E_NOT_FOUND);
        fclose(out);
        assert_string_equal(told, cases[i].told);
        assert_int_equal(differs, cases[i].told[0] != '\0');
        fclose(a);
        fclose(b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(what_a_key_server_says_is_opened, teardown),
        cmocka_unit_test_teardown(signs_of_life_are_answered, teardown),
        cmocka_unit_test_teardown(strangers_get_nothing, teardown),
        cmocka_unit_test_teardown(it_can_begin_itself, teardown),
        cmocka_unit_test_teardown(damage_is_written_down_and_harms_nothing, teardown),
        cmocka_unit_test_teardown(the_octets_that_changed_are_shown, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
