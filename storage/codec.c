#include "storage/codec.h"

#include <string.h>

#include "storage/record_part.h"

bool codec_refuse_below(struct codec *c, uint32_t level, bool is_set)
{
    if (is_set && c->level < level && !codec_is_decoding(c)) {
        writer_fail(c->writer, E_UNSUPPORTED);
        c->refused_level = level > c->refused_level ? level : c->refused_level;
    }
    return is_set;
}

bool codec_limit(struct codec *c, bool condition)
{
    if (codec_is_decoding(c))
        reader_require(c->reader, condition);
    else if (!condition)
        writer_fail(c->writer, E_LIMIT);
    return condition;
}

uint8_t codec_u8_max(struct codec *c, uint8_t *value, uint8_t max)
{
    if (codec_is_decoding(c))
        *value = enum_decode(c->reader, max);
    else
        write_u8(c->writer, *value);
    return *value;
}

void codec_enum(struct codec *c, unsigned *value, uint8_t max)
{
    if (codec_is_decoding(c))
        *value = enum_decode(c->reader, max);
    else
        write_u8(c->writer, (uint8_t)*value);
}

bool codec_bool(struct codec *c, bool *value)
{
    if (codec_is_decoding(c))
        *value = bool_decode(c->reader);
    else
        bool_encode(c->writer, *value);
    return *value;
}

size_t codec_count(struct codec *c, size_t *count, uint8_t max)
{
    if (codec_is_decoding(c))
        *count = enum_decode(c->reader, max);
    else
        write_u8(c->writer, (uint8_t)*count);
    return codec_limit(c, *count <= max) ? *count : 0;
}

void codec_bytes(struct codec *c, uint8_t *data, size_t len)
{
    if (codec_is_decoding(c))
        read_into(c->reader, data, len);
    else
        write_bytes(c->writer, (struct bytes){data, len});
}

void codec_blob(struct codec *c, uint8_t *data, uint16_t *len, size_t max)
{
    if (codec_is_decoding(c))
        *len = blob_decode(c->reader, data, max);
    else if (codec_limit(c, *len <= max))
        blob_encode(c->writer, data, *len);
}

void codec_name(struct codec *c, char *name, size_t size)
{
    if (codec_is_decoding(c))
        name_decode(c->reader, name, size);
    else
        name_encode(c->writer, name, size);
}

void codec_text(struct codec *c, char *text, size_t size)
{
    uint16_t len = (uint16_t)strnlen(text, size - 1);
    codec_blob(c, (uint8_t *)text, &len, size - 1);
    codec_require(c, memchr(text, 0, len) == NULL);
}

static void view_body(struct codec *c, struct bytes *view, size_t len)
{
    if (codec_is_decoding(c))
        *view = read_bytes(c->reader, len);
    else
        write_bytes(c->writer, *view);
}

void codec_view8(struct codec *c, struct bytes *view)
{
    uint8_t len = (uint8_t)view->len;
    codec_u8(c, &len);
    view_body(c, view, len);
}

void codec_view16(struct codec *c, struct bytes *view)
{
    uint16_t len = (uint16_t)view->len;
    codec_u16(c, &len);
    view_body(c, view, len);
}

void codec_view32(struct codec *c, struct bytes *view, size_t max)
{
    uint32_t len = (uint32_t)view->len;
    codec_u32(c, &len);
    if (codec_limit(c, len <= max))
        view_body(c, view, len);
}

void codec_rest(struct codec *c, struct bytes *view, size_t max)
{
    size_t len = codec_is_decoding(c) ? reader_left(c->reader) : view->len;
    if (codec_limit(c, len <= max))
        view_body(c, view, len);
}

uint8_t codec_version(struct codec *c, uint8_t version, uint8_t newest)
{
    codec_u8(c, &version);
    if (codec_is_decoding(c) && (version == 0 || version > newest))
        reader_fail(c->reader, E_BAD_VERSION);
    return version;
}

void codec_constant(struct codec *c, uint8_t value)
{
    uint8_t found = value;
    codec_u8(c, &found);
    codec_require(c, found == value);
}

bool codec_present(struct codec *c, bool present)
{
    return codec_bool(c, &present);
}

bool codec_tail(struct codec *c, bool present)
{
    if (codec_is_decoding(c))
        return reader_left(c->reader) > 0;
    if (present && c->tail_absent)
        writer_fail(c->writer, E_INTERNAL);
    c->tail_absent = !present;
    return present;
}

bool codec_implied(struct codec *c, bool *member, bool value)
{
    if (codec_is_decoding(c))
        *member = value;
    return value;
}

struct codec_section codec_section_begin(struct codec *c)
{
    if (!codec_is_decoding(c))
        return (struct codec_section){.length_at = write_reserve(c->writer, sizeof(uint16_t))};
    struct bytes body = read_bytes(c->reader, read_u16(c->reader));
    struct codec_section section = {.outer = *c->reader};
    *c->reader = reader_over(body);
    return section;
}

void codec_section_end(struct codec *c, struct codec_section section)
{
    c->tail_absent = false;
    if (codec_is_decoding(c)) {
        reader_require(&section.outer, reader_end(c->reader) == E_OK);
        *c->reader = section.outer;
    } else if (c->writer->err == E_OK) {
        size_t len = c->writer->len - section.length_at - sizeof(uint16_t);
        writer_patch_u16(c->writer, section.length_at, (uint16_t)len);
    }
}
