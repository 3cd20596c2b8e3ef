#include "tests/lib/saved_forms.h"

#include <stdio.h>
#include <string.h>

enum { FILE_MAX_OCTETS = 1 << 18, DOCUMENT_LEN = 3000 };

static uint8_t file[FILE_MAX_OCTETS];

static size_t put(size_t at, const char *text, size_t len)
{
    if (at + len > sizeof(file))
        return at;
    memcpy(file + at, text, len);
    return at + len;
}

/* Every 'from' becomes 'to'; once: only the first. 0: there is none. */
static size_t swap(const char *text, const char *from, const char *to, bool once)
{
    size_t len = 0;
    const char *found = strstr(text, from);
    if (found == NULL)
        return 0;
    while (found != NULL) {
        len = put(len, text, (size_t)(found - text));
        len = put(len, to, strlen(to));
        text = found + strlen(from);
        found = once ? NULL : strstr(text, from);
    }
    return put(len, text, strlen(text));
}

/* ---- how programs save any text ---- */

static size_t trimmed(const char *text)
{
    size_t len = strlen(text);
    while (len > 0 && text[len - 1] == '\n')
        len--;
    return len;
}

static size_t wrapped(const char *text, const char *before, const char *behind)
{
    size_t len = put(0, before, strlen(before));
    len = put(len, text, strlen(text));
    return put(len, behind, strlen(behind));
}

static size_t as_utf16(const char *text, bool big, bool mark)
{
    size_t len = mark ? put(0, big ? "\xfe\xff" : "\xff\xfe", 2) : 0;
    for (; *text != '\0'; text++) /* ASCII */
        len = put(len, big ? (char[]){0, *text} : (char[]){*text, 0}, 2);
    return len;
}

static size_t document(const char *head, size_t head_len)
{
    size_t len = put(0, head, head_len);
    while (len < DOCUMENT_LEN)
        len = put(len, "\x14\0\b\x8a", 4);
    return len;
}

static size_t no_line_end(const char *t)
{
    return put(0, t, trimmed(t));
}
static size_t crlf(const char *t)
{
    return swap(t, "\n", "\r\n", false);
}
static size_t cr(const char *t)
{
    return swap(t, "\n", "\r", false);
}
static size_t mark(const char *t)
{
    return wrapped(t, "\xef\xbb\xbf", "");
}
static size_t mark_crlf(const char *t)
{
    size_t len = crlf(t);
    memmove(file + 3, file, len);
    memcpy(file, "\xef\xbb\xbf", 3);
    return len + 3;
}
static size_t utf16_little(const char *t)
{
    return as_utf16(t, false, true);
}
static size_t utf16_big(const char *t)
{
    return as_utf16(t, true, true);
}
static size_t utf16_bare(const char *t)
{
    return as_utf16(t, false, false);
}
static size_t utf16_cut(const char *t)
{
    return as_utf16(t, false, true) - 1;
}
static size_t blank_ends(const char *t)
{
    return swap(t, "\n", "  \n", false);
}
static size_t tab_ends(const char *t)
{
    return swap(t, "\n", "\t\n", false);
}
static size_t nbsp_ends(const char *t)
{
    return swap(t, "\n", "\xc2\xa0\n", false);
}
static size_t lines_behind(const char *t)
{
    return wrapped(t, "", "\n\n\r\n");
}
static size_t lines_before(const char *t)
{
    return wrapped(t, "\n\n", "");
}
static size_t indented(const char *t)
{
    size_t len = swap(t, "\n", "\n    ", false);
    memmove(file + 4, file, len);
    memcpy(file, "    ", 4);
    return len + 4;
}
static size_t dos_end(const char *t)
{
    return wrapped(t, "", "\x1a");
}
static size_t office(const char *t)
{
    (void)t;
    return document("PK\x03\x04", 4);
}
static size_t old_office(const char *t)
{
    (void)t;
    return document("\xd0\xcf\x11\xe0", 4);
}
static size_t rich_text(const char *t)
{
    return wrapped(t, "{\\rtf1\\ansi\\deff0{\\fonttbl{\\f0 Calibri;}}\\f0\\fs22 ", "\\par}");
}
static size_t web_page(const char *t)
{
    return wrapped(t, "<!DOCTYPE html>\n<html><body><pre>", "</pre></body></html>\n");
}
static size_t zipped(const char *t)
{
    (void)t;
    return document("\x1f\x8b\b\0", 4);
}
static size_t pdf(const char *t)
{
    (void)t;
    return document("%PDF-1.7\n", 9);
}
static size_t nothing(const char *t)
{
    (void)t;
    return 0;
}

/* ---- how people type a configuration, and what word processors and web pages make of it ---- */

