/* sign_key.h - what sign_key.c (keys), sign.c (signatures) and x509_*.c (certificates) share. Internal to
 * proto/crypto. */
#ifndef PROTO_CRYPTO_SIGN_KEY_H
#define PROTO_CRYPTO_SIGN_KEY_H

#include <openssl/evp.h>

#include "proto/crypto/sign.h"

enum {
    RSA_BITS_MIN = 2048,
    RSA_BITS_WEAK_MIN = 1024, /* verify_key_open_any */
    RSA_BITS_MAX = 4096,
    RSA_EXPONENT_BITS_MAX = 64, /* a longer one makes a verification as slow as a signature */
};

/* A private or public key and what is asked about it for each signature. */
struct key_pair {
    EVP_PKEY *key;
    enum sign_alg alg;
    uint16_t bits;
    uint16_t signature_len;
};

struct sign_key {
    struct key_pair pair;
};

struct verify_key {
    struct key_pair pair;
};

/* verify_key_open for a key that is decoded already, which takes OpenSSL ten times as long as a verification.
 * Takes the key, also when it refuses it. */
err_t verify_key_adopt(EVP_PKEY *public_key, struct verify_key **out);
/* As PKCS #8 DER. E_FULL, E_CRYPTO. */
err_t sign_key_encode(EVP_PKEY *key, uint8_t out[SIGN_PRIVATE_MAX], size_t *out_len);

#endif
