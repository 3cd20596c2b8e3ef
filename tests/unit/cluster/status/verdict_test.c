/* A verdict as a peer receives it. */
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

static struct verdict received(condition_set conditions)
{
    struct verdict sent = {0}, got;
    struct observations observations;
    bool has_observations;
    verdict_judge(&sent, conditions, no_details);
    assert_ok(verdict_decode(&got, &observations, &has_observations, encode(&sent, NULL)));
    assert_false(has_observations);
    return got;
}

static void every_condition_reaches_the_peer(void **state)
{
    (void)state;
    char text[READINESS_TEXT_MAX];
    assert_true(received(0).ready && received(0).finding_count == 0);
    for (enum condition condition = 0; condition < CONDITION_NONE; condition++) {
        struct verdict got = received((condition_set)1 << condition);
        assert_int_equal(got.ready, readiness_of((condition_set)1 << condition).ready);
        assert_int_equal(got.finding_count, condition != CONDITION_WITNESS);
        if (got.finding_count > 0)
            assert_string_equal(got.findings[0].text, condition_format(condition, "", text));
    }
}

static void a_warning_is_not_hidden_by_an_earlier_condition(void **state)
{
    (void)state;
    struct verdict got = received(CONDITION_BIT(WITNESS) | CONDITION_BIT(DISK_SPACE));
    assert_true(got.ready && got.finding_count == 1 && got.findings[0].kind == FINDING_DISK_SPACE);
    got = received(CONDITION_BIT(WAIT_ADDRESS) | CONDITION_BIT(NO_QUORUM) | CONDITION_BIT(DISK_SPACE));
    assert_true(!got.ready && got.finding_count == 2);
    assert_true(got.findings[0].kind == FINDING_NOT_READY && got.findings[1].kind == FINDING_DISK_SPACE);
}

static void a_later_build_can_add_kinds_and_fields(void **state)
{
    (void)state;
    struct verdict got;
    struct observations observations;
    bool has_observations;
    /* Not ready, no name, one finding of kind 0x70, and two further bytes. */
    struct bytes body = hex("0000000170036e6577ffff", wire, sizeof(wire));
    assert_ok(verdict_decode(&got, &observations, &has_observations, body));
    assert_int_equal(got.findings[0].kind, FINDING_NOT_READY);
    assert_string_equal(got.findings[0].text, "new");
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
    for (struct observation *o = observations.list; o < observations.list + OBSERVATION_SHARED_MAX; o++) {
        assert_ok(addr_parse(&o->address, "2001:db8::1"));
        memset(o->group, 'g', sizeof(o->group) - 1);
        memset(o->text, 't', sizeof(o->text) - 1);
    }
    return encode(&verdict, &observations);
}

/* Each byte of the largest verdict gets values that are wrong for a length, a kind or a character. */
static void a_damaged_verdict_is_rejected_or_stays_bounded_text(void **state)
{
    (void)state;
    static const uint8_t values[] = {0, '\n', '"', 0xff};
    struct verdict got;
    struct observations seen;
    bool has_observations;
    struct bytes body = encode_largest();
    assert_ok(verdict_decode(&got, &seen, &has_observations, body));
    assert_int_equal(seen.count, OBSERVATION_SHARED_MAX);
    for (size_t n = 0; n < 1200 * sizeof(values); n++) { /* The later observations repeat the first. */
        size_t at = n / sizeof(values);
        uint8_t before = wire[at];
        assert_int_not_equal(verdict_decode(&got, &seen, &has_observations, (struct bytes){wire, at}), E_OK);
        wire[at] = values[n % sizeof(values)];
        err_t err = verdict_decode(&got, &seen, &has_observations, body);
        wire[at] = before;
        if (err != E_OK)
            continue;
        assert_null(strpbrk(got.name, "\"\\\n? "));
        assert_in_range(got.finding_count, 0, VERDICT_FINDING_MAX);
        for (size_t i = 0; i < got.finding_count; i++) {
            assert_in_range(got.findings[i].kind, 0, FINDING_KIND_COUNT - 1);
            assert_printable(got.findings[i].text, READINESS_TEXT_MAX);
        }
        for (size_t i = 0; has_observations && i < seen.count && i < 3; i++) {
            assert_in_range(seen.list[i].kind, 0, OBSERVATION_KIND_COUNT - 1);
            assert_printable(seen.list[i].group, GROUP_NAME_MAX);
            assert_printable(seen.list[i].text, OBSERVATION_TEXT_MAX);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_condition_reaches_the_peer),
        cmocka_unit_test(a_warning_is_not_hidden_by_an_earlier_condition),
        cmocka_unit_test(a_later_build_can_add_kinds_and_fields),
        cmocka_unit_test(a_damaged_verdict_is_rejected_or_stays_bounded_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
