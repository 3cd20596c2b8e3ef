#include "tools/hooks/pattern.h"

#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "tests/lib/test.h"

static void expect(const char *pattern, const char *unstable)
{
    char phrase[CONF_TEXT_MAX];
    bool found = pattern_find_unstable(pattern, phrase);
    assert_string_equal(phrase, unstable);
    assert_int_equal(found, unstable[0] != '\0');
}

static void every_mnemonic_is_stable(void **state)
{
    char pattern[CONF_TEXT_MAX];
    (void)state;
    for (enum event_id id = 0; id < EVENT_COUNT; id++) {
        const struct event_info *info = event_info(id);
        snprintf(pattern, sizeof(pattern), "^%%%s-%u-%s: ", info->facility, info->severity, info->name);
        expect(pattern, "");
    }
}

static void ios_texts_values_and_operators_are_stable(void **state)
{
    (void)state;
    expect("Registration to KS 10\\.1\\.11\\.2 complete for group G1", "");
    expect("GM_REGS_COMPL.*complete for group [[:alnum:]]+", "");
    expect("%(GDOI|QUORATE)-[0-3]-", "");
    expect("\\bCOOP_KS_(UN)?REACH\\b|transitioned to Primary", "");
    expect("GM_RE_.*branch13", "");
}

static void other_wording_is_reported(void **state)
{
    (void)state;
    expect("GM_REGS_COMPL|is put out of group G1", "is put out of group");
    expect("KS serves nobody", "KS serves nobody");
    expect("MAY PASS IN CLEAR", "MAY PASS IN CLEAR");
    expect("KS_GM_BARRED.*refused", "refused"); /* stable only in other messages */
}

static void every_short_pattern_is_scanned_within_bounds(void **state)
{
    static const char alphabet[8] = "q1 \\[]|";
    char pattern[5] = "", phrase[CONF_TEXT_MAX];
    (void)state;
    for (unsigned n = 0; n < 8 * 8 * 8 * 8; n++) {
        for (unsigned i = 0; i < 4; i++)
            pattern[i] = alphabet[n >> 3 * i & 7];
        pattern_find_unstable(pattern, phrase);
        assert_non_null(strstr(pattern, phrase));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_mnemonic_is_stable),
        cmocka_unit_test(ios_texts_values_and_operators_are_stable),
        cmocka_unit_test(other_wording_is_reported),
        cmocka_unit_test(every_short_pattern_is_scanned_within_bounds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
