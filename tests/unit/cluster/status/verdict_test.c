/* The encoding of verdicts (health reports): a peer receives every condition, and tolerates damaged messages
 * and those of a later build.
 *
 * A finding is a condition of the sending server, such as a lost quorum, with its text. */
#include "cluster/status/verdict.h"

#include <string.h>

#include "tests/lib/test.h"

static const char *const no_details[CONDITION_NONE];
static uint8_t wire[VERDICT_LEN_MAX];

static struct bytes encode(const struct verdict *verdict, const struct observations *observations)
{
    struct writer w = writer_over(wire, sizeof(wire));
    verdict_encode(&w, verdict, observations);
    assert_ok(writer_end(&w));
    return writer_bytes(&w);
}

static struct verdict round_trip(condition_set conditions)
{
    struct verdict sent = {0}, decoded;
    struct observations observations;
    bool has_observations;
    verdict_set_findings(&sent, conditions, no_details);
    assert_ok(verdict_decode(&decoded, &observations, &has_observations, encode(&sent, NULL)));
    assert_false(has_observations);
    return decoded;
}

static void every_condition_reaches_the_peer(void **state)
{
    (void)state;
    char text[READINESS_TEXT_MAX];
    assert_true(round_trip(0).ready && round_trip(0).finding_count == 0);
    for (enum condition condition = 0; condition < CONDITION_NONE; condition++) {
        struct verdict decoded = round_trip((condition_set)1 << condition);
        assert_int_equal(decoded.ready, readiness_of((condition_set)1 << condition).ready);
        assert_int_equal(decoded.finding_count, condition != CONDITION_WITNESS);
        if (decoded.finding_count > 0)
            assert_string_equal(decoded.findings[0].text, condition_format(condition, "", text));
    }
}

static void a_warning_is_not_hidden_by_an_earlier_condition(void **state)
{
    (void)state;
    struct verdict decoded = round_trip(CONDITION_BIT(WITNESS) | CONDITION_BIT(DISK_SPACE));
    assert_true(decoded.ready && decoded.finding_count == 1 &&
                decoded.findings[0].kind == FINDING_DISK_SPACE);
    decoded = round_trip(CONDITION_BIT(WAIT_ADDRESS) | CONDITION_BIT(NO_QUORUM) | CONDITION_BIT(DISK_SPACE));
    assert_true(!decoded.ready && decoded.finding_count == 2);
    assert_true(decoded.findings[0].kind == FINDING_NOT_READY &&
                decoded.findings[1].kind == FINDING_DISK_SPACE);
}

static void a_later_build_can_add_kinds_and_fields(void **state)
{
    (void)state;
    struct verdict decoded;
    struct observations observations;
    bool has_observations;
    /* This verdict is not ready and has no name, one finding of kind 0x70, no notes and two unknown trailing bytes. */
    struct bytes body = hex("0000000170036e65770000ffff", wire, sizeof(wire));
    assert_ok(verdict_decode(&decoded, &observations, &has_observations, body));
    assert_int_equal(decoded.findings[0].kind, FINDING_NOT_READY);
    assert_string_equal(decoded.findings[0].text, "new");
}

static void assert_printable(const char *text, size_t size)
{
    assert_non_null(memchr(text, '\0', size));
    for (; *text != '\0'; text++)
        assert_in_range(*text, ' ', '~');
}

static struct bytes encode_largest(void)
{
    struct verdict verdict = {.finding_count = VERDICT_FINDING_MAX};
    struct observations observations = {.count = OBSERVATION_SHARED_MAX};
    memset(verdict.name, 'n', sizeof(verdict.name) - 1);
    for (size_t i = 0; i < VERDICT_FINDING_MAX; i++)
        memset(verdict.findings[i].text, 'f', READINESS_TEXT_MAX - 1);
    for (size_t i = 0; i < VERDICT_NOTE_COUNT; i++)
        memset(verdict.notes[i], 'n', READINESS_TEXT_MAX - 1);
    for (struct observation *entry = observations.list; entry < observations.list + OBSERVATION_SHARED_MAX;
         entry++) {
        assert_ok(addr_parse(&entry->address, "2001:db8::1"));
        entry->branch_tag = 1 + (uint64_t)(entry - observations.list);
        memset(entry->group, 'g', sizeof(entry->group) - 1);
        memset(entry->text, 't', sizeof(entry->text) - 1);
    }
    return encode(&verdict, &observations);
}

