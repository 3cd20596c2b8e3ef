/* wire_place.h - the field that a decoder is reading. Readers stop at their first error, so after a failure
 * the place names the field that caused it. */
#ifndef PROTO_WIRE_WIRE_PLACE_H
#define PROTO_WIRE_WIRE_PLACE_H

#include "base/wire.h"

struct unsupported_list;

struct wire_place {
    uint8_t payload;   /* its type; PAYLOAD_NONE for the ISAKMP header */
    const char *field; /* as the RFC's figure names it; NULL if no field has been read */
    const uint8_t *at; /* its first octet, in the buffer being decoded */
    bool is_attribute;
    uint16_t attribute;                   /* its class */
    struct unsupported_list *unsupported; /* NULL unless the message is only inspected; see unsupported.h */
};

/* An empty view has no address, so a NULL position keeps the previous one. */
static inline void wire_place_set(struct wire_place *place, uint8_t payload, const char *field,
                                  const uint8_t *at)
{
    *place = (struct wire_place){.payload = payload,
                                 .field = field,
                                 .at = at != NULL ? at : place->at,
                                 .unsupported = place->unsupported};
}

/* Names the next field of the current payload, and returns r: read_u8(wire_field(place, &r, "Protocol")). */
static inline struct reader *wire_field(struct wire_place *place, struct reader *r, const char *field)
{
    if (r->err == E_OK)
        wire_place_set(place, place->payload, field, r->pos);
    return r;
}

#endif
