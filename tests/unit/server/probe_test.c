/* probe_test.c - a key server that registers as a member with another one: both in one process. */
#include "tests/unit/server/rig.h"

#define THERE addr_v4(10, 2, 0, 9) /* both have a pre-shared key for the other's address */
#define HERE addr_v4(10, 1, 14, 7)

struct heard {
    size_t calls;
    enum registration_state state;
    size_t teks;
    uint32_t spi;
    char why[160];
};

static void on_probe(void *context, const struct registration *reg)
{
    struct heard *heard = context;
    heard->calls++;
    heard->state = reg->state;
    heard->teks = reg->pull.policy.tek_count;
    heard->spi = reg->pull.policy.teks[0].spi;
    snprintf(heard->why, sizeof(heard->why), "%s", reg->why);
}

/* A ready one, known by that address. */
static struct rig *open_at(struct addr at)
{
    struct rig *rig = rig_ready();
    rig->config.listen.addr = at;
    rig_wire_clear(rig);
    return rig;
}

static err_t probe(struct rig *here, uint32_t group, struct heard *heard)
{
    const struct probe_request request = {.server = {THERE, GDOI_PORT},
                                          .identity = identity_from_number(group)};
    memset(heard, 0, sizeof(*heard));
    return core_probe(here->core, &request, on_probe, heard);
}

static bool carry(struct rig *from, struct rig *to, struct addr sender, struct addr receiver)
{
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct endpoint source = {sender, GDOI_PORT}, target = {receiver, GDOI_PORT};
    if (!rig_out(from, &target, buf, &datagram))
        return false;
    rig_in(to, &source, datagram);
    rig_settle(to);
    return true;
}

/* Until nothing is on the wire. lost: so many of the first datagrams, both ways, do not arrive. */
static void talk(struct rig *here, struct rig *there, size_t lost)
{
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct endpoint target = {THERE, GDOI_PORT};
    for (int i = 0; i < 200; i++) {
        rig_settle(here);
        if (lost > 0 && rig_out(here, &target, buf, &datagram)) {
            lost--;
            continue;
        }
        bool moved = carry(here, there, HERE, THERE);
        moved = carry(there, here, THERE, HERE) || moved;
        if (!moved) {
            rig_pass(here, 100);
            rig_pass(there, 100);
        }
    }
}

static void it_hears_what_members_hear(void **state)
{
    (void)state;
    struct rig *here = open_at(HERE), *there = open_at(THERE);
    struct heard heard;
    assert_ok(probe(here, 3333, &heard));
    assert_int_equal(probe(here, 3333, &(struct heard){0}), E_AGAIN);
    talk(here, there, 0);
    assert_int_equal(heard.calls, 1);
    assert_int_equal(heard.state, REGISTRATION_DONE);
    assert_int_equal(heard.spi, rig_g1(there)->record.teks[0].spi);
    assert_int_equal(rig_g1(there)->members.count, 1);
    assert_int_equal(rig_g1(here)->members.count, 0);
    assert_int_equal(core_sa_count(there->core), 0); /* it said farewell */
    assert_ok(probe(here, 3333, &heard));
    talk(here, there, 2);
    assert_int_equal(heard.state, REGISTRATION_DONE);
    rig_free(here);
    rig_free(there);
}

static void a_refusal_and_silence_are_told(void **state)
{
    (void)state;
    struct rig *here = open_at(HERE), *there = open_at(THERE);
    struct heard heard;
    assert_ok(probe(here, 4444, &heard)); /* no such group */
    talk(here, there, 0);
    assert_int_equal(heard.calls, 1);
    assert_int_equal(heard.state, REGISTRATION_FAILED);
    assert_non_null(strstr(heard.why, "refused"));
    assert_ok(probe(here, 3333, &heard));
    rig_pass(here, 4000);
    assert_int_equal(heard.calls, 1);
    assert_string_equal(heard.why, "no answer");
    assert_ok(probe(here, 3333, &heard));
    rig_free(here); /* it ends in the middle */
    assert_int_equal(heard.calls, 1);
    assert_int_equal(heard.state, REGISTRATION_FAILED);
    rig_free(there);
}

