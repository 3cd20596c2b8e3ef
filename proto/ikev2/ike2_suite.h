/* ike2_suite.h - negotiates the algorithms of an IKE SA. Each suite of an ike_policy stands for AES-GCM-16 and
 * for AES-CBC with that key length, hash and group. Weak suites are never used. Pure. */
#ifndef PROTO_IKEV2_IKE2_SUITE_H
#define PROTO_IKEV2_IKE2_SUITE_H

#include "proto/ike/ike_policy.h"
#include "proto/ikev2/ike2_protect.h"
#include "proto/wire/ike2_proposal.h"

struct ike2_suite {
    struct ike2_cipher cipher;
    uint8_t prf;      /* enum hash_alg */
    uint8_t wrap_len; /* key length of the G-IKEv2 key wrap algorithm; 0: none */
    uint16_t group;
};

/* The proposal that a peer's SA payload and the policy have in common. */
struct ike2_choice {
    struct ike2_suite suite;
    uint8_t number;
    struct bytes spi;
};

uint16_t ike2_first_group(const struct ike_policy *policy); /* 0 if every suite is weak */
bool ike2_allows_group(const struct ike_policy *policy, uint16_t group);
/* Writes the content of an initiator's SA payload, with the first suites if there are too many. */
void ike2_offer_write(struct writer *w, const struct ike_policy *policy, bool key_wrap);
/* Writes the content of an SA payload with exactly one suite. */
void ike2_choice_write(struct writer *w, const struct ike2_choice *choice);
/* Prefers the given group, which saves a round trip. E_NO_PROPOSAL, or a decoding error. */
err_t ike2_choose(const struct ike_policy *policy, struct bytes sa, uint16_t group, bool key_wrap,
                  struct ike2_choice *out);
/* "aes256gcm16-prfsha256-ecp256" or "aes256-sha256-ecp256". Returns out. */
const char *ike2_suite_format(const struct ike2_suite *suite, char out[IKE_SUITE_TEXT_MAX]);

/* Transform IDs. These return 0, or HASH_NONE, for a value without a counterpart. */
uint16_t ike2_integrity_id(enum hash_alg hash);
enum hash_alg ike2_integrity_hash(uint16_t id);
uint16_t ike2_wrap_id(size_t key_len);
uint8_t ike2_wrap_len(uint16_t id);
void ike2_cipher_add(struct ike2_transforms *list, struct ike2_cipher cipher);

#endif
