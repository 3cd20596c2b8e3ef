#include "proto/wire/gdoi_sa.h"

#include "proto/wire/attribute.h"
#include "proto/wire/gdoi_parts.h"
#include "proto/wire/id_payload.h"
#include "proto/wire/payload.h"
#include "proto/wire/unsupported.h"

enum {
    ANY_SOURCE_LEN = 3
}; /* "three bytes of zero": a SRC of many senders (RFC 3547 5.4.1, RFC 6407 5.5.1) */

static const uint8_t any_source[ANY_SOURCE_LEN];

static bool skip_long_id(struct reader *r)
{
    size_t wanted = id_type_data_len(read_u8(r));
    read_skip(r, 2);
    struct bytes data = read_bytes(r, read_u16(r));
    return wanted != 0 && (data.len == wanted || bytes_equal(data, BYTES_OF(any_source)));
}

/* The first octet of a long length is zero, which in RFC 6407's layout would be an empty source. The two readings
 * still exclude each other: the second long length would then be the start of a netmask, 0.4 or 0.8. */
bool gdoi_ids_are_long(struct reader r)
{
    bool is_source_long = skip_long_id(&r);
    return is_source_long && skip_long_id(&r);
}

struct gdoi_id gdoi_id_read(struct reader *r, enum gdoi_id_role role, bool is_long, struct wire_place *place)
{
    bool is_source = role == GDOI_ID_SRC;
    struct gdoi_id id;
    id.type = read_u8(wire_field(place, r, is_source ? "SRC ID Type" : "DST ID Type"));
    id.port = read_u16(wire_field(place, r, is_source ? "SRC ID Port" : "DST ID Port"));
    wire_field(place, r, is_source ? "SRC ID Data Len" : "DST ID Data Len");
    id.data = read_bytes(r, is_long ? read_u16(r) : read_u8(r));
    if (bytes_equal(id.data, BYTES_OF(any_source)))
        id.data = (struct bytes){0};
    size_t wanted = id_type_data_len(id.type);
    if (wanted != 0 && id.data.len != 0 && id.data.len != wanted)
        reader_fail(r, E_BAD_LENGTH);
    return id;
}

void gdoi_id_write(struct writer *w, const struct gdoi_id *id, bool is_long)
{
    struct bytes data = is_long && id->data.len == 0 ? BYTES_OF(any_source) : id->data;
    if (data.len > UINT8_MAX) {
        writer_fail(w, E_BAD_LENGTH);
        return;
    }
    write_u8(w, id->type);
    write_u16(w, id->port);
    if (is_long)
        write_u8(w, 0);
    write_u8(w, (uint8_t)data.len);
    write_bytes(w, data);
}

void gdoi_put_basic(struct writer *w, uint16_t type, uint16_t value)
{
    if (value != 0)
        attribute_put_basic(w, type, value);
}

void gdoi_put_u32(struct writer *w, uint16_t type, uint32_t value)
{
    if (value != 0)
        attribute_put_u32(w, type, value);
}

static err_t check_order(const struct gdoi_sa *sa, bool is_in_order)
{
    return is_in_order ? E_OK : unsupported_skip(&sa->place, E_UNEXPECTED, "the order must be SAK, GAP, SAT");
}

static err_t take_sak(struct gdoi_sa *out, struct bytes body)
{
    if (out->has_sak)
        return unsupported_skip(&out->place, E_DUPLICATE, NULL);
    err_t err = check_order(out, !out->has_gap && out->sat_count == 0);
    out->has_sak = true;
    return err == E_OK ? gdoi_sak_decode(&out->sak, body, &out->place) : err;
}

static err_t take_gap(struct gdoi_sa *out, struct bytes body)
{
    if (out->has_gap)
        return unsupported_skip(&out->place, E_DUPLICATE, NULL);
    err_t err = check_order(out, out->sat_count == 0);
    out->has_gap = true;
    return err == E_OK ? gdoi_gap_decode_at(&out->gap, body, &out->place) : err;
}

static err_t take_sat(struct gdoi_sa *out, struct bytes body)
{
    if (out->sat_count == GDOI_SAT_MAX)
        return unsupported_skip(&out->place, E_LIMIT, "there are too many SATs; the rest are not shown");
    err_t err = gdoi_sat_decode(&out->sats[out->sat_count], body, &out->place);
    if (err == E_UNSUPPORTED)
        return unsupported_skip(&out->place, err, "the protocol is not IPsec; this SAT is not shown");
    out->sat_count++;
    return err;
}