static void nobody_else_gets_in(void **state)
{
    (void)state;
    struct rig *here = open_at(HERE), *there = open_at(THERE);
    struct endpoint target = {THERE, GDOI_PORT}, stranger = {addr_v4(10, 2, 0, 66), GDOI_PORT};
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct bytes datagram;
    struct heard heard;
    assert_ok(probe(here, 3333, &heard));
    rig_settle(here);
    assert_true(rig_out(here, &target, buf, &datagram));
    rig_in(there, &(struct endpoint){HERE, GDOI_PORT}, datagram);
    rig_settle(there);
    struct endpoint back = {HERE, GDOI_PORT};
    assert_true(rig_out(there, &back, buf, &datagram));
    rig_in(here, &stranger, datagram); /* the right cookie from another address */
    rig_settle(here);
    assert_int_equal(rig_waiting(here, &target), 0);
    rig_in(here, &target, datagram);
    rig_settle(here);
    assert_int_equal(rig_waiting(here, &target), 1);
    for (size_t cut = 0; cut < datagram.len; cut += 7)
        rig_in(here, &target, (struct bytes){buf, cut});
    talk(here, there, 0);
    assert_int_equal(heard.state, REGISTRATION_DONE);
    rig_free(here);
    rig_free(there);
}

enum { DOI_AT = ISAKMP_HEADER_LEN + PAYLOAD_HEADER_LEN + 3 };

/* Takes the next message 1 off the wire, checks its DOI and refuses that. Returns the message. */
static struct bytes refuse_doi(struct rig *here, uint8_t doi, uint8_t buf[ISAKMP_MESSAGE_MAX])
{
    const struct endpoint target = {THERE, GDOI_PORT};
    uint8_t refusal[128];
    struct writer w = writer_over(refusal, sizeof(refusal));
    struct isakmp_header header;
    struct bytes offer, body;
    rig_settle(here);
    assert_true(rig_out(here, &target, buf, &offer));
    assert_int_equal(offer.data[DOI_AT], doi);
    assert_ok(isakmp_header_decode(&header, &body, offer));
    assert_ok(informational_clear_notify(&header, DOI_IPSEC, NOTIFY_DOI_NOT_SUPPORTED, &w));
    rig_in(here, &target, writer_bytes(&w));
    return offer;
}

static void a_refused_doi_is_followed_by_one_offer_of_doi_1(void **state)
{
    (void)state;
    struct rig *here = open_at(HERE), *there = open_at(THERE);
    uint8_t first[ISAKMP_MESSAGE_MAX], second[ISAKMP_MESSAGE_MAX];
    struct heard heard;
    assert_ok(probe(here, 3333, &heard));
    refuse_doi(here, DOI_GDOI, first);
    talk(here, there, 0);
    assert_int_equal(heard.state, REGISTRATION_DONE);
    assert_int_equal(core_probe_result(here->core)->phase1_doi, DOI_IPSEC);

    assert_ok(probe(here, 3333, &heard));
    refuse_doi(here, DOI_GDOI, first);
    rig_pass(here, 600);
    refuse_doi(here, DOI_IPSEC, second);
    assert_memory_not_equal(first, second, COOKIE_LEN);
    rig_pass(here, REGISTRATION_HINT_MS + 100);
    assert_int_equal(heard.state, REGISTRATION_FAILED);
    assert_non_null(strstr(heard.why, "DOI-NOT-SUPPORTED"));
    rig_free(here);
    rig_free(there);
}

static void a_real_answer_wins_over_a_forged_refusal_of_the_doi(void **state)
{
    (void)state;
    struct rig *here = open_at(HERE), *there = open_at(THERE);
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    struct heard heard;
    assert_ok(probe(here, 3333, &heard));
    struct bytes offer = refuse_doi(here, DOI_GDOI, buf);
    rig_pass(here, 300);
    rig_in(there, &(struct endpoint){HERE, GDOI_PORT}, offer);
    rig_settle(there);
    talk(here, there, 0);
    assert_int_equal(heard.state, REGISTRATION_DONE);
    assert_int_equal(core_probe_result(here->core)->phase1_doi, DOI_GDOI);
    rig_free(here);
    rig_free(there);
}

static void memory_that_runs_out_costs_the_answer_alone(void **state)
{
    (void)state;
    struct rig *there = open_at(THERE);
    for (long fault = 0; fault < 40; fault += 3) {
        struct rig *here = open_at(HERE);
        struct heard heard;
        here->fault = fault;
        rig_core_enter(here);
        err_t err = probe(here, 3333, &heard);
        rig_core_leave(here);
        talk(here, there, 0);
        assert_int_equal(heard.calls, err == E_OK ? 1 : 0);
        rig_free(here);
    }
    rig_free(there);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(it_hears_what_members_hear),
        cmocka_unit_test(a_refusal_and_silence_are_told),
        cmocka_unit_test(nobody_else_gets_in),
        cmocka_unit_test(a_refused_doi_is_followed_by_one_offer_of_doi_1),
        cmocka_unit_test(a_real_answer_wins_over_a_forged_refusal_of_the_doi),
        cmocka_unit_test(memory_that_runs_out_costs_the_answer_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
