#include "proto/wire/attribute.h"
#include "proto/wire/gdoi_parts.h"
#include "proto/wire/unsupported.h"

enum {
    ESN_64_BIT = 1, /* RFC 4304 3 */
    REPLAY_FORMAT =
        0x5101, /* of the private attribute: so that another vendor's number is not taken for it */
    REPLAY_LEN = 16,
    REPLAY_WINDOW_MS_MAX = 100000,
    ENTRIES_FORMAT = 0x5102,
};

/* Lifetimes come as pairs, a type before its duration (RFC 2407 4.5). */
struct life {
    uint32_t type; /* of the open pair; 0: none */
    bool seen[LIFE_KILOBYTES + 1];
};

static void count_unknown(struct gdoi_sat *out, const struct attribute_walk *walk, const char *reason)
{
    out->unknown_attributes++;
    unsupported_ignore(walk->place, reason);
}

static void take_life_type(struct life *life, struct attribute_walk *walk, const struct attribute *attribute)
{
    uint32_t type = attribute_walk_u32(walk, attribute);
    if (life->type != 0)
        attribute_walk_reject(walk, E_MISSING); /* two types in a row */
    if (type == 0)
        attribute_walk_reject(walk, E_RANGE);
    life->type = type;
    if (type > LIFE_KILOBYTES)
        return;
    if (life->seen[type])
        attribute_walk_reject(walk, E_DUPLICATE);
    life->seen[type] = true;
}

static void take_life_duration(struct gdoi_sat *out, struct life *life, struct attribute_walk *walk,
                               const struct attribute *attribute)
{
    uint32_t duration = attribute_walk_u32(walk, attribute);
    if (life->type == 0)
        attribute_walk_reject(walk, E_MISSING);
    else if (life->type == LIFE_SECONDS)
        out->lifetime_s = duration;
    else if (life->type == LIFE_KILOBYTES)
        out->lifetime_kb = duration;
    else
        count_unknown(out, walk, "unknown kind of lifetime");
    life->type = 0;
}

static bool take_replay(struct gdoi_replay *out, const struct attribute *attribute)
{
    struct reader r = reader_over(attribute->body);
    if (attribute->type < SAT_ATTR_PRIVATE_MIN || attribute->basic || attribute->body.len != REPLAY_LEN ||
        out->attribute != 0 || read_u16(&r) != REPLAY_FORMAT)
        return false;
    read_skip(&r, 2);
    uint32_t window_ms = read_u32(&r);
    if (window_ms == 0 || window_ms > REPLAY_WINDOW_MS_MAX)
        return false;
    *out = (struct gdoi_replay){attribute->type, window_ms, read_u64(&r)};
    return true;
}

static bool take_entries(struct gdoi_entries *out, const struct attribute *attribute)
{
    struct reader r = reader_over(attribute->body);
    if (attribute->type < SAT_ATTR_PRIVATE_MIN || attribute->basic || out->attribute != 0 ||
        read_u16(&r) != ENTRIES_FORMAT || r.err != E_OK)
        return false;
    *out = (struct gdoi_entries){attribute->type, read_rest(&r)};
    return true;
}

/* The mode relaxes protection, so another vendor's private attribute must not be mistaken for it. */
static const uint8_t mode_prefix[] = {0x51, 0x03, 'm', 'o', 'd', 'e'};

static bool take_mode(struct gdoi_sat *out, const struct attribute *attribute)
{
    struct reader r = reader_over(attribute->body);
    if ((attribute->type != SAT_ATTR_MODE && attribute->type != SAT_ATTR_MODE + 1) ||
        !bytes_equal(read_bytes(&r, sizeof(mode_prefix)), BYTES_OF(mode_prefix)) || reader_left(&r) != 2)
        return false;
    out->mode = read_u16(&r);
    return true;
}

static void put_mode(struct writer *w, const struct gdoi_sat *sat)
{
    if (sat->mode == 0)
        return;
    write_u16(w, sat->replay.attribute == SAT_ATTR_MODE ? SAT_ATTR_MODE + 1 : SAT_ATTR_MODE);
    write_u16(w, sizeof(mode_prefix) + 2);
    write_bytes(w, BYTES_OF(mode_prefix));
    write_u16(w, sat->mode);
}

static const uint8_t delays_prefix[] = {0x51, 0x04, 'w', 'a', 'i', 't'};