/* The order is SAK, GAP, SATs, and one SAK or SAT is there (RFC 6407 5.2.1). */
static err_t parts_decode(struct gdoi_sa *out, struct reader *r, uint8_t type)
{
    while (type != PAYLOAD_NONE) {
        wire_place_set(&out->place, type, "Payload Type", r->pos);
        bool has_header = reader_left(r) >= PAYLOAD_HEADER_LEN;
        struct payload part = payload_read(r, type, &type);
        err_t err = r->err;
        if (err != E_OK)
            wire_place_set(&out->place, part.type, "Payload Length", out->place.at + (has_header ? 2 : 0));
        if (err == E_OK && part.type == PAYLOAD_SAK)
            err = take_sak(out, part.body);
        else if (err == E_OK && part.type == PAYLOAD_GAP)
            err = take_gap(out, part.body);
        else if (err == E_OK && part.type == PAYLOAD_SAT)
            err = take_sat(out, part.body);
        else if (err == E_OK)
            err = payload_skip(&out->place, &part, E_UNKNOWN_CRITICAL);
        if (err != E_OK)
            return err;
    }
    wire_place_set(&out->place, PAYLOAD_SA, "end of payload", r->pos);
    err_t err = reader_end(r);
    if (err == E_OK && !out->has_sak && out->sat_count == 0)
        return unsupported_skip(&out->place, E_MISSING, "it has neither a SAK nor a usable SAT");
    return err;
}

err_t gdoi_sa_decode(struct gdoi_sa *out, struct bytes body)
{
    return gdoi_sa_inspect(out, body, NULL);
}

err_t gdoi_sa_inspect(struct gdoi_sa *out, struct bytes body, struct unsupported_list *unsupported)
{
    struct reader r = reader_over(body);
    struct wire_place *place = &out->place;
    *place = (struct wire_place){.payload = PAYLOAD_SA, .unsupported = unsupported};
    out->has_sak = false;
    out->has_gap = false;
    out->sak = (struct gdoi_sak){0};
    out->gap = (struct gdoi_gap){0};
    out->sat_count = 0;
    out->doi = read_u32(wire_field(place, &r, "DOI"));
    if (out->doi != DOI_GDOI && unsupported_skip(place, E_BAD_DOI, NULL) != E_OK)
        reader_fail(&r, E_BAD_DOI);
    out->situation = read_u32(wire_field(place, &r, "Situation"));
    reader_require(&r, out->situation == SITUATION_GDOI || unsupported_skip(place, E_RANGE, NULL) == E_OK);
    uint16_t first = read_u16(wire_field(place, &r, "SA Attribute Next Payload"));
    if (first > UINT8_MAX)
        reader_fail(&r, E_UNKNOWN_CRITICAL);
    read_skip(wire_field(place, &r, "RESERVED2"), 2);
    if (r.err != E_OK)
        return r.err;
    return parts_decode(out, &r, (uint8_t)first);
}

void gdoi_sa_encode(struct writer *w, const struct gdoi_sa *sa)
{
    if (sa->sat_count > GDOI_SAT_MAX) {
        writer_fail(w, E_LIMIT);
        return;
    }
    write_u32(w, sa->doi);
    write_u32(w, sa->situation);
    size_t first_at = write_reserve(w, 2); /* SA Attribute Next Payload, two octets */
    write_zeros(w, 2);
    struct payload_chain chain = payload_chain_over(w, first_at + 1);
    if (sa->has_sak) {
        size_t begun = payload_begin(&chain, PAYLOAD_SAK);
        gdoi_sak_encode(w, &sa->sak);
        payload_end(&chain, begun);
    }
    if (sa->has_gap) {
        size_t begun = payload_begin(&chain, PAYLOAD_GAP);
        gdoi_gap_encode(w, &sa->gap);
        payload_end(&chain, begun);
    }
    for (size_t i = 0; i < sa->sat_count; i++) {
        size_t begun = payload_begin(&chain, PAYLOAD_SAT);
        gdoi_sat_encode(w, &sa->sats[i]);
        payload_end(&chain, begun);
    }
}
