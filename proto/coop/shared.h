/* shared.h - the records of the BARRED and RUNWAY sections (docs/protocols/announcements.md). Pure.
 * Errors are left in the reader or writer. */
#ifndef PROTO_COOP_SHARED_H
#define PROTO_COOP_SHARED_H

#include "base/addr.h"
#include "base/wire.h"
#include "proto/wire/id_payload.h"

struct coop_bar {
    struct identity identity;
    struct addr addr;    /* family 0: unknown */
    uint64_t proof_mark; /* identifies the member's certificate; 0: none */
};

struct coop_future_key {
    uint32_t spi, lifetime_s;
    uint64_t end_ms;             /* relative to the announcement */
    struct bytes key, integrity; /* borrowed */
};

void coop_bar_encode(struct writer *w, const struct coop_bar *bar);
void coop_bar_decode(struct reader *r, struct coop_bar *out);
void coop_future_key_encode(struct writer *w, const struct coop_future_key *key);
void coop_future_key_decode(struct reader *r, struct coop_future_key *out);

#endif
