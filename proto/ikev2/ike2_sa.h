/* ike2_sa.h - the keys and message windows of an IKE SA. Each side numbers its own requests and has at most one
 * outstanding (RFC 7296 2.2, 2.3). Pure; the owner calls ike2_sa_close. */
#ifndef PROTO_IKEV2_IKE2_SA_H
#define PROTO_IKEV2_IKE2_SA_H

#include "proto/ikev2/ike2_suite.h"

enum { IKE2_REPEATS_MAX = 10 }; /* retransmissions of one response */

/* Owned bytes. */
struct ike2_blob {
    uint8_t *data;
    size_t len;
};
err_t ike2_blob_set(struct ike2_blob *blob, struct bytes from);
struct bytes ike2_blob_view(const struct ike2_blob *blob);
void ike2_blob_close(struct ike2_blob *blob);

struct ike2_sa {
    uint8_t spis[IKE2_SPIS_LEN];
    struct ike2_suite suite;
    bool initiator;
    bool answering; /* The peer's current request has been accepted but not answered. */
    uint8_t repeats, request_exchange;
    uint16_t datagram_max;    /* 0: the peer does not support fragmentation */
    uint32_t our_id, peer_id; /* of the outstanding or next request */
    uint64_t iv;
    uint8_t sk_d[HASH_LEN_MAX];
    struct ike2_key in, out;
    struct ike2_blob request, response; /* datagrams, kept for retransmission */
    struct ike2_reassembly *reassembly;
};

struct ike2_message {
    struct isakmp_header header;
    struct payload_list payloads;
    struct bytes plain;
    err_t syntax; /* Unless it is E_OK, the message is authentic but its payloads are unusable. */
};

void ike2_sa_close(struct ike2_sa *sa);
bool ike2_sa_owns(const struct ike2_sa *sa, const struct isakmp_header *header);
/* These seal a body into sa->request or sa->response. */
err_t ike2_sa_request(struct ike2_sa *sa, const struct rng *rng, uint8_t exchange, struct bytes body);
err_t ike2_sa_respond(struct ike2_sa *sa, const struct rng *rng, uint8_t exchange, struct bytes body);

/* Accepts the next request of the peer, or the response to ours. The caller has decoded out->header. The rest of
 * *out borrows plain or the SA until the next call.
 * E_AGAIN: a fragment, or a request that is being answered. E_DUPLICATE: send sa->response again. Any other
 * error: the datagram was dropped. */
err_t ike2_sa_receive(struct ike2_sa *sa, struct bytes datagram, uint8_t *plain, size_t len_max,
                      uint64_t now_ms, struct ike2_message *out);

/* Derives GSK_w, which wraps group keys (RFC 9838 3.1.1). E_BAD_KEY if no key wrap algorithm was negotiated. */
err_t ike2_sa_wrap_key(const struct ike2_sa *sa, struct secret *out);

#endif
