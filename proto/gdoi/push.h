/* push.h - GROUPKEY-PUSH (RFC 6407 4): building at the key server, taking at the member.
 *   HDR*, SEQ, [D..,] [SA, KD,] SIG      cookies = SPI of the KEK that encrypts, M-ID 0
 * The hashed header has the E flag and the length without padding; the IV is the one delivered with the KEK, for
 * every push; RSA with DigestInfo. A push that brings a new KEK is itself under the old one. Why, and what others
 * do: docs/protocols/gdoi.md, Rekeys. */
#ifndef PROTO_GDOI_PUSH_H
#define PROTO_GDOI_PUSH_H

#include <stdbool.h>

#include "proto/crypto/sign.h"
#include "proto/gdoi/group_policy.h"
#include "proto/wire/isakmp_header.h"
#include "proto/wire/notify.h"

enum { PUSH_DELETE_MAX = 16 }; /* D payloads in one push */

struct push_delete {
    uint8_t protocol; /* 1 ESP, 0 KEK */
    bool all;         /* SPI value 0 */
    uint32_t tek_spi;
    uint8_t kek_spi[KEK_SPI_LEN];
};

struct push_content {
    uint32_t seq;
    const struct group_policy *policy; /* SA and KD; NULL: only deletes */
    struct push_delete deletes[PUSH_DELETE_MAX];
    size_t delete_count;
    bool
        confirm; /* Members are to report their keys (proto/group/key_status.h). Only G-IKEv2 carries this. */
};

/* The datagram of one push into w (appended): sealed under kek, signed by key with kek->sig_hash. Pool-safe:
 * no shared state. The same input gives the same bytes with RSA. The policy names what is new (or all again),
 * and never SIDs (E_UNEXPECTED: they are one member's, RFC 6407 5.6.4.4). E_BAD_KEY: the signing key is not
 * of kek's kind. E_MISSING: nothing to say. E_LIMIT, E_FULL when it would pass ISAKMP_MESSAGE_MAX. */
err_t push_build(const struct kek *kek, const struct sign_key *key, const struct gdoi_dialect *dialect,
                 const struct push_content *content, struct writer *w);

struct push_received {
    uint32_t seq;
    uint32_t message_id; /* of a GSA_REKEY */
    bool repeated; /* with E_REPLAY: its signature is good and its number that of the newest one. What stands
                      in it is filled in: acknowledge it if all of that is installed */
    bool has_policy;
    struct group_policy policy; /* has_kek when a new KEK came; keys are filled in */
    struct push_delete deletes[PUSH_DELETE_MAX];
    size_t delete_count;
    bool confirm;
    /* The rest survives an error. */
    char refusal[POLICY_REFUSAL_MAX]; /* why an authentic rekey cannot be used */
    struct gdoi_notes notes;
};

struct push_member {
    struct kek kek; /* current Rekey SA: decrypts, and says how to verify and acknowledge */
    struct verify_key *verify;
    uint32_t last_seq; /* of the newest push */
    bool kek_is_new; /* it came by a push, and none came under it yet: its numbers may go on, or begin at 1 */
    bool any_dialect; /* take bare signatures, weak signing keys and what group_policy_from_sa says */
};

/* A copy of the KEK, the public key opened. seq: from PULL message 4 (0 if none). E_BAD_KEY. */
err_t push_member_open(struct push_member *member, const struct kek *kek, uint32_t seq,
                       bool any_dialect);
/* Returns why that KEK's signing key is accepted only with any_dialect, or NULL. */
const char *push_member_weakness(const struct kek *kek);
void push_member_close(struct push_member *member);

/* Order of RFC 6407 4.4: SPI, decrypt, form, SEQ > last, signature, use. Both readings of the hashed length are
 * taken. Nothing changes in member but by push_member_accept. E_UNKNOWN_SPI,
 * E_BAD_PADDING (not ours, or damaged), E_REPLAY (out->seq is set then), E_BAD_SIGNATURE; what comes after a
 * good signature: see group_policy_from_sa and _add_kd. A datagram that the key server repeats is the same
 * bytes: answer it from an answer cache, also when it brought a new KEK and is therefore E_UNKNOWN_SPI now.
 * *out must be zeroed and is closed by push_received_close. plain: scratch of datagram.len, wiped. */
err_t push_member_open_message(const struct push_member *member, struct bytes datagram, uint8_t *plain,
                               struct push_received *out);
/* Was a push before this one missed? Numbers go up by one; the first under a new KEK goes on from the one
 * that brought it, as routers count, or is 1 (RFC 6407 5.7). */
bool push_member_missed(const struct push_member *member, uint32_t seq);
/* The message was installed: last_seq moves on, and to the new KEK if one came (its public key kept from the
 * old one when the push carries none). */
err_t push_member_accept(struct push_member *member, const struct push_received *message);
void push_received_close(struct push_received *message);
/* Do the Delete payloads of a push name this key, itself or as one of all (RFC 6407 5.9)? */
bool push_deletes_tek(const struct push_received *message, uint32_t spi);
bool push_deletes_kek(const struct push_received *message, const uint8_t spi[KEK_SPI_LEN]);

#endif
