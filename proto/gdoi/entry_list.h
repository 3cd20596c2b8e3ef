/* entry_list.h - a policy's entries, permits and denies in their order, as few octets: what RFC 6407 has no words for. Members that
 * know it go by it, whatever the SATs beside it say.
 *   count (2), then for each: flags (1), protocol (1), source and destination: length in bits (1) and so many octets as hold it,
 *   source port (2) and destination port (2) if a flag says so. An entry of IPv4 networks takes 6 to 12 octets. */
#ifndef PROTO_GDOI_ENTRY_LIST_H
#define PROTO_GDOI_ENTRY_LIST_H

#include "proto/gdoi/group_policy.h"

enum {
    ENTRY_LEN_MAX = 2 + 2 * (1 + 16) + 2 * 2,
    ENTRY_LIST_LEN_MAX = 2 + POLICY_SELECTOR_MAX * ENTRY_LEN_MAX,
};

void entry_list_encode(struct writer *w, const struct selector *entries, size_t count);
/* As strict as SATs are read: E_RANGE (lengths, host bits, ports without a protocol that has them, unknown flags, no entry at all),
 * E_LIMIT, E_TRUNCATED, E_TRAILING. */
err_t entry_list_decode(struct selector out[POLICY_SELECTOR_MAX], size_t *count, struct bytes list);

#endif
