/* record_part.c - elementary encodings, and the formats of addresses, identities and wrapped secrets. */
#include "storage/record_part.h"

#include <string.h>

#include "storage/record_fields.h"

/* Stored address families. The value of AF_INET6 differs between systems. */
enum { FAMILY_NONE = 0, FAMILY_V4 = 4, FAMILY_V6 = 6 };

void bool_encode(struct writer *w, bool value)
{
    write_u8(w, value ? 1 : 0);
}

bool bool_decode(struct reader *r)
{
    return enum_decode(r, 1) == 1;
}

uint8_t enum_decode(struct reader *r, uint8_t max)
{
    uint8_t value = read_u8(r);
    reader_require(r, value <= max);
    return r->err == E_OK ? value : 0;
}

void blob_encode(struct writer *w, const uint8_t *data, size_t len)
{
    write_u16(w, (uint16_t)len);
    write_bytes(w, (struct bytes){data, len});
}

uint16_t blob_decode(struct reader *r, uint8_t *out, size_t max)
{
    uint16_t len = read_u16(r);
    reader_require(r, len <= max);
    if (r->err != E_OK)
        return 0;
    read_into(r, out, len);
    return r->err == E_OK ? len : 0;
}

void name_encode(struct writer *w, const char *name, size_t cap)
{
    size_t len = strnlen(name, cap);
    write_u8(w, (uint8_t)len);
    write_bytes(w, (struct bytes){(const uint8_t *)name, len});
}

void name_decode(struct reader *r, char *out, size_t cap)
{
    memset(out, 0, cap);
    struct bytes name = read_bytes(r, read_u8(r));
    reader_require(r, name.len > 0 && name.len < cap);
    reader_require(r, name.len == 0 || memchr(name.data, 0, name.len) == NULL);
    if (r->err == E_OK)
        memcpy(out, name.data, name.len);
}

void identity_encode(struct writer *w, const struct identity *identity)
{
    write_u8(w, identity->type);
    write_u8(w, identity->len);
    write_bytes(w, (struct bytes){identity->data, identity->len});
}

void identity_decode(struct reader *r, struct identity *out)
{
    *out = (struct identity){0};
    uint8_t type = read_u8(r);
    uint8_t len = read_u8(r);
    struct bytes data = read_bytes(r, len);
    if (r->err != E_OK || len == 0) {
        reader_require(r, len != 0);
        return;
    }
    out->type = type;
    out->len = len;
    memcpy(out->data, data.data, len);
}

void codec_identity(struct codec *c, struct identity *identity)
{
    if (codec_is_decoding(c))
        identity_decode(c->reader, identity);
    else
        identity_encode(c->writer, identity);
}

void codec_addr(struct codec *c, struct addr *addr)
{
    size_t len = addr_len(addr);
    uint8_t family = len == 4 ? FAMILY_V4 : len == 16 ? FAMILY_V6 : FAMILY_NONE;
    codec_u8(c, &family);
    if (family == FAMILY_NONE)
        return;
    codec_require(c, family == FAMILY_V4 || family == FAMILY_V6);
    if (codec_is_decoding(c))
        codec_require(c, addr_from_bytes(addr, read_bytes(c->reader, family == FAMILY_V4 ? 4 : 16)) == E_OK);
    else
        codec_bytes(c, addr->bytes, len);
}

/* Whether the length suits the family and all host bits are zero. */
static bool is_canonical(const struct prefix *prefix)
{
    size_t len = addr_len(&prefix->addr);
    for (size_t i = prefix->bits / 8; i < len; i++)
        if ((prefix->addr.bytes[i] & (i == prefix->bits / 8u ? 0xffu >> prefix->bits % 8 : 0xffu)) != 0)
            return false;
    return prefix->bits <= len * 8;
}

void codec_prefix(struct codec *c, struct prefix *prefix)
{
    codec_addr(c, &prefix->addr);
    codec_u8(c, &prefix->bits);
    if (codec_is_decoding(c))
        codec_require(c, is_canonical(prefix));
}

void codec_endpoint(struct codec *c, struct endpoint *endpoint)
{
    codec_addr(c, &endpoint->addr);
    codec_u16(c, &endpoint->port);
}

void codec_multicast_group(struct codec *c, struct endpoint *group)
{
    codec_endpoint(c, group);
    codec_require(c, addr_is_multicast(&group->addr) && group->port != 0);
}

void codec_wrapped(struct codec *c, struct wrapped *wrapped)
{
    codec_blob(c, wrapped->data, &wrapped->len, sizeof(wrapped->data));
}

void codec_suite(struct codec *c, struct esp_suite *suite)
{
    codec_u8(c, &suite->transform);
    codec_u16(c, &suite->key_bits);
    codec_u16(c, &suite->auth);
}

bool suite_equal(const struct esp_suite *a, const struct esp_suite *b)
{
    return a->transform == b->transform && a->key_bits == b->key_bits && a->auth == b->auth;
}
