/* layout_quorate.c - our own announcements, version 1, row by row as docs/protocols/announcements.md has them. */
#include "proto/coop/layout.h"
#include "proto/wire/numbers.h"

#define NUMBER_IN(name, n, least, most)                                                                      \
    {.form = FORM_NUMBER, .field = FIELD_##name, .octets = (n), .low = (least), .high = (most)}
#define NUMBER(name, n) NUMBER_IN(name, n, 0, UINT64_MAX)
#define FLAGS(name, n) {.form = FORM_FLAGS, .field = FIELD_##name, .octets = (n), .high = UINT64_MAX}
#define ADDRESS(name, n) {.form = FORM_ADDRESS, .field = FIELD_##name, .octets = (n)}
#define BYTES(name) {.form = FORM_BYTES, .field = FIELD_##name}
#define LENGTH(n) {.form = FORM_LENGTH, .octets = (n)}
#define SIZE(n, unit) {.form = FORM_SIZE, .octets = (n), .low = (unit)}
#define FIXED(n, value) {.form = FORM_FIXED, .octets = (n), .low = (value)}
#define ZERO(n) {.form = FORM_ZERO, .octets = (n)}
#define COUNT(name, n, most) {.form = FORM_COUNT, .field = FIELD_##name, .octets = (n), .high = (most)}
#define RECORDS(name, unit) {.form = FORM_RECORDS, .field = FIELD_##name, .record = (unit)}

static const struct coop_row part[] = {
    FIXED(4, 0x51414e4e), /* "QANN" */
    FIXED(1, 1),
    NUMBER(PART_FLAGS, 1),
    NUMBER(PART_NUMBER, 1),
    NUMBER_IN(PART_COUNT, 1, 1, COOP_PARTS_MAX),
    NUMBER(SENDER, 8),
    NUMBER(EPOCH, 4),
    NUMBER(COUNTER, 4),
    NUMBER_IN(OCTETS, 4, 1, COOP_ANNOUNCEMENT_MAX),
    NUMBER(OFFSET, 4),
    BYTES(PART_BODY),
};

static const struct coop_row head[] = {
    SIZE(1, 4),
    NUMBER_IN(ROLE, 1, COOP_PRIMARY, COOP_UNKNOWN),
    NUMBER_IN(PRIORITY, 1, 1, 255),
    NUMBER_IN(WHY, 1, COOP_REFRESH, COOP_GIVES_AWAY),
    NUMBER(TERM, 4),
    ADDRESS(ADDRESS, 16),
    ADDRESS(PRIMARY, 16),
    NUMBER(PSEUDOTIME, 8),
    NUMBER(STATE, 8),
    NUMBER(DIGEST, 8),
    NUMBER(IDENTITY_TYPE, 1),
    LENGTH(1),
    ZERO(2),
    BYTES(IDENTITY),
};

static const struct coop_row section[] = {
    NUMBER(SECTION_TYPE, 2), NUMBER(SECTION_VERSION, 1), ZERO(1), SIZE(4, 1), BYTES(SECTION_BODY),
};

static const struct coop_row sa[] = {BYTES(SA)};
static const struct coop_row kd[] = {BYTES(KD)};
static const struct coop_row deny[] = {BYTES(DENY)};

static const struct coop_row rekey[] = {
    NUMBER(PUSH_SEQ, 4),
    NUMBER(KEK_LIFETIME, 4),
    NUMBER(TEK_LIFETIME, 4),
    NUMBER(NEWEST_USED, 4),
};

static const struct coop_row members[] = {
    NUMBER_IN(MEMBERS_MODE, 1, COOP_ALL_MEMBERS, COOP_CHANGED_MEMBERS),
    ZERO(1),
    COUNT(MEMBERS, 2, COOP_MEMBERS_MAX),
    NUMBER(MEMBERS_SINCE, 8),
    RECORDS(MEMBERS, COOP_MEMBER),
};

static const struct coop_row member[] = {
    SIZE(1, 1),
    FLAGS(MEMBER_FLAGS, 1),
    NUMBER(MEMBER_PORT, 2),
    {.form = FORM_ADDRESS, .field = FIELD_MEMBER_ADDRESS, .octets = 4, .without = COOP_MEMBER_IPV6},
    {.form = FORM_ADDRESS, .field = FIELD_MEMBER_ADDRESS, .octets = 16, .with = COOP_MEMBER_IPV6},
    NUMBER(MEMBER_REGISTERED, 4),
    {.form = FORM_NUMBER,
     .field = FIELD_MEMBER_IDENTITY_TYPE,
     .octets = 1,
     .with = COOP_MEMBER_NAMED,
     .high = 255},
    {.form = FORM_BYTES, .field = FIELD_MEMBER_IDENTITY, .with = COOP_MEMBER_NAMED},
};

static const struct coop_row sender_ids[] = {
    NUMBER_IN(SENDER_ID_BITS, 1, 8, 32),
    ZERO(1),
    COUNT(RANGES, 2, COOP_RANGES_MAX),
    RECORDS(RANGES, COOP_RANGE),
};

static const struct coop_row range[] = {NUMBER(RANGE_FIRST, 4), NUMBER(RANGE_LAST, 4)};

static const struct coop_row peers[] = {
    COUNT(PEERS, 1, COOP_PEERS_MAX),
    ZERO(3),
    RECORDS(PEERS, COOP_PEER),
};

static const struct coop_row summary[] = {NUMBER(REGISTERED, 4)};
static const struct coop_row lists[] = {NUMBER(LIST, 8), NUMBER(LIST_HEARD, 8)};
static const struct coop_row sync_status[] = {NUMBER(BARS, 8), NUMBER(BARS_APPLIED, 8), NUMBER(EXPOSED, 4),
                                              NUMBER(SYNC_FLAGS, 4), BYTES(LIVE_SPIS)};
static const struct coop_row barred[] = {BYTES(BARRED)};
static const struct coop_row runway[] = {NUMBER(RUNWAY_BASE, 4), BYTES(RUNWAY)};

static const struct coop_row peer[] = {
    ADDRESS(PEER_ADDRESS, 16),
    NUMBER(PEER_PRIORITY, 1),
    NUMBER_IN(PEER_ROLE, 1, COOP_PRIMARY, COOP_UNKNOWN),
    NUMBER_IN(PEER_STATUS, 1, COOP_ALIVE, COOP_UNHEARD),
    ZERO(1),
    NUMBER(PEER_HEARD, 4),
};

/* unit, type, version, weight */
static const struct coop_section_kind sections[] = {
    {COOP_PEERS, 6, 1, COOP_SKIPPED},   {COOP_SA, 1, 1, COOP_CRITICAL},
    {COOP_KD, 2, 1, COOP_CRITICAL},     {COOP_REKEY, 3, 1, COOP_CRITICAL},
    {COOP_MEMBERS, 4, 1, COOP_SKIPPED}, {COOP_SENDER_IDS, 5, 1, COOP_CRITICAL},
    {COOP_DENY, 7, 1, COOP_RESERVED},   {COOP_SUMMARY, 8, 1, COOP_SKIPPED},
    {COOP_LISTS, 9, 1, COOP_SKIPPED},   {COOP_SYNC, 10, 1, COOP_SKIPPED},
    {COOP_BARRED, 11, 1, COOP_SKIPPED}, {COOP_RUNWAY, 12, 1, COOP_SKIPPED},
};

#define ROWS(list) {(list), ARRAY_LEN(list)}
const struct coop_layout coop_layout_quorate = {
    .name = "quorate",
    .notify = NOTIFY_ANNOUNCEMENT,
    .critical_types = 0x8000,
    .units = {[COOP_PART] = ROWS(part),
              [COOP_HEAD] = ROWS(head),
              [COOP_SECTION] = ROWS(section),
              [COOP_SA] = ROWS(sa),
              [COOP_KD] = ROWS(kd),
              [COOP_REKEY] = ROWS(rekey),
              [COOP_MEMBERS] = ROWS(members),
              [COOP_SENDER_IDS] = ROWS(sender_ids),
              [COOP_PEERS] = ROWS(peers),
              [COOP_DENY] = ROWS(deny),
              [COOP_SUMMARY] = ROWS(summary),
              [COOP_LISTS] = ROWS(lists),
              [COOP_SYNC] = ROWS(sync_status),
              [COOP_BARRED] = ROWS(barred),
              [COOP_RUNWAY] = ROWS(runway),
              [COOP_MEMBER] = ROWS(member),
              [COOP_RANGE] = ROWS(range),
              [COOP_PEER] = ROWS(peer)},
    .sections = sections,
    .section_count = ARRAY_LEN(sections),
};
