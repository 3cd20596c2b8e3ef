/* record_departure.h - the history of members that have left a group, which shows who held keys in the past. */
#ifndef STORAGE_RECORD_DEPARTURE_H
#define STORAGE_RECORD_DEPARTURE_H

#include "storage/record.h"

enum {
    DEPARTURE_MAX = GROUP_MEMBER_FIRST, /* kept; the oldest are dropped */
    DEPARTURE_ROW_MAX = 512,            /* bytes */
};

struct departure_record {
    uint32_t group_id;
    char group[GROUP_NAME_MAX]; /* its name at that time */
    struct identity identity;
    struct addr addr;
    uint64_t first_ms, last_ms; /* of its uninterrupted series of registrations */
    uint64_t left_ms;           /* when it stopped receiving rekeys */
    uint64_t keys_end_ms;       /* when the last key that it may hold expires; 0: it had none */
    uint64_t from_ms;           /* Another row covers the time before this; 0: there is none. */
};
void departure_record_encode(struct writer *w, const struct departure_record *r);
err_t departure_record_decode(struct departure_record *out, struct bytes row);

/* Row 0 holds the time from which the history is complete. */
void departure_since_encode(struct writer *w, uint64_t since_ms);
err_t departure_since_decode(uint64_t *out, struct bytes row);

#endif
