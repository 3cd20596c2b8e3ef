/* record_part.h - elementary encodings, for messages and files that use a plain reader or writer, and
 * comparisons of record parts. Decoders set the reader's sticky error, and then yield zero. */
#ifndef STORAGE_RECORD_PART_H
#define STORAGE_RECORD_PART_H

#include "storage/record.h"

enum { RECORD_VERSION = 1 }; /* the first format of every row */

void bool_encode(struct writer *w, bool value);
bool bool_decode(struct reader *r);                 /* E_RANGE unless the byte is 0 or 1 */
uint8_t enum_decode(struct reader *r, uint8_t max); /* E_RANGE above max */
/* A 16-bit length and that many bytes. Decoding returns the length, or fails with E_RANGE above max. */
void blob_encode(struct writer *w, const uint8_t *data, size_t len);
uint16_t blob_decode(struct reader *r, uint8_t *out, size_t max);
/* An 8-bit length and a string that is not empty, from or into an array of cap bytes. */
void name_encode(struct writer *w, const char *name, size_t cap);
void name_decode(struct reader *r, char *out, size_t cap);

bool suite_equal(const struct esp_suite *a, const struct esp_suite *b);
bool member_rule_equal(const struct member_rule *a, const struct member_rule *b);
bool member_lists_equal(const struct group_config *a, const struct group_config *b); /* in the same order */
bool selectors_equal(const struct group_config *a, const struct group_config *b);

#endif