static size_t curly(const char *t)
{
    bool open = false;
    size_t len = 0;
    for (; *t != '\0'; t++) {
        if (*t == '"')
            open = !open;
        len = *t == '"' ? put(len, open ? "\xe2\x80\x9c" : "\xe2\x80\x9d", 3) : put(len, t, 1);
    }
    return len;
}
static size_t curly_once(const char *t)
{
    return swap(t, "\"10.1",
                "\xe2\x80\x9e"
                "10.1",
                true);
}
static size_t curly_windows(const char *t)
{
    return swap(t, "\"10.1",
                "\x93"
                "10.1",
                true);
}
static size_t curly_end(const char *t)
{
    return swap(t, ".2\"", ".2\xe2\x80\x9d", true);
}
static size_t apostrophes(const char *t)
{
    return swap(t, "\"", "'", false);
}
static size_t no_end_quote(const char *t)
{
    return swap(t, ".2\";     ", ".2;     ", true);
}
static size_t no_quotes(const char *t)
{
    return swap(t, "\"G1\"", "G1", true);
}
static size_t no_quotes_address(const char *t)
{
    return swap(t, "\"10.1.11.2\";", "10.1.11.2;", true);
}
static size_t entities(const char *t)
{
    return swap(t, "\"", "&quot;", false);
}
static size_t nbsp_sign(const char *t)
{
    return swap(t, " = ", "\xc2\xa0=\xc2\xa0", false);
}
static size_t nbsp_windows(const char *t)
{
    return swap(t, " = ", "\xa0=\xa0", false);
}
static size_t last_comment(const char *t)
{
    return wrapped(t, "", "# the end");
}
static size_t slash_comment(const char *t)
{
    return wrapped(t, "", "// the end");
}
static size_t foreign_comment(const char *t)
{
    return wrapped(t, "# Schl\xc3\xbcssel, \xe5\xaf\x86\xe9\x92\xa5, \xe2\x80\x9cquoted\xe2\x80\x9d\n", "");
}
static size_t latin_comment(const char *t)
{
    return wrapped(t, "# Schl\xfcssel\n", "");
}
static size_t colons(const char *t)
{
    return swap(t, " = ", ": ", false);
}
static size_t no_blanks(const char *t)
{
    return swap(t, " = ", "=", false);
}
static size_t in_days(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1d;", true);
}
static size_t in_seconds(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1200s;", true);
}
static size_t in_minutes(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 20min;", true);
}
static size_t grouped(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1,200;", true);
}
static size_t fraction(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1200.0;", true);
}
static size_t quoted_number(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = \"1200\";", true);
}
static size_t zero_before(const char *t)
{
    return swap(t, "port = 848;", "port = 0848;", true);
}
static size_t says_yes(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1200; legacy = yes;", true);
}
static size_t says_no(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1200; legacy = NO;", true);
}
static size_t says_false(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1200; legacy = False;", true);
}
static size_t quoted_true(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime_s = 1200; legacy = \"true\";", true);
}
static size_t no_comma(const char *t)
{
    return swap(t, "\"aes256-sha256-ecp256\",", "\"aes256-sha256-ecp256\"", true);
}
static size_t last_comma(const char *t)
{
    return swap(t, "sha256-modp2048\" ]", "sha256-modp2048\", ]", true);
}
static size_t no_semicolon(const char *t)
{
    return swap(t, "port = 848;", "port = 848", true);
}
static size_t no_value(const char *t)
{
    return swap(t, "port = 848;", "port = ;", true);
}
static size_t no_bracket(const char *t)
{
    return put(0, t, (size_t)(strrchr(t, '}') - t));
}
static size_t key_case(const char *t)
{
    return swap(t, "port = 848;", "Port = 848;", true);
}
static size_t key_hyphen(const char *t)
{
    return swap(t, "lifetime_s = 1200;", "lifetime-s = 1200;", true);
}
static size_t value_case(const char *t)
{
    return swap(t, "\"aes256-sha256-ecp256\"", "\"AES256-SHA256-ECP256\"", true);
}
static size_t blank_in_value(const char *t)
{
    return swap(t, "\"10.1.11.2\"", "\"10.1.11.2 \"", true);
}
static size_t twice(const char *t)
{
    return swap(t, "port = 848;", "port = 848; port = 848;", true);
}

/* ---- what happens to PEM ---- */

static size_t long_dashes(const char *t)
{
    return swap(t, "-----", "\xe2\x80\x94\xe2\x80\x94-", false);
}
static size_t no_head(const char *t)
{
    return put(0, strchr(t, '\n') + 1, strlen(strchr(t, '\n') + 1));
}
static size_t cut_short(const char *t)
{
    return put(0, t, strlen(t) / 2);
}
static size_t text_before(const char *t)
{
    return wrapped(t, "subject=CN = company\nissuer=CN = company\n", "");
}

#define SAME NULL
#define NO_SUCH "" /* not for this use */

