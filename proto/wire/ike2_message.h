/* ike2_message.h - the IKEv2 header, payload chains, and the Notify and Delete payloads (RFC 7296 3). The
 * header and the generic payload header have the same layout as in IKEv1. */
#ifndef PROTO_WIRE_IKE2_MESSAGE_H
#define PROTO_WIRE_IKE2_MESSAGE_H

#include "proto/wire/ike2_numbers.h"
#include "proto/wire/isakmp_header.h"
#include "proto/wire/payload.h"

enum {
    IKE2_SPI_LEN = COOKIE_LEN,
    IKE2_SPIS_LEN = 2 * IKE2_SPI_LEN,
    IKE2_MESSAGE_MAX = 49152,  /* bytes of payloads after reassembly: enough for the largest ACL */
    IKE2_NEXT_PAYLOAD_AT = 16, /* offset in the header */
};

bool ike2_is_version(struct bytes datagram);
/* E_TRUNCATED, E_BAD_VERSION, or E_BAD_LENGTH unless the length field matches the datagram. */
err_t ike2_header_decode(struct isakmp_header *out, struct bytes datagram);
struct isakmp_header ike2_header(const uint8_t spis[IKE2_SPIS_LEN], uint8_t exchange, uint8_t flags,
                                 uint32_t message_id);

/* A body is a payload chain that is preceded by one byte with the type of its first payload. w is empty. */
struct payload_chain ike2_body_begin(struct writer *w);
/* Ends a chain with the payloads of a body. */
void ike2_body_append(struct payload_chain *chain, struct bytes body);
/* As payload_list_decode, and E_TRAILING or E_UNKNOWN_CRITICAL. */
err_t ike2_payloads_decode(struct payload_list *out, uint8_t first, struct bytes payloads);
/* Returns the type of the first unknown critical payload, or 0. */
uint8_t ike2_unknown_critical(const struct payload_list *list);
/* Returns the content of the only payload of a type; empty if there is none or more than one. */
struct bytes ike2_payload(const struct payload_list *list, uint8_t type);

void ike2_notify_put(struct payload_chain *chain, uint16_t type, struct bytes data);
/* Returns the type of a Notify payload, or 0 for any other or a malformed one. */
uint16_t ike2_notify_of(const struct payload *payload, struct bytes *data);
/* Finds the first notification of a type. data may be NULL. */
bool ike2_notify_find(const struct payload_list *list, uint16_t type, struct bytes *data);
uint16_t ike2_error_find(const struct payload_list *list); /* 0: none */
const char *ike2_notify_name(uint16_t type);
/* Writes an unprotected response with one notification. */
void ike2_clear_response(struct writer *w, const struct isakmp_header *request, uint16_t type,
                         struct bytes data);

struct ike2_delete {
    uint8_t protocol, spi_len;
    uint16_t count;
    struct bytes spis;
};
err_t ike2_delete_decode(struct ike2_delete *out, struct bytes content);
void ike2_delete_put(struct payload_chain *chain, uint8_t protocol, struct bytes spi);

#endif
