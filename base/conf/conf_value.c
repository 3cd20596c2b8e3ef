#include "base/conf/conf_value.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

enum {
    NUMBER_DIGITS_MAX = 9, /* with a unit behind it */
    UNIT_LEN_MAX = 8,
};

/* ---- values ---- */

/* Up to a blank, a sign that ends a value, or a comment. */
static size_t token_len(const char *text, size_t len)
{
    size_t n = 0;
    while (n < len && text[n] != '\0' && (unsigned char)text[n] < 0x80 &&
           strchr(" \t\r\n\f\v,;=(){}[]\"#", text[n]) == NULL &&
           !(text[n] == '/' && n + 1 < len && (text[n + 1] == '/' || text[n + 1] == '*')))
        n++;
    return n;
}

static size_t span(const char *text, size_t len, const char *set)
{
    size_t n = 0;
    while (n < len && text[n] != '\0' && strchr(set, text[n]) != NULL)
        n++;
    return n;
}

/* As libconfig knows numbers; an L or two may follow. */
static bool is_number(const char *text, size_t len)
{
    size_t at = span(text, len > 0, "+-"), dots = 0;
    while (len > at && text[len - 1] == 'L')
        len--;
    if (len - at > 2 && text[at] == '0' && (text[at + 1] == 'x' || text[at + 1] == 'X'))
        return span(text + at + 2, len - at - 2, "0123456789ABCDEFabcdef") == len - at - 2;
    for (size_t i = at; i < len; i++)
        dots += text[i] == '.';
    return len > at && text[at] != 'e' && text[at] != 'E' && dots <= 1 &&
           span(text + at, len - at, "0123456789.eE+-") == len - at;
}

static bool is_word(const char *text, size_t len, const char *word)
{
    return strlen(word) == len && strncasecmp(text, word, len) == 0;
}

static bool is_any_word(const char *text, size_t len, const char *const *words)
{
    for (; *words != NULL; words++)
        if (is_word(text, len, *words))
            return true;
    return false;
}

/* 0: no unit. */
static uint32_t seconds_of(const char *unit, size_t len)
{
    static const struct {
        const char *const words[6];
        uint32_t seconds;
    } units[] = {
        {{"s", "sec", "secs", "second", "seconds"}, 1},
        {{"m", "min", "mins", "minute", "minutes"}, 60},
        {{"h", "hr", "hrs", "hour", "hours"}, 3600},
        {{"d", "day", "days"}, 86400},
        {{"w", "week", "weeks"}, 604800},
    };
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++)
        if (is_any_word(unit, len, units[i].words))
            return units[i].seconds;
    return 0;
}

/* "1d", "86400s", "500ms" */
static bool has_unit(const char *text, size_t len, char *out, size_t size)
{
    size_t count = span(text, len, "0123456789"), rest = len - count;
    uint64_t number = 0;
    if (count == 0 || count > NUMBER_DIGITS_MAX || rest == 0 || rest > UNIT_LEN_MAX)
        return false;
    for (size_t i = 0; i < count; i++)
        number = 10 * number + (uint64_t)(text[i] - '0');
    uint32_t seconds = seconds_of(text + count, rest);
    if (is_word(text + count, rest, "ms"))
        snprintf(out, size, "%.*s: units are not allowed; write %llu", (int)len, text,
                 (unsigned long long)number);
    else if (seconds != 0)
        snprintf(out, size, "%.*s: units are not allowed; in seconds, write %llu", (int)len, text,
                 (unsigned long long)number * seconds);
    return seconds != 0 || is_word(text + count, rest, "ms");
}

bool conf_value_odd(const char *text, size_t len, char *out, size_t size)
{
    static const char *const good[] = {"true", "false", NULL};
    static const char *const yes[] = {"yes", "on", "enable", "enabled", NULL};
    static const char *const no[] = {"no", "off", "disable", "disabled", NULL};
    size_t n = token_len(text, len);
    if (n == 0 || is_number(text, n) || is_any_word(text, n, good))
        return false;
    if (is_any_word(text, n, yes) || is_any_word(text, n, no))
        snprintf(out, size, "%.*s: write %s", (int)n, text, is_any_word(text, n, yes) ? "true" : "false");
    else if (!has_unit(text, n, out, size))
        snprintf(out, size, "strings must be quoted: \"...\"");
    return true;
}

/* ---- characters ---- */

static const char plain_quotes[] = "typographic quote; use the ASCII quote \"";
static const char plain_dash[] = "typographic dash; use the ASCII hyphen -";

const char *conf_foreign(const char *text, size_t text_len, size_t *len)
{
    /* Blanks have no reason. Of one octet: as Windows saves them in its own code page. */
    static const struct {
        const char *character;
        const char *why;
    } known[] = {
        {"\xc2\xa0", NULL},
        {"\xe2\x80\xaf", NULL},
        {"\xe2\x80\x87", NULL},
        {"\xe2\x80\x8b", NULL},
        {"\xe2\x80\x89", NULL},
        {"\xef\xbb\xbf", NULL},
        {"\xe3\x80\x80", NULL},
        {"\xa0", NULL},
        {"\xe2\x80\x9c", plain_quotes},
        {"\xe2\x80\x9d", plain_quotes},
        {"\xe2\x80\x9e", plain_quotes},
        {"\xe2\x80\x9f", plain_quotes},
        {"\xe2\x80\x98", plain_quotes},
        {"\xe2\x80\x99", plain_quotes},
        {"\xe2\x80\x9a", plain_quotes},
        {"\xc2\xab", plain_quotes},
        {"\xc2\xbb", plain_quotes},
        {"\x93", plain_quotes},
        {"\x94", plain_quotes},
        {"\x84", plain_quotes},
        {"\x91", plain_quotes},
        {"\x92", plain_quotes},
        {"'", plain_quotes},
        {"`", plain_quotes},
        {"\xe2\x80\x93", plain_dash},
        {"\xe2\x80\x94", plain_dash},
        {"\xe2\x88\x92", plain_dash},
        {"\x96", plain_dash},
    };
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        size_t n = strlen(known[i].character);
        if (n > text_len || memcmp(text, known[i].character, n) != 0)
            continue;
        *len = n;
        return known[i].why;
    }
    return *text == '/' ? "strings must be quoted: \"...\""
                        : "invalid character outside a comment or quoted string";
}
