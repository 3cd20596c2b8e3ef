/* ike2_protect.h - the Encrypted and Encrypted Fragment payloads (RFC 7296 3.14, RFC 5282, RFC 7383), for IKE
 * SAs and for Rekey SAs. Pure. */
#ifndef PROTO_IKEV2_IKE2_PROTECT_H
#define PROTO_IKEV2_IKE2_PROTECT_H

#include "base/rng.h"
#include "proto/crypto/cipher.h"
#include "proto/crypto/prf.h"
#include "proto/wire/ike2_message.h"

enum {
    IKE2_SALT_LEN = 4,
    IKE2_DATAGRAM_DEFAULT = 1200, /* fits the minimum IPv6 MTU, with a non-ESP marker */
    IKE2_DATAGRAM_MIN = 512,
    IKE2_FRAGMENT_MAX = 128,
    IKE2_REASSEMBLY_MS = 15000,
};

struct ike2_cipher {
    uint8_t key_len;   /* of AES, without the salt */
    uint8_t integrity; /* enum hash_alg of the HMAC for AES-CBC; HASH_NONE selects AES-GCM-16 */
};
size_t ike2_encryption_len(struct ike2_cipher cipher); /* with the salt */
size_t ike2_integrity_len(struct ike2_cipher cipher);

/* The keys for one direction. The owner wipes them. */
struct ike2_key {
    struct ike2_cipher cipher;
    uint8_t encryption[CIPHER_KEY_MAX + IKE2_SALT_LEN];
    uint8_t integrity[HASH_LEN_MAX];
};

struct ike2_sealer {
    const struct ike2_key *key;
    const struct rng *rng; /* for AES-CBC IVs */
    uint64_t *counter;     /* the next AES-GCM IV */
    size_t datagram_max;   /* A longer message is fragmented. 0: never. */
};
/* An upper bound for what ike2_seal appends. */
size_t ike2_sealed_max(const struct ike2_sealer *sealer, size_t body_len);
/* Appends one datagram or, for a fragmented message, several (see rekey_bundle_next). An empty body is
 * allowed. E_FULL, E_LIMIT, E_CRYPTO. */
err_t ike2_seal(const struct ike2_sealer *sealer, const struct isakmp_header *header, struct bytes body,
                struct writer *w);

/* A decrypted message, or a fragment of one. */
struct ike2_part {
    uint8_t first, reserved; /* from the Encrypted payload's header */
    uint16_t number, total;  /* 0 if it is not a fragment */
    struct bytes payloads;
};
/* plain has room for datagram.len bytes. E_BAD_HASH if the integrity check fails. */
err_t ike2_open(const struct ike2_key *key, const struct isakmp_header *header, struct bytes datagram,
                uint8_t *plain, struct ike2_part *out);

/* Collects the fragments of one message at a time. */
struct ike2_reassembly;
/* Adds an authenticated fragment; *reassembly is created as needed. With E_OK, *part is replaced by the whole
 * message, which lives in *reassembly. E_AGAIN: fragments are missing. E_LIMIT: it exceeds len_max. */
err_t ike2_reassemble(struct ike2_reassembly **reassembly, const struct isakmp_header *header,
                      struct ike2_part *part, size_t len_max, uint64_t now_ms);
/* Frees it if its message is complete or overdue. Accepts NULL in *reassembly, as does close. */
void ike2_reassembly_expire(struct ike2_reassembly **reassembly, uint64_t now_ms);
void ike2_reassembly_close(struct ike2_reassembly **reassembly);

#endif