static bool take_delays(struct gdoi_gap *out, const struct attribute *attribute)
{
    struct reader r = reader_over(attribute->body);
    if ((attribute->type != SAT_ATTR_DELAYS && attribute->type != SAT_ATTR_DELAYS + 1) ||
        !bytes_equal(read_bytes(&r, sizeof(delays_prefix)), BYTES_OF(delays_prefix)) || reader_left(&r) != 4)
        return false;
    out->has_activation = out->has_deactivation = true;
    out->activation_s = read_u16(&r);
    out->deactivation_s = read_u16(&r);
    return true;
}

static void put_delays(struct writer *w, const struct gdoi_sat *sat)
{
    if (!sat->delays.has_activation)
        return;
    write_u16(w, sat->replay.attribute == SAT_ATTR_DELAYS ? SAT_ATTR_DELAYS + 1 : SAT_ATTR_DELAYS);
    write_u16(w, sizeof(delays_prefix) + 4);
    write_bytes(w, BYTES_OF(delays_prefix));
    write_u16(w, sat->delays.activation_s);
    write_u16(w, sat->delays.deactivation_s);
}

static const uint8_t tek_replay_prefix[] = {0x51, 0x05, 't', 'i', 'm', 'e'};

static bool take_tek_replay(struct gdoi_sat *out, const struct attribute *attribute)
{
    struct reader r = reader_over(attribute->body);
    if ((attribute->type != SAT_ATTR_TEK_REPLAY && attribute->type != SAT_ATTR_TEK_REPLAY + 1) ||
        !bytes_equal(read_bytes(&r, sizeof(tek_replay_prefix)), BYTES_OF(tek_replay_prefix)) || reader_left(&r) == 0)
        return false;
    out->tek_replay = read_rest(&r);
    return true;
}

static void put_tek_replay(struct writer *w, const struct gdoi_sat *sat)
{
    if (sat->tek_replay.len == 0)
        return;
    write_u16(w, sat->replay.attribute == SAT_ATTR_TEK_REPLAY ? SAT_ATTR_TEK_REPLAY + 1 : SAT_ATTR_TEK_REPLAY);
    write_u16(w, (uint16_t)(sizeof(tek_replay_prefix) + sat->tek_replay.len));
    write_bytes(w, BYTES_OF(tek_replay_prefix));
    write_bytes(w, sat->tek_replay);
}

static void put_entries(struct writer *w, const struct gdoi_entries *entries)
{
    if (entries->attribute == 0)
        return;
    if (entries->list.len > UINT16_MAX - 2) {
        writer_fail(w, E_BAD_LENGTH);
        return;
    }
    write_u16(w, entries->attribute); /* a TLV: the class is below 0x8000 */
    write_u16(w, (uint16_t)(2 + entries->list.len));
    write_u16(w, ENTRIES_FORMAT);
    write_bytes(w, entries->list);
}

static void put_replay(struct writer *w, const struct gdoi_replay *replay)
{
    uint8_t body[REPLAY_LEN];
    struct writer b = writer_over(body, sizeof(body));
    if (replay->attribute == 0)
        return;
    write_u16(&b, REPLAY_FORMAT);
    write_u16(&b, 0);
    write_u32(&b, replay->window_ms);
    write_u64(&b, replay->pseudotime_us);
    attribute_put_bytes(w, replay->attribute, writer_bytes(&b));
}

/* Unlike SAK and GAP, RFC 6407 has no rule here to abort on unknown attributes: they are counted. */
static void take_attribute(struct gdoi_sat *out, struct life *life, struct attribute_walk *walk,
                           const struct attribute *attribute)
{
    switch (attribute->type) {
    case SAT_ATTR_LIFE_TYPE:
        take_life_type(life, walk, attribute);
        break;
    case SAT_ATTR_LIFE_DURATION:
        take_life_duration(out, life, walk, attribute);
        break;
    case SAT_ATTR_GROUP_DESCRIPTION: /* "is ignored by a GDOI implementation if received", 5.5.1 */
        break;
    case SAT_ATTR_ENCAPSULATION:
        out->encapsulation = attribute_walk_u16(walk, attribute);
        break;
    case SAT_ATTR_AUTH:
        out->auth = attribute_walk_u16(walk, attribute);
        break;
    case SAT_ATTR_KEY_LENGTH:
        out->key_bits = attribute_walk_u16(walk, attribute);
        break;
    case SAT_ATTR_ESN:
        out->esn = attribute_walk_u16(walk, attribute) == ESN_64_BIT;
        if (!out->esn)
            count_unknown(out, walk, "unknown value");
        break;
    case SAT_ATTR_ADDRESS_PRESERVATION:
        out->preservation = attribute_walk_u16(walk, attribute);
        break;
    case SAT_ATTR_DIRECTION:
        out->direction = attribute_walk_u16(walk, attribute);
        break;
    default:
        if (!take_replay(&out->replay, attribute) && !take_entries(&out->entries, attribute) &&
            !take_mode(out, attribute) && !take_delays(&out->delays, attribute) && !take_tek_replay(out, attribute))
            count_unknown(out, walk, "unknown attribute");
    }
}

