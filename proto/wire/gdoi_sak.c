#include "proto/wire/attribute.h"
#include "proto/wire/gdoi_parts.h"
#include "proto/wire/unsupported.h"

/* RFC 6407 5.3.2: "MUST abort if it encounters an attribute or capability that it does not understand". */
static void take_attribute(struct gdoi_sak *out, struct attribute_walk *walk,
                           const struct attribute *attribute)
{
    switch (attribute->type) {
    case KEK_ATTR_MANAGEMENT:
        out->management = attribute_walk_u16(walk, attribute);
        break;
    case KEK_ATTR_ALGORITHM:
        out->algorithm = attribute_walk_u16(walk, attribute);
        break;
    case KEK_ATTR_KEY_LENGTH:
        out->key_bits = attribute_walk_u16(walk, attribute);
        break;
    case KEK_ATTR_LIFETIME: /* 4 octets (5.3.4), but the reference implementation sends it basic */
        out->lifetime_s = attribute_walk_u32(walk, attribute);
        out->lifetime_basic = attribute->basic;
        break;
    case KEK_ATTR_SIG_HASH:
        out->sig_hash = attribute_walk_u16(walk, attribute);
        break;
    case KEK_ATTR_SIG_ALGORITHM:
        out->sig_algorithm = attribute_walk_u16(walk, attribute);
        break;
    case KEK_ATTR_SIG_KEY_LENGTH:
        out->sig_key_bits = attribute_walk_u16(walk, attribute);
        break;
    case KEK_ATTR_ACK_REQUESTED:
        out->ack = attribute_walk_u16(walk, attribute);
        break;
    default:
        attribute_walk_reject(walk, E_UNKNOWN_CRITICAL);
    }
}

static err_t attributes_decode(struct gdoi_sak *out, struct bytes list, struct wire_place *place)
{
    struct attribute attribute;
    struct attribute_walk walk = attribute_walk_at(list, 0, place);
    while (attribute_walk_next(&walk, &attribute))
        take_attribute(out, &walk, &attribute);
    err_t err = reader_end(&walk.r);
    bool has_cipher = (walk.seen >> KEK_ATTR_ALGORITHM & 1) != 0;
    if (err != E_OK || (has_cipher && (walk.seen >> KEK_ATTR_SIG_ALGORITHM & 1) != 0))
        return err;
    wire_place_set(place, PAYLOAD_SAK, has_cipher ? "SIG_ALGORITHM" : "KEK_ALGORITHM", list.data);
    return unsupported_skip(place, E_MISSING, NULL);
}

/* RFC 3547 has the POP algorithm and key length here, so the field is not always zero. The reference implementation
 * adds two zero octets, which cannot begin an attribute because class 0 is reserved. */
bool gdoi_sak_skip_reserved(struct reader *r)
{
    read_skip(r, 4);
    struct reader ahead = *r;
    bool is_long = read_u16(&ahead) == 0 && ahead.err == E_OK;
    if (is_long)
        *r = ahead;
    return is_long;
}

err_t gdoi_sak_decode(struct gdoi_sak *out, struct bytes body, struct wire_place *place)
{
    struct reader r = reader_over(body);
    *out = (struct gdoi_sak){0};
    out->protocol = read_u8(wire_field(place, &r, "Protocol"));
    out->long_ids = gdoi_ids_are_long(r);
    out->src = gdoi_id_read(&r, GDOI_ID_SRC, out->long_ids, place);
    out->dst = gdoi_id_read(&r, GDOI_ID_DST, out->long_ids, place);
    out->spi_at = r.pos;
    read_into(wire_field(place, &r, "SPI"), out->spi, KEK_SPI_LEN);
    out->long_reserved = gdoi_sak_skip_reserved(wire_field(place, &r, "RESERVED2"));
    struct bytes attributes = read_rest(wire_field(place, &r, "KEK Attributes"));
    return r.err != E_OK ? r.err : attributes_decode(out, attributes, place);
}

void gdoi_sak_encode(struct writer *w, const struct gdoi_sak *sak)
{
    write_u8(w, sak->protocol);
    gdoi_id_write(w, &sak->src, sak->long_ids);
    gdoi_id_write(w, &sak->dst, sak->long_ids);
    write_bytes(w, BYTES_OF(sak->spi));
    write_zeros(w, sak->long_reserved ? 6 : 4);
    gdoi_put_basic(w, KEK_ATTR_MANAGEMENT, sak->management);
    attribute_put_basic(w, KEK_ATTR_ALGORITHM, sak->algorithm);
    if (sak->key_bits != 0)
        attribute_put_basic(w, KEK_ATTR_KEY_LENGTH, sak->zero_key_length ? 0 : sak->key_bits);
    if (sak->lifetime_basic && sak->lifetime_s <= UINT16_MAX)
        gdoi_put_basic(w, KEK_ATTR_LIFETIME, (uint16_t)sak->lifetime_s);
    else
        gdoi_put_u32(w, KEK_ATTR_LIFETIME, sak->lifetime_s);
    gdoi_put_basic(w, KEK_ATTR_SIG_HASH, sak->sig_hash);
    attribute_put_basic(w, KEK_ATTR_SIG_ALGORITHM, sak->sig_algorithm);
    gdoi_put_basic(w, KEK_ATTR_SIG_KEY_LENGTH, sak->sig_key_bits);
    gdoi_put_basic(w, KEK_ATTR_ACK_REQUESTED, sak->ack);
}
