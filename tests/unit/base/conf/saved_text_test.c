/* Text as editors save it: each form means what was typed, and of keys whose octets all count the odd ones are named. */
#include "base/conf/saved_text.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/conf/saved_word.h"
#include "tests/lib/test.h"

static uint8_t out[4096];

#define BYTES(text) ((struct bytes){(const uint8_t *)(text), sizeof(text) - 1})

static void assert_text(struct bytes file, struct bytes wanted)
{
    size_t len;
    assert_null(saved_text(file, out, &len));
    assert_int_equal(len, wanted.len);
    if (wanted.len > 0)
        assert_memory_equal(out, wanted.data, wanted.len);
}

static void each_form_means_what_was_typed(void **state)
{
    (void)state;
    assert_text(BYTES(""), BYTES(""));
    assert_text(BYTES("ab\n"), BYTES("ab\n"));
    assert_text(BYTES("\xef\xbb\xbf"
                      "ab\r\n"),
                BYTES("ab\r\n"));
    assert_text(BYTES("a\rb\r"), BYTES("a\nb\n"));
    assert_text(BYTES("ab\r\n\x1a"), BYTES("ab\r\n"));
    assert_text(BYTES("\xff\xfe"
                      "a\0\xfc\0"),
                BYTES("a\xc3\xbc"));
    assert_text(BYTES("\xfe\xff\0a\x20\x1c"), BYTES("a\xe2\x80\x9c"));
    assert_text(BYTES("\xff\xfe"), BYTES(""));
    assert_text(BYTES("\xfe\xff\0a\0\r\0\x1a"), BYTES("a\n"));
    assert_text(BYTES("\xff\xfe\x3d\xd8\x11\xdd"), BYTES("\xf0\x9f\x94\x91")); /* a key, of two units */
}

static void undecodable_utf16_is_refused_with_the_cause(void **)
{
    const char *unmarked = "UTF-16 text without a byte-order mark", *damaged = "damaged UTF-16 text";
    size_t len;
    assert_string_equal(saved_text(BYTES("a\0b\0"), out, &len), unmarked);
    assert_string_equal(saved_text(BYTES("\0a\0b"), out, &len), unmarked);
    assert_string_equal(saved_text(BYTES("\xff\xfex\0y"), out, &len), damaged);        /* half a unit */
    assert_string_equal(saved_text(BYTES("\xff\xfex\0\x3d\xd8"), out, &len), damaged); /* half a pair */
    assert_string_equal(saved_text(BYTES("\xff\xfe\x3d\xd8x\0"), out, &len), damaged);
    assert_string_equal(saved_text(BYTES("\xff\xfex\0\x11\xddy\0"), out, &len), damaged);
    assert_int_equal(len, 0);
}

static void a_word_has_no_blanks_around_it(void **state)
{
    (void)state;
    static const struct {
        const char *text, *word;
    } rows[] = {{"", ""},
                {" \n", ""},
                {"a b", "a b"},
                {" a b\r\n\n", "a b"},
                {"\xc2\xa0"
                 "a\xc2\xa0 \t",
                 "a"},
                {"\xc2\xa0", ""},
                {"\xc2", "\xc2"}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        struct bytes word = saved_word(bytes_of_text(rows[i].text));
        assert_int_equal(word.len, strlen(rows[i].word));
        if (word.len > 0)
            assert_memory_equal(word.data, rows[i].word, word.len);
    }
}

