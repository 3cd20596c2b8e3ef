/* other_layout.h - a made-up layout: other order, little-endian, records of fixed length, sections without a version whose length counts
 * what follows, fields left out. It is there for tests alone: what they prove of ours with the same code, they prove of it. */
#ifndef TESTS_UNIT_PROTO_COOP_OTHER_LAYOUT_H
#define TESTS_UNIT_PROTO_COOP_OTHER_LAYOUT_H

#include "base/compiler.h"
#include "proto/coop/layout.h"

#define N(name, n, most) {.form = FORM_NUMBER, .field = FIELD_##name, .octets = (n), .high = (most)}
#define A(name, n) {.form = FORM_ADDRESS, .field = FIELD_##name, .octets = (n)}

static const struct coop_row other_part[] = {
    N(OFFSET, 4, UINT32_MAX),
    N(OCTETS, 4, UINT32_MAX),
    {.form = FORM_FIXED, .octets = 2, .low = 0x1234},
    N(COUNTER, 8, UINT64_MAX),
    N(SENDER, 4, UINT32_MAX),
    N(PART_COUNT, 2, COOP_PARTS_MAX),
    N(PART_NUMBER, 2, COOP_PARTS_MAX),
    {.form = FORM_BYTES, .field = FIELD_PART_BODY},
};
static const struct coop_row other_head[] = {
    N(STATE, 4, UINT32_MAX),
    A(ADDRESS, 4),
    {.form = FORM_LENGTH, .octets = 2},
    {.form = FORM_BYTES, .field = FIELD_IDENTITY},
    N(PRIORITY, 2, 255),
    N(TERM, 8, UINT64_MAX),
    N(ROLE, 1, 3),
};
static const struct coop_row other_section[] = {
    {.form = FORM_BEHIND, .octets = 2},
    N(SECTION_TYPE, 1, 255),
    {.form = FORM_BYTES, .field = FIELD_SECTION_BODY},
};
static const struct coop_row other_members[] = {
    {.form = FORM_COUNT, .field = FIELD_MEMBERS, .octets = 4, .high = COOP_MEMBERS_MAX},
    {.form = FORM_RECORDS, .field = FIELD_MEMBERS, .record = COOP_MEMBER},
};
static const struct coop_row other_member[] = {
    N(MEMBER_REGISTERED, 4, UINT32_MAX), {.form = FORM_ZERO, .octets = 4}, A(MEMBER_ADDRESS, 4)};
static const struct coop_row other_rekey[] = {N(TEK_LIFETIME, 4, UINT32_MAX), N(PUSH_SEQ, 4, UINT32_MAX)};
static const struct coop_section_kind other_sections[] = {{COOP_MEMBERS, 9, 0, COOP_SKIPPED},
                                                          {COOP_REKEY, 200, 0, COOP_CRITICAL}};

#define OTHER_ROWS(list) {(list), ARRAY_LEN(list)}
static const struct coop_layout other_layout = {
    .name = "made up",
    .little = true,
    .critical_types = 0x80,
    .units = {[COOP_PART] = OTHER_ROWS(other_part),
              [COOP_HEAD] = OTHER_ROWS(other_head),
              [COOP_SECTION] = OTHER_ROWS(other_section),
              [COOP_MEMBERS] = OTHER_ROWS(other_members),
              [COOP_MEMBER] = OTHER_ROWS(other_member),
              [COOP_REKEY] = OTHER_ROWS(other_rekey)},
    .sections = other_sections,
    .section_count = ARRAY_LEN(other_sections),
};
#undef N
#undef A

#endif
