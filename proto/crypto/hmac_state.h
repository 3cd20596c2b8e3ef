/* hmac_state.h - HMAC with the key's two blocks hashed once, for one MAC per packet (RFC 2104 4).
 * Internal to proto/crypto. EVP_MAC copies and allocates three digest contexts per message; here a message
 * costs two structure copies. That bypasses OpenSSL's providers, so it is done only with the default one. */
#ifndef PROTO_CRYPTO_HMAC_STATE_H
#define PROTO_CRYPTO_HMAC_STATE_H

#include <openssl/evp.h>
#include <openssl/sha.h>
#include <stdbool.h>

#include "proto/crypto/prf.h"

union sha_state {
    SHA_CTX sha1;
    SHA256_CTX sha256;
    SHA512_CTX sha512; /* SHA-384 too */
};

struct hmac_state {
    enum hash_alg alg;
    union sha_state inner; /* after the key's first block */
    union sha_state outer;
    EVP_MAC_CTX *provided; /* Replaces both with any other provider. */
};

/* SHA-1, SHA-256, 384 and 512, and a key not longer than their block; false otherwise. */
bool hmac_state_init(struct hmac_state *state, enum hash_alg alg, struct bytes key);
/* Wipes. Accepts a zeroed struct, and one whose init failed. */
void hmac_state_close(struct hmac_state *state);
/* out has room for HASH_LEN_MAX octets and gets hash_len. */
[[nodiscard]] bool hmac_state_mac(const struct hmac_state *state, struct bytes data, uint8_t *out);

#endif
