#include "base/conf/conf_scan.h"

#include <stdio.h>
#include <string.h>

#include "tests/lib/test.h"

static char out[256];

static err_t scan(struct conf_scan *scan, const char *text)
{
    *scan = (struct conf_scan){.text = text, .len = strlen(text), .out = out};
    return conf_scan(scan);
}

static void integers_get_their_l_and_nothing_else_changes(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *wanted;
    } rows[] = {
        {"", ""},
        {"a = 5", "a = 5L"},
        {"a = 5;", "a = 5L;"},
        {"a = -5, +5", "a = -5L, +5L"},
        {"a = 0", "a = 0L"},
        {"a = 0x0Ff", "a = 0x0FfL"},
        {"a = 5L; b = 5LL; c = 0x5L", "a = 5L; b = 5LL; c = 0x5L"},
        {"a = 1.5; b = 1e9; c = 1.5E-3; d = .5; e = 5.", "a = 1.5; b = 1e9; c = 1.5E-3; d = .5; e = 5."},
        {"a5 = 5; b-6_7 = \"8\"", "a5 = 5L; b-6_7 = \"8\""},
        {"a = [1,2,3]", "a = [1L,2L,3L]"},
        {"# 5\n// 6\n/* 7 */8", "# 5\n// 6\n/* 7 */8L"},
        {"\"\\\"5\" 5 \"\\\\\" 6", "\"\\\"5\" 5L \"\\\\\" 6L"},
        {"a = 999999999999999999", "a = 999999999999999999L"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct conf_scan s;
        assert_ok(scan(&s, rows[i].text));
        assert_string_equal(out, rows[i].wanted);
        assert_int_equal(s.out_len, strlen(rows[i].wanted));
    }
}

static void what_would_be_read_wrongly_is_refused_on_its_line(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        unsigned line;
        const char *what;
    } rows[] = {
        {"a = 1;\nb = 1000000000000000000;", 2, "a number is too large"},
        {"a = 1;\n\nb = 0x1000000000000000;", 3, "a number is too large"},
        {"a = 00;", 1, "a number must not have a leading 0"},
        {"a = -07;", 1, "a number must not have a leading 0"},
        {"\n@include \"x\"", 2, "@include is not allowed; put all settings in one file"},
        {"a = \"x\n\ny", 3, "unterminated string starting on line 1"},
        {"a = \"x\\\"", 1, "unterminated string starting on line 1"},
        {"a = \"\\", 1, "unterminated string starting on line 1"},
        {"/*", 1, "unterminated /* comment"},
        {"/*/", 1, "unterminated /* comment"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct conf_scan s;
        assert_err(scan(&s, rows[i].text), E_CONFIG);
        assert_string_equal(s.what, rows[i].what);
        assert_int_equal(s.line, rows[i].line);
    }
}

static void what_people_write_is_understood_or_named(void **state)
{
    (void)state;
    static const struct {
        const char *text;
        const char *what; /* NULL: it becomes wanted */
        const char *wanted;
    } rows[] = {
        {"a = 1;\n# end", NULL, "a = 1L;\n# end\n"},
        {"a = [ 1, 2, ];", NULL, "a = [ 1L, 2L  ];"},
        {"a = ( { b = 1; }, );", NULL, "a = ( { b = 1L; }  );"},
        {"a\xc2\xa0= 1;", NULL, "a = 1L;"},
        {"a\xa0= TRUE; b = False", NULL, "a = TRUE; b = False"},
        {"a = \"x\" \"y\";", NULL, "a = \"x\" \"y\";"}, /* one text in two parts, as libconfig has it */
        {"a = \"\xe2\x80\x9c\xc2\xa0\";", NULL, "a = \"\xe2\x80\x9c\xc2\xa0\";"},
        {"a = [ \"x\" \"y\" ];", "missing comma", NULL},
        {"a = ( { b = 1; } { b = 2; } );", "missing comma", NULL},
        {"a = [ 1 2 ];", "missing comma", NULL},
        {"a = ;", "missing value", NULL},
        {"a = \xe2\x80\x9cx\xe2\x80\x9d;", "typographic quote; use the ASCII quote \"", NULL},
        {"a = 'x';", "typographic quote; use the ASCII quote \"", NULL},
        {"a = \x93x\x94;", "typographic quote; use the ASCII quote \"", NULL},
        {"a = \xe2\x80\x93"
         "5;",
         "typographic dash; use the ASCII hyphen -", NULL},
        {"a = 1d;", "1d: units are not allowed; in seconds, write 86400", NULL},
        {"a = 86400s;", "86400s: units are not allowed; in seconds, write 86400", NULL},
        {"a = 2 h;", NULL, "a = 2L h;"}, /* libconfig's to tell */
        {"a = 500ms;", "500ms: units are not allowed; write 500", NULL},
        {"a = yes;", "yes: write true", NULL},
        {"a = Off;", "Off: write false", NULL},
        {"a = 10.1.11.2;", "strings must be quoted: \"...\"", NULL},
        {"a = fe80::1;", "strings must be quoted: \"...\"", NULL},
        {"a = 5ecret;", "strings must be quoted: \"...\"", NULL}, /* which is not shown */
        {"a = /etc/x;", "strings must be quoted: \"...\"", NULL},
        {"a = &quot;x&quot;;", "invalid character outside a comment or quoted string", NULL},
        {"a = \"x\xe2\x80\x9d;\nb = \"y\";", "missing closing quote \" for the string starting on line 1",
         NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct conf_scan s;
        err_t err = scan(&s, rows[i].text);
        if (err != (rows[i].what != NULL ? E_CONFIG : E_OK))
            fail_msg("%s: %s", rows[i].text, s.what != NULL ? s.what : "taken");
        assert_string_equal(rows[i].what != NULL ? s.what : out,
                            rows[i].what != NULL ? rows[i].what : rows[i].wanted);
    }
}

static void too_many_settings_of_one_group_are_refused_at_once(void **state)
{
    (void)state;
    static char text[10 << 20], copy[2 * sizeof(text) + 1];
    size_t len = 0;
    for (unsigned i = 0; len + 16 < sizeof(text); i++)
        len += (size_t)snprintf(text + len, sizeof(text) - len, "k%u=1;\n", i);
    struct conf_scan s = {.text = text, .len = len, .out = copy};
    assert_err(conf_scan(&s), E_CONFIG);
    assert_string_equal(s.what, "more than 128 settings in one group");
    assert_int_equal(s.line, 129);
}

static void only_sent_text_has_the_stricter_limit_on_values(void **state)
{
    (void)state;
    static char text[3 * CONF_SENT_VALUES_MAX], copy[2 * sizeof(text) + 1];
    char *end = stpcpy(text, "a=((");
    for (unsigned i = 1; i <= CONF_SENT_VALUES_MAX; i++)
        end = stpcpy(end, i % CONF_NESTED_ENTRIES_MAX == 0 ? "1),(" : "1,");
    end = stpcpy(end, "));");
    struct conf_scan s = {.text = text, .len = (size_t)(end - text), .out = copy};
    assert_ok(conf_scan(&s));
    s.is_sent = true;
    assert_err(conf_scan(&s), E_CONFIG);
    assert_string_equal(s.what, "more than 500000 values");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(integers_get_their_l_and_nothing_else_changes),
        cmocka_unit_test(what_would_be_read_wrongly_is_refused_on_its_line),
        cmocka_unit_test(what_people_write_is_understood_or_named),
        cmocka_unit_test(too_many_settings_of_one_group_are_refused_at_once),
        cmocka_unit_test(only_sent_text_has_the_stricter_limit_on_values),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
