/* lineage.h - a cluster's identity, and the clusters that it replaced through restores and recoveries.
 *
 * A server sends its lineage to gm-agent in a Vendor ID payload of the registration, under the IKE SA. The same
 * payload travels in a query, an ISAKMP message of a private exchange type whose message ID is the question. A
 * server replies with the bare header if the answer is yes. Neither is authenticated, so a reply only tells a
 * member where to register, and only makes a restored cluster more cautious.
 *
 *   payload: "quorate4" | cluster ID (16) | time of the replacement (8) | count (1) | predecessor IDs (16 each) */
#ifndef PROTO_GROUP_LINEAGE_H
#define PROTO_GROUP_LINEAGE_H

#include "proto/wire/isakmp_header.h"
#include "proto/wire/payload.h"

enum {
    LINEAGE_ID_LEN = 16,
    LINEAGE_DEPTH = 4,
    LINEAGE_SEQ_GAP = 1 << 23, /* A successor's first rekey skips more sequence numbers than this. */
    LINEAGE_LEN_MAX = LINEAGE_ID_LEN + 8 + 1 + LINEAGE_DEPTH * LINEAGE_ID_LEN,
    LINEAGE_QUERY_LEN_MAX = ISAKMP_HEADER_LEN + PAYLOAD_HEADER_LEN + 8 + LINEAGE_LEN_MAX,
};

enum lineage_question {
    LINEAGE_FIND_SUCCESSOR, /* from a member: has your cluster superseded this one? */
    LINEAGE_PING,           /* from a successor: is your cluster the one that this one replaced? */
};

/* All zero if it is unknown. */
struct lineage {
    uint8_t id[LINEAGE_ID_LEN];
    uint64_t since_ms; /* key time of the restore or recovery; 0 for a cluster that replaced none */
    uint8_t predecessor_count;
    uint8_t predecessors[LINEAGE_DEPTH][LINEAGE_ID_LEN]; /* newest first */
};

bool lineage_is_known(const struct lineage *lineage);
/* True if a descends from b, or if both descend from the same cluster and a was created later. */
bool lineage_supersedes(const struct lineage *a, const struct lineage *b);

void lineage_write(struct writer *w, const struct lineage *lineage);
void lineage_read(struct reader *r, struct lineage *out);
/* Appends the payload, unless the lineage is unknown. vendor_type is the Vendor ID type of IKEv1 or IKEv2. */
void lineage_put(struct payload_chain *chain, uint8_t vendor_type, const struct lineage *lineage);
/* Returns an unknown lineage if the message has no valid payload. */
struct lineage lineage_find(const struct payload_list *payloads, uint8_t vendor_type);

/* Writes a query or, if lineage is NULL, the reply to one. */
void lineage_query_encode(struct writer *w, enum lineage_question question, const uint8_t cookie[COOKIE_LEN],
                          const struct lineage *lineage);
/* Returns the lineage in a message of type EXCHANGE_SUCCESSOR. It is unknown in a reply or a malformed query. */
struct lineage lineage_query_decode(const struct isakmp_header *header, struct bytes body);

#endif