static const struct {
    const char *name;
    size_t (*make)(const char *text);
    const char *causes[4]; /* by use */
} forms[] = {
    {"as it was", no_line_end, {SAME, SAME, SAME, SAME}},
    {"CR LF", crlf, {SAME, SAME, SAME, SAME}},
    {"CR", cr, {SAME, SAME, SAME, SAME}},
    {"byte-order mark", mark, {SAME, "byte-order mark", SAME, SAME}},
    {"byte-order mark and CR LF", mark_crlf, {SAME, "byte-order mark", SAME, SAME}},
    {"UTF-16, little", utf16_little, {SAME, "UTF-16", SAME, SAME}},
    {"UTF-16, big", utf16_big, {SAME, "UTF-16", SAME, SAME}},
    {"UTF-16 without a mark",
     utf16_bare,
     {"byte-order mark", "UTF-16", "byte-order mark", "byte-order mark"}},
    {"UTF-16, cut short", utf16_cut, {"damaged", "UTF-16", "damaged", "damaged"}},
    {"blanks at line ends", blank_ends, {SAME, "ends with whitespace", SAME, SAME}},
    {"tabs at line ends", tab_ends, {SAME, "ends with whitespace", SAME, SAME}},
    {"no-break spaces at line ends", nbsp_ends, {SAME, "ASCII", SAME, SAME}},
    {"empty lines behind", lines_behind, {SAME, SAME, SAME, SAME}},
    {"empty lines before", lines_before, {SAME, "begins with whitespace", SAME, SAME}},
    {"indented", indented, {SAME, "begins with whitespace", SAME, SAME}},
    {"a DOS end of file", dos_end, {SAME, "byte", SAME, SAME}},
    {"an office document",
     office,
     {"office document", "office document", "office document", "office document"}},
    {"an old office document",
     old_office,
     {"office document", "office document", "office document", "office document"}},
    {"rich text", rich_text, {"RTF", "RTF", "RTF", "RTF"}},
    {"a web page", web_page, {"web page", "web page", "web page", "web page"}},
    {"compressed", zipped, {"compressed", "compressed", "compressed", "compressed"}},
    {"a PDF", pdf, {"PDF", "PDF", "PDF", "PDF"}},
    {"empty", nothing, {"is missing", "expected", "expected", "is empty"}},

    {"quotes of a word processor", curly, {"typographic quote", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"one such quote", curly_once, {"typographic quote", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"one such quote in Windows' code page", curly_windows, {"typographic quote", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"such a quote at the end", curly_end, {"closing quote", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"apostrophes", apostrophes, {"use the ASCII quote \"", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a missing closing quote", no_end_quote, {"closing quote", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a name without quotes", no_quotes, {"must be quoted", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"an address without quotes", no_quotes_address, {"must be quoted", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"quotes of a web page", entities, {"quoted", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"no-break spaces", nbsp_sign, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"no-break spaces in Windows' code page", nbsp_windows, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a comment as last line", last_comment, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"another comment as last line", slash_comment, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a comment in other scripts", foreign_comment, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a comment in Windows' code page", latin_comment, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"colons", colons, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"no blanks", no_blanks, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"days", in_days, {"in seconds, write 86400", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"seconds with their unit", in_seconds, {"in seconds, write 1200", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"minutes", in_minutes, {"in seconds, write 1200", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a comma in a number", grouped, {"comma", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a fraction", fraction, {"fraction", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a number in quotes", quoted_number, {"found a string", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a number with a zero before it", zero_before, {"leading 0", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"yes", says_yes, {"write true", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"no", says_no, {"write false", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"False", says_false, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"true in quotes", quoted_true, {"found a string", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a missing comma", no_comma, {"missing comma", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a comma behind the last", last_comma, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a missing semicolon", no_semicolon, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a missing value", no_value, {"missing value", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a missing bracket", no_bracket, {"unexpected end of file", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a key in capitals", key_case, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a key with a hyphen", key_hyphen, {"unknown key", NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a value in capitals", value_case, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a blank in a value", blank_in_value, {SAME, NO_SUCH, NO_SUCH, NO_SUCH}},
    {"a key that stands twice", twice, {"duplicate", NO_SUCH, NO_SUCH, NO_SUCH}},

    {"long dashes", long_dashes, {NO_SUCH, NO_SUCH, NO_SUCH, "hyphens"}},
    {"no first line", no_head, {NO_SUCH, NO_SUCH, NO_SUCH, "-----BEGIN"}},
    {"cut short", cut_short, {NO_SUCH, NO_SUCH, NO_SUCH, "truncated"}},
    {"text before it", text_before, {NO_SUCH, NO_SUCH, NO_SUCH, SAME}},
};

bool saved_form(const char *text, enum saved_use use, size_t index, struct saved_form *out)
{
    *out = (struct saved_form){0};
    if (index >= sizeof(forms) / sizeof(forms[0]))
        return false;
    const char *cause = forms[index].causes[use];
    if (cause != NULL && cause[0] == '\0')
        return true;
    size_t len = forms[index].make(text);
    if (len == 0 && forms[index].make != nothing)
        return true; /* the text has nothing to spell in that way */
    *out = (struct saved_form){forms[index].name, cause, {file, len}};
    return true;
}
