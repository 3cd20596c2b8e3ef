/* Reports of members: the answer says whether they are up to date. */
#include "proto/group/member_report.h"
#include "proto/group/receipt.h"
#include "proto/group/rekey_bundle.h"
#include "proto/ike/informational.h"
#include "server/group/group_internal.h"
#include "tests/unit/server/member.h"

static uint32_t message_id = 5000;

static struct member_report report_of(const struct rig_member *m)
{
    struct member_report report = {.number = ++message_id,
                                   .group = identity_from_number(3333),
                                   .build = {PEER_REPORTS, {1, 2, 3}},
                                   .datapath = REPORT_DATAPATH_WORKS,
                                   .seq = m->push.last_seq,
                                   .backend = "user"};
    memcpy(report.kek_spi, m->push.kek.spi, KEK_SPI_LEN);
    return report;
}

static void tell(struct rig *rig, const struct rig_member *m, const struct member_report *report)
{
    uint8_t data[REPORT_LEN_MAX], buf[ISAKMP_MESSAGE_MAX];
    struct writer body = writer_over(data, sizeof(data)), w = writer_over(buf, sizeof(buf));
    member_report_encode(&body, report);
    assert_ok(informational_notify(&m->sa, ++message_id, NOTIFY_MEMBER_REPORT, writer_bytes(&body), &w));
    rig_in(rig, &m->at, writer_bytes(&w));
    rig_settle(rig);
}

/* A receipt directly follows the answer, if it is new to the member. */
static void acknowledge_receipt(struct rig *rig, struct rig_member *m)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX], buf[ISAKMP_MESSAGE_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    struct isakmp_header header;
    struct informational info;
    struct bytes body;
    size_t at = 0;
    while (at < rig->wire_count && !endpoint_equal(&rig->wire[at].path.peer, &m->at))
        at++;
    if (at == rig->wire_count ||
        isakmp_header_decode(&header, &body, (struct bytes){rig->wire[at].data, rig->wire[at].len}) != E_OK ||
        header.exchange != EXCHANGE_INFORMATIONAL ||
        informational_open(&m->sa, &header, body, plain, &info) != E_OK || info.notify_type != NOTIFY_RECEIPT)
        return;
    assert_true(member_get(rig, m));
    assert_ok(informational_notify(&m->sa, ++message_id, NOTIFY_RECEIPT,
                                   bytes_slice(info.data, 0, RECEIPT_HEADER_LEN), &w));
    rig_in(rig, &m->at, writer_bytes(&w));
}

/* False: there was none. */
static bool answered(struct rig *rig, struct rig_member *m, struct report_answer *out)
{
    uint8_t plain[ISAKMP_MESSAGE_MAX];
    struct isakmp_header header;
    struct informational info;
    struct bytes body;
    if (!member_get(rig, m))
        return false;
    assert_ok(isakmp_header_decode(&header, &body, m->got));
    assert_ok(informational_open(&m->sa, &header, body, plain, &info));
    assert_int_equal(info.notify_type, NOTIFY_REPORT_ANSWER);
    assert_ok(report_answer_decode(out, info.data));
    acknowledge_receipt(rig, m);
    return true;
}

static struct report_answer ask(struct rig *rig, struct rig_member *m, const struct member_report *report)
{
    struct report_answer answer;
    tell(rig, m, report);
    assert_true(answered(rig, m, &answer));
    assert_int_equal(answer.number, report->number);
    return answer;
}

static void the_answer_has_the_newest_rekey(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    struct report_answer answer = ask(rig, &m, &report);
    assert_int_equal(answer.seq, rig_g1(rig)->record.seq);
    assert_int_equal(answer.seq, report.seq);
    assert_memory_equal(answer.kek_spi, m.push.kek.spi, KEK_SPI_LEN);
    assert_false(answer.register_again);
    assert_int_not_equal(answer.wall_s, 0); /* so the member sees whether its own clock is right */
    assert_int_equal(rig_metric(rig, METRIC_MEMBER_REPORTS), 1);
    member_close(&m);
    rig_free(rig);
}

static bool wants_report_soon(struct rig *rig, struct rig_member *m, const struct member_report *report)
{
    rig_pass(rig, 1000);
    return ask(rig, m, report).report_soon;
}

static void a_report_is_repeated_until_it_is_safely_recorded(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    rig->state.nodes[rig->state.node_count++] = /* The request accompanies the server list. */
        (struct node_record){.address = rig->config.listen.addr, .cluster = {rig->config.listen.addr, 8481}};
    rig->propose_error = E_STATE;
    assert_true(wants_report_soon(rig, &m, &report));
    rig->propose_error = E_OK;
    assert_true(wants_report_soon(rig, &m, &report));
    assert_false(wants_report_soon(rig, &m, &report));
    rig->state.cluster.calendar_offset_ms = -3600000; /* not yet corrected after a cold start */
    assert_true(wants_report_soon(rig, &m, &report));
    assert_true(wants_report_soon(rig, &m, &report));
    rig->state.cluster.calendar_offset_ms = 0;
    for (int i = 0; i < 2; i++)
        rig_pass(rig, 1000);
    assert_true(member_get(rig, &m)); /* The correction makes the primary ask for a report. */
    assert_true(bytes_equal(m.got, rekey_report_hint()));
    assert_true(wants_report_soon(rig, &m, &report));
    assert_false(wants_report_soon(rig, &m, &report));
    member_close(&m);
    rig_free(rig);
}

