/* transcript.h - what was seen as lines of JSON, one a message, and what differs between two of them. */
#ifndef COOP_LEARN_TRANSCRIPT_H
#define COOP_LEARN_TRANSCRIPT_H

#include <stdio.h>

#include "tools/coop-learn/learn.h"

/* E_IO, E_NO_MEMORY. */
err_t transcript_write(FILE *to, const struct learn_seen *seen, const struct addr *peer, uint64_t number,
                       uint64_t wall_ms, const char *note);

/* What the n-th message (from 1) that is neither phase 1 nor a sign of life has in one file and not in the other, payload by payload, as
 * text. E_NOT_FOUND: one of them has none; E_CORRUPT: not such a file. *differs: somewhere. */
err_t transcript_compare(FILE *a, FILE *b, unsigned n, FILE *out, bool *differs);

#endif
