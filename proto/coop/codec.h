/* codec.h - announcements to octets and back, by a layout. Pure: no allocation; views borrow.
 * All or nothing: after an error 'out' is zeroed. */
#ifndef PROTO_COOP_CODEC_H
#define PROTO_COOP_CODEC_H

#include "proto/coop/layout.h"

/* A part without what stands in it: its body is a view. Errors: E_BAD_VERSION (not such a part, or of another version), E_TRUNCATED,
 * E_RANGE. */
err_t coop_part_decode(const struct coop_layout *layout, struct coop_part *out, struct bytes data);
void coop_part_encode(const struct coop_layout *layout, struct writer *w, const struct coop_part *part);

/* A whole announcement with all its records looked at. E_UNKNOWN_CRITICAL, E_DUPLICATE, E_LIMIT, E_RANGE, E_TRUNCATED, E_TRAILING,
 * E_BAD_LENGTH. */
err_t coop_decode(const struct coop_layout *layout, struct announcement *out, struct bytes data);
/* The sections of announcement->sections that the layout has. */
void coop_encode(const struct coop_layout *layout, struct writer *w, const struct announcement *announcement);

/* The next record (struct coop_member, coop_range or coop_peer) of a reader over coop_records.raw; false: that was the last. */
bool coop_record_next(const struct coop_layout *layout, enum coop_unit unit, struct reader *r, void *out);
void coop_record_encode(const struct coop_layout *layout, enum coop_unit unit, struct writer *w,
                        const void *record);

#endif
