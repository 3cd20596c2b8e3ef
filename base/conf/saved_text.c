#include "base/conf/saved_text.h"

#include <errno.h>
#include <iconv.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"

enum { DOS_END = 0x1a }; /* what old programs of DOS and Windows put behind a text */

static bool begins(struct bytes file, const char *with, size_t len)
{
    return file.len >= len && memcmp(file.data, with, len) == 0;
}

size_t saved_text_room(size_t len)
{
    return len + len / 2 + 1;
}

static bool has_utf16_mark(struct bytes file)
{
    return begins(file, "\xff\xfe", 2) || begins(file, "\xfe\xff", 2);
}

/* Such a file is never decoded. Two ASCII characters at its start let the refusal name the cause. */
static bool is_unmarked_utf16(struct bytes file)
{
    const uint8_t *c = file.data;
    return file.len >= 4 && file.len % 2 == 0 &&
           ((c[0] != 0 && c[1] == 0 && c[2] != 0 && c[3] == 0) ||
            (c[0] == 0 && c[1] != 0 && c[2] == 0 && c[3] != 0));
}

/* Returns 0 or an errno value. *len is the size of out, and becomes the length of the result. */
static int convert(const char *to, const char *from, struct bytes in, char *out, size_t *len)
{
    iconv_t converter = iconv_open(to, from);
    if (converter == (iconv_t)-1)
        return ENOTSUP;
    char *next = (char *)in.data;
    size_t room = *len;
    const int error = iconv(converter, &next, &in.len, &out, &room) == (size_t)-1 ? errno : 0;
    iconv_close(converter);
    *len -= room;
    return error;
}

/* In a direct conversion, glibc would hold the wide characters in a buffer that it frees without wiping. */
static const char *from_utf16(struct bytes file, uint8_t *out, size_t *len)
{
    size_t wide_len = file.len / 2 * sizeof(wchar_t);
    char *wide = malloc(wide_len);
    if (wide == NULL)
        return "too large";
    *len = saved_text_room(file.len);
    int error = convert("WCHAR_T", "UTF-16", file, wide, &wide_len);
    if (error == 0)
        error = convert("UTF-8", "WCHAR_T", (struct bytes){(uint8_t *)wide, wide_len}, (char *)out, len);
    secret_wipe(wide, file.len / 2 * sizeof(wchar_t));
    free(wide);
    if (error == ENOTSUP)
        return "UTF-16 text, for which this system has no iconv module";
    return error != 0 ? "damaged UTF-16 text" : NULL;
}

const char *saved_text(struct bytes file, uint8_t *out, size_t *out_len)
{
    size_t len = file.len, mark = begins(file, "\xef\xbb\xbf", 3) ? 3 : 0;
    *out_len = 0;
    if (is_unmarked_utf16(file))
        return saved_kind(file);
    if (has_utf16_mark(file)) {
        const char *kind = from_utf16(file, out, &len);
        if (kind != NULL)
            return kind;
    } else if (len > 0) {
        len -= mark;
        memcpy(out, file.data + mark, len);
    }
    if (len > 0 && out[len - 1] == DOS_END)
        len--;
    if (len > 0 && memchr(out, '\n', len) == NULL)
        for (size_t i = 0; i < len; i++)
            out[i] = out[i] == '\r' ? '\n' : out[i];
    *out_len = len;
    return NULL;
}

const char *saved_kind(struct bytes file)
{
    static const struct {
        const char *head;
        size_t len;
        const char *kind;
    } kinds[] = {
        {"PK\x03\x04", 4, "an office document or another ZIP archive"},
        {"\xd0\xcf\x11\xe0", 4, "an office document"},
        {"{\\rtf", 5, "an RTF document"},
        {"%PDF", 4, "a PDF document"},
        {"<!DOCTYPE", 9, "a web page"},
        {"<html", 5, "a web page"},
        {"<?xml", 5, "an XML document"},
        {"\x1f\x8b", 2, "compressed"},
        {"\xff\xfe\0\0", 4, "UTF-32 text"},
        {"\0\0\xfe\xff", 4, "UTF-32 text"},
    };
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
        if (begins(file, kinds[i].head, kinds[i].len))
            return kinds[i].kind;
    return is_unmarked_utf16(file) ? "UTF-16 text without a byte-order mark" : NULL;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == '\f' || c == '\v';
}

struct bytes saved_word(struct bytes text)
{
    for (size_t len = 1; len > 0;) {
        len = text.len > 0 && is_blank(text.data[0]) ? 1 : begins(text, "\xc2\xa0", 2) ? 2 : 0;
        text.data += len;
        text.len -= len;
    }
    for (size_t len = 1; len > 0; text.len -= len)
        len = text.len > 0 && is_blank(text.data[text.len - 1])                      ? 1
              : text.len > 1 && memcmp(text.data + text.len - 2, "\xc2\xa0", 2) == 0 ? 2
                                                                                     : 0;
    return text;
}

const char *saved_key_odd(struct bytes key, char out[SAVED_ODD_MAX])
{
    const char *what = NULL, *kind = saved_kind(key);
    if (kind != NULL && !is_unmarked_utf16(key)) {
        snprintf(out, SAVED_ODD_MAX, "is %s", kind);
        return out;
    }
    if (has_utf16_mark(key) || is_unmarked_utf16(key))
        what = "is saved as UTF-16";
    else if (begins(key, "\xef\xbb\xbf", 3))
        what = "begins with a byte-order mark";
    else if (key.len > 0 && is_blank(key.data[0]))
        what = "begins with whitespace";
    else if (key.len > 0 && is_blank(key.data[key.len - 1]))
        what = "ends with whitespace";
    if (what != NULL) {
        snprintf(out, SAVED_ODD_MAX, "%s", what);
        return out;
    }
    for (size_t i = 0; i < key.len; i++) {
        if (key.data[i] >= ' ' && key.data[i] < 0x7f)
            continue;
        snprintf(out, SAVED_ODD_MAX, "has %s at byte %zu",
                 key.data[i] == '\n' || key.data[i] == '\r' ? "a line break"
                 : key.data[i] < 0x80                       ? "a control character"
                                                            : "a non-ASCII character",
                 i + 1);
        return out;
    }
    return NULL;
}
