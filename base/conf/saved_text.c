#include "base/conf/saved_text.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

enum { DOS_END = 0x1a }; /* what old programs of DOS and Windows put behind a text */
enum order { NO_UTF16, LITTLE, BIG };

static bool begins(struct bytes file, const char *with, size_t len)
{
    return file.len >= len && memcmp(file.data, with, len) == 0;
}

size_t saved_text_room(size_t len)
{
    return len + len / 2 + 1;
}

/* By its mark, or by two characters of ASCII at its head. */
static enum order utf16_order(struct bytes file)
{
    const uint8_t *c = file.data;
    if (begins(file, "\xff\xfe", 2))
        return LITTLE;
    if (begins(file, "\xfe\xff", 2))
        return BIG;
    if (file.len < 4 || file.len % 2 != 0)
        return NO_UTF16;
    if (c[0] != 0 && c[1] == 0 && c[2] != 0 && c[3] == 0)
        return LITTLE;
    return c[0] == 0 && c[1] != 0 && c[2] == 0 && c[3] != 0 ? BIG : NO_UTF16;
}

static uint32_t unit_at(struct bytes file, size_t at, enum order order)
{
    if (at + 1 >= file.len)
        return 0xfffd; /* cut in the middle */
    return order == LITTLE ? (uint32_t)(file.data[at] | file.data[at + 1] << 8)
                           : (uint32_t)(file.data[at] << 8 | file.data[at + 1]);
}

static size_t put_utf8(uint8_t *out, uint32_t c)
{
    size_t more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
    static const uint8_t heads[] = {0, 0xc0, 0xe0, 0xf0};
    out[0] = (uint8_t)(heads[more] | c >> (6 * more));
    for (size_t i = 1; i <= more; i++)
        out[i] = (uint8_t)(0x80 | (c >> (6 * (more - i)) & 0x3f));
    return more + 1;
}

static size_t from_utf16(struct bytes file, enum order order, uint8_t *out)
{
    size_t len = 0;
    for (size_t at = 0; at < file.len; at += 2) {
        uint32_t c = unit_at(file, at, order);
        uint32_t low = c >= 0xd800 && c < 0xdc00 && at + 3 < file.len ? unit_at(file, at + 2, order) : 0;
        if (low >= 0xdc00 && low < 0xe000) {
            c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
            at += 2;
        } else if (c >= 0xd800 && c < 0xe000) {
            c = 0xfffd;
        }
        if (c != 0xfeff || at != 0)
            len += put_utf8(out + len, c);
    }
    return len;
}

size_t saved_text(struct bytes file, uint8_t *out)
{
    enum order order = utf16_order(file);
    size_t len = file.len, mark = begins(file, "\xef\xbb\xbf", 3) ? 3 : 0;
    if (order != NO_UTF16) {
        len = from_utf16(file, order, out);
    } else if (len > 0) {
        len -= mark;
        memcpy(out, file.data + mark, len);
    }
    if (len > 0 && out[len - 1] == DOS_END)
        len--;
    if (len > 0 && memchr(out, '\n', len) == NULL)
        for (size_t i = 0; i < len; i++)
            out[i] = out[i] == '\r' ? '\n' : out[i];
    return len;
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
    return NULL;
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
    if (kind != NULL) {
        snprintf(out, SAVED_ODD_MAX, "is %s", kind);
        return out;
    }
    if (utf16_order(key) != NO_UTF16)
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
