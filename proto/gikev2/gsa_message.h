/* gsa_message.h - the group payloads of G-IKEv2 registrations and rekeys (RFC 9838 2.3, 2.4). Their content is
 * that of a GDOI rekey, so both protocols share its types. Pure. */
#ifndef PROTO_GIKEV2_GSA_MESSAGE_H
#define PROTO_GIKEV2_GSA_MESSAGE_H

#include "proto/gdoi/push.h"
#include "proto/ikev2/ike2_sa.h"
#include "proto/wire/id_payload.h"
#include "proto/wire/vendor_id.h"

enum { GSA_REQUEST_MAX = 64 + ID_DATA_MAX + 64 };

/* The group part of a GSA_AUTH or GSA_REGISTRATION request. */
struct gsa_request {
    struct identity group;
    uint16_t sender_ids;   /* 0: the member only receives */
    enum peer_level level; /* decoded */
    bool leaves;           /* decoded */
};
/* Writes a body (see ike2_body_begin). */
void gsa_request_encode(struct writer *w, const struct gsa_request *request);
err_t gsa_request_decode(struct gsa_request *out, const struct payload_list *payloads);

/* The vendor ID with which Quorate peers announce their build. */
void gsa_build_put(struct payload_chain *chain);
struct vendor_build gsa_build_of(const struct payload_list *payloads); /* zeroed for other implementations */

/* Appends GSA, KD, N(GROUP_TERMS) and Delete payloads. */
err_t gsa_content_put(struct payload_chain *chain, const struct push_content *content, struct bytes wrap_key,
                      bool is_rekey);
/* *out must be zeroed, and is closed with push_received_close. Without N(GROUP_TERMS), out->seq is 0. */
err_t gsa_content_decode(struct push_received *out, const struct payload_list *payloads,
                         struct bytes wrap_key, bool is_rekey);
/* The same under an IKE SA. */
err_t gsa_content_receive(struct push_received *out, const struct ike2_sa *sa,
                          const struct ike2_message *message);

#endif
