/* layout.h - the octets of an announcement as a table. codec.c interprets it and knows no field of any layout itself, so what somebody
 * learns of another protocol becomes a table beside layout_quorate.c and no code.
 *
 * A unit (enum coop_unit) is a list of rows in the order of the wire. Rows may depend on bits of the unit's flags. */
#ifndef PROTO_COOP_LAYOUT_H
#define PROTO_COOP_LAYOUT_H

#include "proto/coop/announcement.h"

enum coop_field {
#define NUMBER(name, type, member) FIELD_##name,
#define ADDRESS(name, type, member) FIELD_##name,
#define BYTES(name, type, member) FIELD_##name,
#define RECORDS(name, type, member) FIELD_##name,
#include "proto/coop/field.def"
    FIELD_COUNT,
};
static inline uint64_t coop_bit(enum coop_field field)
{
    return (uint64_t)1 << field;
}

enum coop_form {
    FORM_NUMBER,  /* octets 1..8; low..high: what is taken */
    FORM_FLAGS,   /* the same, and what 'with' and 'without' of later rows look at */
    FORM_ADDRESS, /* octets 4 or 16 */
    FORM_LENGTH,  /* octets of the next FORM_BYTES */
    FORM_BYTES,   /* as FORM_LENGTH said, or all that is left of the unit */
    FORM_COUNT,   /* of the records of 'field'; high: at most */
    FORM_RECORDS, /* those, each a 'record' */
    FORM_SIZE,    /* octets of the whole unit in units of low; what stands behind the last row is skipped */
    FORM_BEHIND,  /* octets of the unit behind this row */
    FORM_FIXED,   /* the number low and no other */
    FORM_ZERO,    /* zeros, not looked at */
};

struct coop_row {
    enum coop_form form;
    enum coop_field field;
    uint8_t octets;
    uint8_t with, without; /* it is there only if one of these flags is set; if none of those is */
    enum coop_unit record;
    uint64_t low, high;
};

struct coop_rows {
    const struct coop_row *rows;
    size_t count;
};

enum coop_weight {
    COOP_SKIPPED,  /* by who does not understand it */
    COOP_CRITICAL, /* who does not understand it refuses the whole announcement */
    COOP_RESERVED, /* the same, and nobody understands it yet */
};

struct coop_section_kind {
    enum coop_unit unit;
    uint16_t type;
    uint8_t version; /* another is not understood */
    enum coop_weight weight;
};

struct coop_layout {
    const char *name;
    uint16_t notify;         /* type of the notify that carries a part */
    bool little;             /* byte order */
    uint16_t critical_types; /* unknown sections with one of these bits in their type are critical */
    struct coop_rows units[COOP_UNITS];
    const struct coop_section_kind *sections; /* in the order in which they are written */
    size_t section_count;
};

/* Ours, version 1: docs/protocols/announcements.md. */
extern const struct coop_layout coop_layout_quorate;

#endif