static void branch_tags_are_a_suffix_that_a_sender_may_omit(void **state)
{
    (void)state;
    struct verdict decoded;
    struct observations observations = {.count = 2, .list[1].branch_tag = 77};
    bool has_observations;
    struct bytes body = encode(&(struct verdict){0}, &observations);
    assert_ok(verdict_decode(&decoded, &observations, &has_observations, body));
    assert_true(observations.list[0].branch_tag == 0 && observations.list[1].branch_tag == 77);
    body.len -= 1 + (2 * sizeof(uint64_t));
    assert_ok(verdict_decode(&decoded, &observations, &has_observations, body));
    assert_true(observations.count == 2 && observations.list[1].branch_tag == 0);
    /* An observation of an unknown kind must not pass its tag to the next one. */
    observations.list[0] = (struct observation){OBSERVATION_KIND_COUNT, .branch_tag = 77};
    body = encode(&(struct verdict){0}, &observations);
    assert_ok(verdict_decode(&decoded, &observations, &has_observations, body));
    assert_true(observations.count == 1 && observations.list[0].branch_tag == 0);
}

/* Each byte of the largest verdict gets values that are wrong for a length, a kind or a character. */
static void a_damaged_verdict_is_rejected_or_stays_bounded_text(void **state)
{
    (void)state;
    static const uint8_t values[] = {0, '\n', '"', 0xff};
    struct verdict decoded;
    struct observations observations;
    bool has_observations;
    struct bytes body = encode_largest();
    assert_ok(verdict_decode(&decoded, &observations, &has_observations, body));
    assert_int_equal(observations.count, OBSERVATION_SHARED_MAX);
    /* The first 1,200 bytes suffice, because the later observations repeat the first. */
    for (size_t trial = 0; trial < 1200 * sizeof(values); trial++) {
        size_t at = trial / sizeof(values);
        uint8_t before = wire[at];
        assert_int_not_equal(
            verdict_decode(&decoded, &observations, &has_observations, (struct bytes){wire, at}), E_OK);
        wire[at] = values[trial % sizeof(values)];
        err_t err = verdict_decode(&decoded, &observations, &has_observations, body);
        wire[at] = before;
        if (err != E_OK)
            continue;
        assert_null(strpbrk(decoded.name, "\"\\\n? "));
        assert_in_range(decoded.finding_count, 0, VERDICT_FINDING_MAX);
        for (size_t i = 0; i < decoded.finding_count; i++) {
            assert_in_range(decoded.findings[i].kind, 0, FINDING_KIND_COUNT - 1);
            assert_printable(decoded.findings[i].text, READINESS_TEXT_MAX);
        }
        for (size_t i = 0; has_observations && i < observations.count && i < 3; i++) {
            assert_in_range(observations.list[i].kind, 0, OBSERVATION_KIND_COUNT - 1);
            assert_printable(observations.list[i].group, GROUP_NAME_MAX);
            assert_printable(observations.list[i].text, OBSERVATION_TEXT_MAX);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_condition_reaches_the_peer),
        cmocka_unit_test(a_warning_is_not_hidden_by_an_earlier_condition),
        cmocka_unit_test(a_later_build_can_add_kinds_and_fields),
        cmocka_unit_test(branch_tags_are_a_suffix_that_a_sender_may_omit),
        cmocka_unit_test(a_damaged_verdict_is_rejected_or_stays_bounded_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
