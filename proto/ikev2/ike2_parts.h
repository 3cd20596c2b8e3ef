/* ike2_parts.h - the handshake of a session, and the calls between the session's files. */
#ifndef PROTO_IKEV2_IKE2_PARTS_H
#define PROTO_IKEV2_IKE2_PARTS_H

#include "proto/crypto/dh.h"
#include "proto/ikev2/ike2_session.h"
#include "proto/ikev2/ike2_signature.h"

enum { IKE2_NONCE_MIN = 16, IKE2_NONCE_LEN = 32, IKE2_NONCE_MAX = 256, IKE2_COOKIE_MAX = 64 };

/* The steps of a task, in the order in which they run. */
enum ike2_work { WORK_GENERATE = 1, WORK_DERIVE = 2, WORK_VERIFY = 4, WORK_PROVE = 8 };
enum ike2_side { SIDE_INITIATOR, SIDE_RESPONDER };

struct ike2_nonce {
    size_t len;
    uint8_t data[IKE2_NONCE_MAX];
};

/* The state of an IKE_SA_INIT exchange and the authentication after it, or of a rekey. */
struct ike2_handshake {
    struct ike_task task;
    unsigned work;
    err_t err;
    enum ike2_side side;
    struct ike2_suite suite;
    uint8_t proposal_number;
    uint8_t spis[IKE2_SPIS_LEN];
    struct ike2_nonce nonces[2];
    struct dh_key *key;
    struct dh_public ours, theirs;
    enum hash_alg old_prf; /* of the SA that is being rekeyed; otherwise HASH_NONE */
    uint8_t sk_d[HASH_LEN_MAX], sk_p[2][HASH_LEN_MAX]; /* without the PPK; at first, sk_d is the old SA's */
    struct ike2_key keys[2];

    struct ike2_blob messages[2]; /* of IKE_SA_INIT, which the AUTH payloads cover */
    uint8_t cookie[IKE2_COOKIE_MAX];
    size_t cookie_len;
    unsigned restarts;
    bool fragments, use_ppk, detects_nat;
    unsigned peer_hashes; /* a bit for each enum hash_alg */

    struct secret psk;
    struct ike2_ppk ppk; /* empty: none */
    struct x509_own *own;
    struct x509_trust *trust;
    char unknown_ca[X509_REASON_MAX];
    struct identity self, expected;
    bool router_certificates;
    uint64_t now_s;
    struct isakmp_header peer_header; /* of the peer's authentication message, which is copied */
    struct ike2_blob peer_payloads;
    struct ike2_peer peer;
    uint8_t auth[IKE2_AUTH_MAX];
    size_t auth_len;
};

/* ike2_handshake.c */
err_t ike2_handshake_open(struct ike2_session *s, const struct ike2_context *c, enum ike2_side side);
void ike2_handshake_close(struct ike2_session *s);
/* Hands the handshake to a task. */
void ike2_handshake_compute(struct ike2_session *s, unsigned work, struct ike2_effects *out);
/* Reads the KE and Nonce payloads of a message. */
err_t ike2_key_share_decode(const struct payload_list *payloads, uint16_t *group, struct bytes *key_exchange,
                            struct bytes *nonce);
/* Accepts the peer's proposal and key share, whose lengths ike2_key_share_decode has checked. */
void ike2_handshake_agree(struct ike2_handshake *h, const struct ike2_choice *choice,
                          struct bytes key_exchange, struct bytes nonce);
void ike2_key_share_put(struct payload_chain *chain, const struct ike2_handshake *h);
/* Gives an SA the handshake's SPIs, suite and keys. */
void ike2_handshake_install(const struct ike2_handshake *h, struct ike2_sa *sa);

/* ike2_init.c */
void ike2_init_receive(struct ike2_session *s, const struct ike2_context *c, struct bytes datagram,
                       struct ike2_effects *out);
void ike2_init_resume(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);

/* ike2_auth.c */
err_t ike2_auth_verify(struct ike2_handshake *h); /* in a task */
err_t ike2_auth_prove(struct ike2_handshake *h);  /* likewise */
err_t ike2_auth_prepare(struct ike2_handshake *h, const struct ike2_context *c, bool by_certificate);
void ike2_certificate_request_put(struct payload_chain *chain, const struct x509_trust *trust);
/* Seals our authentication message, which ends with body. */
err_t ike2_auth_send(struct ike2_session *s, const struct ike2_context *c, struct bytes body);
void ike2_auth_receive(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);
void ike2_auth_resume(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);

/* ike2_rekey.c */
void ike2_rekey_receive(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);
void ike2_rekey_resume(struct ike2_session *s, const struct ike2_context *c, struct ike2_effects *out);

/* ike2_session.c */
void ike2_effects_reset(struct ike2_effects *out);
void ike2_fail(err_t reason, struct ike2_effects *out);
/* Starts the retransmission of s->sa.request, and returns it. */
struct bytes ike2_request_start(struct ike2_session *s, const struct ike2_context *c);
void ike2_request_answered(struct ike2_session *s, const struct ike2_context *c);
void ike2_request_hint(struct ike2_session *s, const struct ike2_context *c, uint16_t notify);
/* Answers the current request with an error notification. */
void ike2_refuse(struct ike2_sa *sa, const struct ike2_context *c, uint16_t notify, struct bytes data,
                 struct ike2_effects *out);
err_t ike2_delete_request(struct ike2_sa *sa, const struct rng *rng, uint16_t notify);

#endif
