/* level1_sender_ids.h - replays the allocation of sender IDs at cluster level 1, whose groups have no key
 * schedule (has_keys). The results must never change. */
#ifndef CLUSTER_CONVERSION_LEVEL1_SENDER_IDS_H
#define CLUSTER_CONVERSION_LEVEL1_SENDER_IDS_H

#include "storage/record.h"

/* Works like sender_ids_allocate. The IDs are unique within the sender ID epoch (RFC 6054 4). */
err_t level1_sid_draw(struct group_record *record, uint16_t wanted, uint32_t *first);

#endif