static void what_is_odd_in_a_key_is_named(void **state)
{
    (void)state;
    static const struct {
        struct bytes key;
        const char *odd;
    } rows[] = {
        {BYTES("a long random secret"), NULL},
        {BYTES("\xef\xbb\xbf"
               "abc"),
         "begins with a byte-order mark"},
        {BYTES("\xff\xfe"
               "a\0"),
         "is saved as UTF-16"},
        {BYTES("a\0b\0"), "is saved as UTF-16"},
        {BYTES("\nabc"), "begins with whitespace"},
        {BYTES("abc "), "ends with whitespace"},
        {BYTES("abc\ndef"), "has a line break at byte 4"},
        {BYTES("abc\x1a"), "has a control character at byte 4"},
        {BYTES("ab\xc3\xbc"), "has a non-ASCII character at byte 3"},
        {BYTES("{\\rtf1"), "is an RTF document"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        char text[SAVED_ODD_MAX];
        const char *odd = saved_key_odd(rows[i].key, text);
        assert_int_equal(odd == NULL, rows[i].odd == NULL);
        if (odd != NULL)
            assert_string_equal(odd, rows[i].odd);
    }
}

static err_t read_from(struct bytes file, char *word, size_t size)
{
    int ends[2];
    assert_int_equal(pipe(ends), 0);
    assert_int_equal(write(ends[1], file.data, file.len), (ssize_t)file.len);
    close(ends[1]);
    err_t err = saved_word_read(ends[0], word, size);
    close(ends[0]);
    return err;
}

static void a_token_is_read_from_a_file_of_any_form(void **state)
{
    (void)state;
    char word[8];
    uint8_t much[SAVED_WORD_FILE_MAX] = {'a'};
    assert_ok(read_from(BYTES("token\r\n"), word, sizeof(word)));
    assert_string_equal(word, "token");
    assert_ok(read_from(BYTES("\xff\xfet\0o\0k\0e\0n\0\r\0\n\0"), word, sizeof(word)));
    assert_string_equal(word, "token");
    assert_err(read_from(BYTES(" \n"), word, sizeof(word)), E_MISSING);
    assert_string_equal(word, "");
    assert_err(read_from(BYTES("t\0o\0\n\0"), word, sizeof(word)), E_RANGE);
    assert_err(read_from(BYTES("12345678"), word, sizeof(word)), E_LIMIT);
    assert_err(read_from(BYTES_OF(much), word, sizeof(word)), E_LIMIT);
    assert_err(saved_word_read(-1, word, sizeof(word)), E_IO);
}

/* What is typed, of one to four octets a character. */
static size_t draw(uint32_t *seed, uint32_t text[64])
{
    static const uint32_t ends[] = {0x7f, 0x7ff, 0xd7ff, 0x10ffff};
    size_t len = 2 + (*seed = *seed * 1664525 + 1013904223) / 67108864 % 62;
    for (size_t i = 0; i < len; i++) {
        *seed = *seed * 1664525 + 1013904223;
        uint32_t end = i < 2 ? 0x7f : ends[*seed >> 30];
        text[i] = 1 + (*seed >> 4) % end;
        if ((text[i] >= 0xd800 && text[i] < 0xe000) || text[i] == 0xfeff || text[i] == '\r' ||
            text[i] == 0x1a)
            text[i] = 'x';
    }
    return len;
}

static size_t put_unit(uint8_t *at, uint32_t unit, bool big)
{
    at[big ? 0 : 1] = (uint8_t)(unit >> 8);
    at[big ? 1 : 0] = (uint8_t)unit;
    return 2;
}

static size_t as_utf16(const uint32_t *text, size_t count, bool big, uint8_t *file)
{
    size_t len = put_unit(file, 0xfeff, big);
    for (size_t i = 0; i < count; i++) {
        if (text[i] >= 0x10000)
            len += put_unit(file + len, 0xd800 + ((text[i] - 0x10000) >> 10), big);
        len +=
            put_unit(file + len, text[i] < 0x10000 ? text[i] : 0xdc00 + ((text[i] - 0x10000) & 0x3ff), big);
    }
    return len;
}

static size_t as_utf8(const uint32_t *text, size_t count, char *file)
{
    size_t len = 0;
    for (size_t i = 0; i < count; i++) {
        uint32_t c = text[i];
        if (c < 0x80)
            len += (size_t)sprintf(file + len, "%c", (int)c);
        else if (c < 0x800)
            len += (size_t)sprintf(file + len, "%c%c", (int)(0xc0 | c >> 6), (int)(0x80 | (c & 63)));
        else if (c < 0x10000)
            len += (size_t)sprintf(file + len, "%c%c%c", (int)(0xe0 | c >> 12), (int)(0x80 | (c >> 6 & 63)),
                                   (int)(0x80 | (c & 63)));
        else
            len +=
                (size_t)sprintf(file + len, "%c%c%c%c", (int)(0xf0 | c >> 18), (int)(0x80 | (c >> 12 & 63)),
                                (int)(0x80 | (c >> 6 & 63)), (int)(0x80 | (c & 63)));
    }
    return len;
}

static void random_text_is_the_same_in_every_encoding(void **state)
{
    (void)state;
    uint32_t seed = 15;
    for (unsigned run = 0; run < 20000; run++) {
        uint32_t text[64];
        char wanted[257];
        uint8_t file[258];
        size_t count = draw(&seed, text), len = as_utf8(text, count, wanted);
        bool big = run % 2 != 0;
        size_t file_len = as_utf16(text, count, big, file);
        assert_true(saved_text_room(file_len) <= sizeof(out));
        size_t got;
        assert_null(saved_text((struct bytes){file, file_len}, out, &got));
        if (got != len || memcmp(out, wanted, len) != 0)
            fail_msg("run %u: %zu octets became %zu, wanted %zu", run, file_len, got, len);
        assert_true(got <= saved_text_room(file_len));
    }
}

/* Whatever octets come, no more is written than the room that was asked for. */
static void random_octets_fit_the_room(void **state)
{
    (void)state;
    uint32_t seed = 7;
    for (unsigned run = 0; run < 20000; run++) {
        uint8_t file[64];
        size_t len = run % sizeof(file);
        for (size_t i = 0; i < len; i++)
            file[i] = (uint8_t)((seed = seed * 1664525 + 1013904223) >> 24);
        if (len > 1 && run % 3 != 0)
            memcpy(file, run % 3 == 1 ? "\xff\xfe" : "\xfe\xff", 2);
        size_t room = saved_text_room(len), got;
        uint8_t *heap = malloc(room); /* watched by the sanitizer */
        assert_non_null(heap);
        const char *kind = saved_text((struct bytes){file, len}, heap, &got);
        assert_true(got <= (kind == NULL ? room : 0));
        free(heap);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_form_means_what_was_typed),
        cmocka_unit_test(undecodable_utf16_is_refused_with_the_cause),
        cmocka_unit_test(a_word_has_no_blanks_around_it),
        cmocka_unit_test(what_is_odd_in_a_key_is_named),
        cmocka_unit_test(a_token_is_read_from_a_file_of_any_form),
        cmocka_unit_test(random_text_is_the_same_in_every_encoding),
        cmocka_unit_test(random_octets_fit_the_room),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