static void a_rekey_is_not_missed_before_its_delivery_time_has_passed(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    assert_ok(rig_rekey(rig));
    rig_settle(rig);
    assert_true(member_get(rig, &m));
    rig->state.groups[0]->record.delivery_kbps = 2;
    assert_in_range(timing_delivery_s(rig_g1(rig)), 1, 9);
    assert_int_equal(ask(rig, &m, &report).seq, report.seq);
    rig_pass(rig, 9000);
    assert_int_equal(ask(rig, &m, &report).seq, report.seq + 1);
    member_close(&m);
    rig_free(rig);
}

static void who_lacks_a_key_that_is_in_use_is_told_to_register(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    report.lacks_spi = rig_g1(rig)->record.teks[0].spi;
    assert_true(ask(rig, &m, &report).register_again);
    report.lacks_spi ^= 0x10000; /* nobody's */
    assert_false(ask(rig, &m, &report).register_again);
    report.lacks_spi ^= 0x10000; /* A registration would omit the key once it is withdrawn. */
    rig->state.groups[0]->keys.replacement = (struct key_replacement){.step = REPLACEMENT_DELETING,
                                                                      .expedited = true,
                                                                      .withdrawn = {report.lacks_spi},
                                                                      .withdrawn_count = 1};
    assert_false(ask(rig, &m, &report).register_again);
    member_close(&m);
    rig_free(rig);
}

/* It would be told that all is well, by a server to which the newest rekeys have not come. */
static void a_server_that_knows_less_than_the_member_says_nothing(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    struct report_answer answer;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    rig->primary = false;
    report.seq++;
    tell(rig, &m, &report);
    assert_false(answered(rig, &m, &answer));
    report.seq--;
    assert_false(ask(rig, &m, &report).register_again);
    rig->contact = CONTACT_MINORITY;
    rig->propose_error = E_STATE;
    core_ready(rig->core, false);
    rig_pass(rig, 10000);
    assert_false(ask(rig, &m, &report).register_again);
    report.lacks_spi = rig_g1(rig)->record.teks[0].spi ^ 0x10000;
    tell(rig, &m, &report);
    assert_false(answered(rig, &m, &answer));
    member_close(&m);
    rig_free(rig);
}

/* A backup was restored beside a cluster that lives, say, and given up again: its members wait for rekeys that nobody makes. */
static void who_has_a_rekey_that_the_primary_never_made_is_told_to_register(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    report.seq += 1 << 24;
    report.kek_spi[0] ^= 1;
    assert_true(ask(rig, &m, &report).register_again);
    assert_ok(member_pull(rig, &m, 3333));
    report = report_of(&m);
    assert_false(ask(rig, &m, &report).register_again);
    member_close(&m);
    rig_free(rig);
}

static void who_is_not_known_is_told_to_register_and_no_more(void **state)
{
    (void)state;
    static const uint8_t nothing[KEK_SPI_LEN];
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_init(rig, &m, 13, 2, RIG_PSK);
    assert_ok(member_phase1(rig, &m));
    struct member_report report = report_of(&m);
    for (int group = 3333; group <= 3334; group++) {
        report.group = identity_from_number((uint32_t)group);
        struct report_answer answer = ask(rig, &m, &report);
        assert_true(answer.register_again);
        assert_int_equal(answer.seq, 0);
        assert_memory_equal(answer.kek_spi, nothing, KEK_SPI_LEN);
    }
    member_close(&m);
    rig_free(rig);
}

static const struct member_status *told_by(const struct rig *rig, const struct rig_member *m)
{
    struct identity identity = identity_from_addr(&m->at.addr);
    const struct ks_member *member = ks_group_member(rig_g1(rig), &identity);
    assert_non_null(member);
    return member->report;
}

static void what_is_new_in_it_is_kept_by_the_cluster(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    events_mark();
    for (int i = 0; i < 3; i++)
        ask(rig, &m, &report);
    assert_int_equal(rig->applied[CMD_MEMBER_REPORT], 1);
    assert_int_equal(told_by(rig, &m)->build.version[2], 3);
    assert_string_equal(told_by(rig, &m)->backend, "user");
    assert_int_equal(events_since(KS_GM_DATAPATH_FAILED), 0);
    report.datapath = REPORT_DATAPATH_FAILED;
    strcpy(report.why, "no ESP");
    for (int i = 0; i < 3; i++)
        ask(rig, &m, &report);
    assert_int_equal(rig->applied[CMD_MEMBER_REPORT], 2);
    assert_int_equal(events_since(KS_GM_DATAPATH_FAILED), 1);
    assert_int_equal(told_by(rig, &m)->datapath, REPORT_DATAPATH_FAILED);
    assert_ok(member_pull(rig, &m, 3333)); /* a registration does not make it well */
    assert_string_equal(told_by(rig, &m)->why, "no ESP");
    report = report_of(&m);
    ask(rig, &m, &report);
    assert_int_equal(events_since(KS_GM_DATAPATH_WORKS), 1);
    assert_int_equal(rig->applied[CMD_MEMBER_REPORT], 3);
    member_close(&m);
    rig_free(rig);
}

