/* gdoi_parts.h - between the files of the GDOI SA codec: its inner payloads by their bodies. */
#ifndef PROTO_WIRE_GDOI_PARTS_H
#define PROTO_WIRE_GDOI_PARTS_H

#include "proto/wire/gdoi_sa.h"

/* True if the source and destination IDs at the reader have two-octet lengths. */
bool gdoi_ids_are_long(struct reader r);
/* An ID of SAK or SAT: type, port, data length, data. The text of RFC 6407 5.3 and 5.5.1 also lists a protocol
 * octet for DST, but its figures omit that, as do all known implementations. */
enum gdoi_id_role { GDOI_ID_SRC, GDOI_ID_DST };
struct gdoi_id gdoi_id_read(struct reader *r, enum gdoi_id_role role, bool is_long, struct wire_place *place);
void gdoi_id_write(struct writer *w, const struct gdoi_id *id, bool is_long);
/* Skips a SAK's RESERVED2 field. Returns true if it had six octets. */
bool gdoi_sak_skip_reserved(struct reader *r);

err_t gdoi_sak_decode(struct gdoi_sak *out, struct bytes body, struct wire_place *place);
void gdoi_sak_encode(struct writer *w, const struct gdoi_sak *sak);
err_t gdoi_gap_decode_at(struct gdoi_gap *out, struct bytes body, struct wire_place *place);
err_t gdoi_sat_decode(struct gdoi_sat *out, struct bytes body, struct wire_place *place);
void gdoi_sat_encode(struct writer *w, const struct gdoi_sat *sat);

/* A basic attribute that is left out when zero. */
void gdoi_put_basic(struct writer *w, uint16_t type, uint16_t value);
/* A 4-octet attribute that is left out when zero. */
void gdoi_put_u32(struct writer *w, uint16_t type, uint32_t value);

#endif
