/* lineage_message.h - a lineage (proto/group/lineage.h) on the wire, for both key protocols.
 *
 * A server sends its lineage to gm-agent in a Vendor ID payload of the registration, under the IKE SA. The same
 * payload travels in a query, an ISAKMP message of a private exchange type whose message ID is the question. A
 * server replies with the bare header if the answer is yes. Neither is authenticated, so a reply only tells a
 * member where to register, and only makes a restored cluster more cautious.
 *
 *   payload: "quorate4" | lineage */
#ifndef PROTO_GDOI_LINEAGE_MESSAGE_H
#define PROTO_GDOI_LINEAGE_MESSAGE_H

#include "proto/group/lineage.h"
#include "proto/wire/isakmp_header.h"
#include "proto/wire/payload.h"

enum { LINEAGE_QUERY_LEN_MAX = ISAKMP_HEADER_LEN + PAYLOAD_HEADER_LEN + 8 + LINEAGE_LEN_MAX };

enum lineage_question {
    LINEAGE_FIND_SUCCESSOR, /* from a member: has your cluster superseded this one? */
    LINEAGE_PING,           /* from a successor: is your cluster the one that this one replaced? */
};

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