static err_t attributes_decode(struct gdoi_sat *out, struct bytes list, struct wire_place *place)
{
    const uint64_t repeatable = UINT64_C(1) << SAT_ATTR_LIFE_TYPE | UINT64_C(1) << SAT_ATTR_LIFE_DURATION |
                                UINT64_C(1) << SAT_ATTR_GROUP_DESCRIPTION;
    struct attribute attribute;
    struct life life = {0};
    struct attribute_walk walk = attribute_walk_at(list, repeatable, place);
    while (attribute_walk_next(&walk, &attribute))
        take_attribute(out, &life, &walk, &attribute);
    err_t err = reader_end(&walk.r);
    return err == E_OK && life.type != 0 ? unsupported_skip(place, E_MISSING, "a Life Type has no duration") : err;
}

err_t gdoi_sat_decode(struct gdoi_sat *out, struct bytes body, struct wire_place *place)
{
    struct reader r = reader_over(body);
    *out = (struct gdoi_sat){0};
    out->protocol = read_u8(wire_field(place, &r, "Protocol-ID"));
    if (r.err == E_OK && out->protocol != SAT_ESP && out->protocol != SAT_AH)
        return E_UNSUPPORTED; /* another layout, such as IEC 61850's (RFC 8052 2.2) */
    out->ip_protocol = read_u8(wire_field(place, &r, "Protocol"));
    out->src_at = r.pos;
    out->long_ids = gdoi_ids_are_long(r);
    out->src = gdoi_id_read(&r, GDOI_ID_SRC, out->long_ids, place);
    out->dst_at = r.pos;
    out->dst = gdoi_id_read(&r, GDOI_ID_DST, out->long_ids, place);
    out->transform_at = r.pos;
    out->transform = read_u8(wire_field(place, &r, "Transform ID"));
    out->spi = read_u32(wire_field(place, &r, "SPI"));
    struct bytes attributes = read_rest(&r);
    return r.err != E_OK ? r.err : attributes_decode(out, attributes, place);
}

static void put_life(struct writer *w, uint16_t type, uint32_t duration)
{
    if (duration == 0)
        return;
    attribute_put_basic(w, SAT_ATTR_LIFE_TYPE, type);
    attribute_put_u32(w, SAT_ATTR_LIFE_DURATION, duration);
}

void gdoi_sat_encode(struct writer *w, const struct gdoi_sat *sat)
{
    write_u8(w, sat->protocol);
    write_u8(w, sat->ip_protocol);
    gdoi_id_write(w, &sat->src, sat->long_ids);
    gdoi_id_write(w, &sat->dst, sat->long_ids);
    write_u8(w, sat->transform);
    write_u32(w, sat->spi);
    gdoi_put_basic(w, SAT_ATTR_ENCAPSULATION, sat->encapsulation);
    gdoi_put_basic(w, SAT_ATTR_AUTH, sat->auth);
    if (sat->key_bits != 0)
        attribute_put_basic(w, SAT_ATTR_KEY_LENGTH, sat->zero_key_length ? 0 : sat->key_bits);
    put_life(w, LIFE_SECONDS, sat->lifetime_s);
    put_life(w, LIFE_KILOBYTES, sat->lifetime_kb);
    if (sat->esn)
        attribute_put_basic(w, SAT_ATTR_ESN, ESN_64_BIT);
    gdoi_put_basic(w, SAT_ATTR_ADDRESS_PRESERVATION, sat->preservation);
    gdoi_put_basic(w, SAT_ATTR_DIRECTION, sat->direction);
    put_replay(w, &sat->replay);
    put_entries(w, &sat->entries);
    put_mode(w, sat);
    put_delays(w, sat);
    put_tek_replay(w, sat);
}
