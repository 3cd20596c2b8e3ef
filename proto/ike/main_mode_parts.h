/* main_mode_parts.h - what the two roles of main mode share. Only main_mode*.c include it. */
#ifndef PROTO_IKE_MAIN_MODE_PARTS_H
#define PROTO_IKE_MAIN_MODE_PARTS_H

#include "proto/ike/main_mode.h"
#include "proto/wire/vendor_id.h"

/* One event, decoded: for a datagram its header and payloads (decrypted where they were sealed, private ones
 * left out), for a computation the job. */
struct mm_input {
    struct isakmp_header header;
    struct payload_list list;
    uint64_t now_s;
    struct mm_job *job;
};

/* A handler works on a copy of the exchange: what it does to mm counts only if it returns E_OK and the reply
 * fits its buffer. So it may write as it goes, and a refused event leaves no trace. */
typedef err_t (*mm_handler)(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                            struct mm_effects *out);

/* Ways to authenticate that our credentials allow. */
struct ike_auths mm_auths(const struct main_mode *mm);
/* Body of the first payload of a type, empty if there is none. */
struct bytes mm_body(const struct mm_input *in, enum payload_type type);
/* Remember which of the known vendor ids the peer sent. */
void mm_note(struct main_mode *mm, const struct mm_input *in);

/* A fresh cookie: random, its first four octets not all zero, which would be a non-ESP marker. */
err_t mm_draw_cookie(const struct rng *rng, uint8_t out[COOKIE_LEN]);
err_t mm_draw_nonce(const struct rng *rng, uint8_t out[NONCE_MAX], size_t *out_len);

/* Begin a main-mode message (cookies of the SA, message id 0) and end it. */
struct payload_chain mm_message_begin(const struct main_mode *mm, struct writer *reply);
err_t mm_message_end(struct writer *reply);
void mm_put_vendor(struct payload_chain *chain, enum vendor_id id);
/* Messages 5 and 6: our build, for a peer that is Quorate. Not in clear: a version is what scanners look for.
 * First of all, since no HASH covers it: the last block, which begins later IVs, stays a proven one. */
void mm_put_build(const struct main_mode *mm, struct payload_chain *chain);

/* KE and nonce of messages 3 and 4: E_BAD_KE (length of the group's values), E_BAD_LENGTH (nonce). */
err_t mm_take_key_exchange(const struct main_mode *mm, const struct mm_input *in,
                           struct dh_public *public_value, uint8_t nonce[NONCE_MAX],
                           size_t *nonce_len);
void mm_put_key_exchange(struct payload_chain *chain, const struct dh_public *public_value,
                         const uint8_t *nonce, size_t nonce_len);
/* Keys and the first IV, once both public values, both nonces and the shared secret are there. */
err_t mm_derive(struct main_mode *mm, const struct dh_shared *shared);

/* Messages 5 and 6. put: ID and HASH of ours into the chain. check: HASH of the peer; E_BAD_HASH. take: the
 * peer's identity, after check; E_BAD_ID, the exchange is then over (failed and a clear notify are set). */
err_t mm_put_auth(const struct main_mode *mm, struct payload_chain *chain);
err_t mm_check_auth(const struct main_mode *mm, const struct mm_input *in);
err_t mm_take_identity(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                       struct mm_effects *out);
/* What they are made of. The body of our ID payload; HASH_I or HASH_R over an ID payload's body; the identity
 * in the peer's, whoever may have written it: E_BAD_ID. */
enum { MM_ID_BODY_MAX = 4 + ID_DATA_MAX };
struct bytes mm_id_body(const struct main_mode *mm, uint8_t out[MM_ID_BODY_MAX]);
err_t mm_auth_hash(const struct main_mode *mm, bool of_initiator, struct bytes id_body,
                   uint8_t out[HASH_LEN_MAX]);
err_t mm_read_identity(const struct mm_input *in, struct identity *out);
/* INITIAL-CONTACT and what else stands in message 5. E_BAD_PADDING. */
err_t mm_take_notifies(struct main_mode *mm, const struct mm_input *in);
void mm_put_initial_contact(const struct main_mode *mm, struct payload_chain *chain);
/* Message 6 is there, made or taken: its last block begins later IVs (RFC 2409 appendix B), and the SA is up.
 */
void mm_finish(struct main_mode *mm, struct mm_effects *out);

/* Certificates. requests: a CERTREQ for each of our anchors. proof: the slow part of a job. */
void mm_put_requests(const struct main_mode *mm, struct payload_chain *chain);
err_t mm_proof_run(struct mm_proof *proof);
const char *mm_proof_unknown_ca(const struct mm_proof *proof); /* describes its E_CERT_UNKNOWN_CA */
void mm_proof_free(struct mm_proof *proof); /* wipes; NULL is fine */

/* The exchange is over: effects say so, and a clear notify stands in reply if one is due and is no longer
 * than the message that it answers. Returns the error. */
err_t mm_refuse(const struct mm_input *in, uint32_t doi, err_t why, struct writer *reply,
                struct mm_effects *out);

/* With certificates: message 5 and 6 come, and what their jobs give. */
err_t mm_on_signed_5(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out);
err_t mm_on_proved_5(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out);
err_t mm_on_derived_to_sign(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                            struct mm_effects *out);
err_t mm_on_signed(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                   struct mm_effects *out);
err_t mm_on_signed_6(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out);
err_t mm_on_proved_6(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out);

/* Responder. */
err_t mm_on_message_1(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);
err_t mm_on_message_3(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);
err_t mm_on_computed(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                     struct mm_effects *out);
err_t mm_on_message_5(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);
/* Initiator. */
err_t mm_on_start(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                  struct mm_effects *out);
err_t mm_on_message_2(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);
err_t mm_on_generated(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);
err_t mm_on_message_4(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);
err_t mm_on_derived(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                    struct mm_effects *out);
err_t mm_on_message_6(struct main_mode *mm, const struct mm_input *in, struct writer *reply,
                      struct mm_effects *out);

#endif