static void a_report_records_the_rekey_that_it_lacks(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    assert_ok(rig_rekey(rig));
    for (int s = 0; s < 60; s++)
        rig_pass(rig, 1000);
    assert_int_equal(rig_g1(rig)->rekey.silent, 1);
    rig->state.nodes[rig->state.node_count++] =
        (struct node_record){.address = rig->config.listen.addr, .cluster = {rig->config.listen.addr, 8481}};
    rig_wire_clear(rig);
    assert_true(wants_report_soon(rig, &m, &report));
    assert_int_equal(told_by(rig, &m)->lacked_seq, report.seq + 1);
    assert_int_equal(told_by(rig, &m)->problem, REPORT_PROBLEM_NONE);
    report.seq++; /* It has the rekey, and only its acknowledgement was lost. */
    ask(rig, &m, &report);
    assert_int_equal(told_by(rig, &m)->lacked_seq, 0);
    assert_string_equal(told_by(rig, &m)->why, "");
    member_close(&m);
    rig_free(rig);
}

static size_t clocks_off(const struct core *core)
{
    struct api_members members;
    core_count_members(core, &members);
    assert_int_equal(members.group_count, 1);
    assert_int_equal(members.groups[0].all, 1);
    assert_int_equal(members.groups[0].silent, 0);
    return members.clock_off;
}

static void a_wrong_clock_is_told_in_minutes(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    ask(rig, &m, &report);
    assert_false(told_by(rig, &m)->clock_known); /* a build of before */
    uint64_t wall_s = clock_wall_ms(rig->core->clock) / 1000;
    for (int i = 0; i < 3; i++) {
        report.wall_s = wall_s + 7230 - (uint64_t)i * 20; /* it drifts, and that is no news */
        ask(rig, &m, &report);
    }
    assert_int_equal(rig->applied[CMD_MEMBER_REPORT], 2);
    assert_int_equal(told_by(rig, &m)->clock_ahead_s, 7200);
    assert_int_equal(clocks_off(rig->core), 1);
    report.wall_s = wall_s - 70;
    ask(rig, &m, &report);
    assert_int_equal(told_by(rig, &m)->clock_ahead_s, -60);
    report.wall_s = wall_s - 20;
    ask(rig, &m, &report);
    assert_true(told_by(rig, &m)->clock_known);
    assert_int_equal(told_by(rig, &m)->clock_ahead_s, 0);
    assert_int_equal(clocks_off(rig->core), 0);
    member_close(&m);
    rig_free(rig);
}

static void what_is_no_report_is_counted_and_not_answered(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    uint8_t buf[ISAKMP_MESSAGE_MAX];
    member_register(rig, &m, 13, 2);
    struct writer w = writer_over(buf, sizeof(buf));
    assert_ok(informational_notify(&m.sa, ++message_id, NOTIFY_MEMBER_REPORT, bytes_of_text("quorate2"), &w));
    rig_in(rig, &m.at, writer_bytes(&w));
    rig_settle(rig);
    assert_false(member_get(rig, &m));
    assert_int_equal(rig_metric(rig, METRIC_MALFORMED), 1);
    member_close(&m);
    rig_free(rig);
}

static void a_member_that_asks_too_often_is_not_answered_each_time(void **state)
{
    (void)state;
    struct rig *rig = rig_ready();
    struct rig_member m;
    struct report_answer answer;
    unsigned answers = 0;
    member_register(rig, &m, 13, 2);
    struct member_report report = report_of(&m);
    for (unsigned i = 0; i < 500; i++) {
        tell(rig, &m, &report);
        answers += answered(rig, &m, &answer);
    }
    assert_in_range(answers, 1, 250);
    assert_int_not_equal(rig_metric(rig, METRIC_RATE_LIMITED), 0);
    member_close(&m);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_answer_has_the_newest_rekey),
        cmocka_unit_test(a_report_is_repeated_until_it_is_safely_recorded),
        cmocka_unit_test(a_rekey_is_not_missed_before_its_delivery_time_has_passed),
        cmocka_unit_test(who_lacks_a_key_that_is_in_use_is_told_to_register),
        cmocka_unit_test(a_server_that_knows_less_than_the_member_says_nothing),
        cmocka_unit_test(who_has_a_rekey_that_the_primary_never_made_is_told_to_register),
        cmocka_unit_test(who_is_not_known_is_told_to_register_and_no_more),
        cmocka_unit_test(what_is_new_in_it_is_kept_by_the_cluster),
        cmocka_unit_test(a_report_records_the_rekey_that_it_lacks),
        cmocka_unit_test(a_wrong_clock_is_told_in_minutes),
        cmocka_unit_test(what_is_no_report_is_counted_and_not_answered),
        cmocka_unit_test(a_member_that_asks_too_often_is_not_answered_each_time),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
