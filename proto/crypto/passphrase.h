/* passphrase.h - a key from what a person keeps: scrypt (RFC 7914), which makes each guess cost memory and
 * time. A random key written as text does as well. OpenSSL's FIPS provider has no scrypt, so PBKDF2 (RFC 8018)
 * is the fallback. */
#ifndef PROTO_CRYPTO_PASSPHRASE_H
#define PROTO_CRYPTO_PASSPHRASE_H

#include "base/secret.h"
#include "base/wire.h"

enum {
    PASSPHRASE_SALT_LEN = 16, /* of ours */
    PASSPHRASE_KEY_LEN = 32,
    PASSPHRASE_COST = 15,     /* log2 of scrypt's N; r is 8, p is 1: 32 MiB and about 0.1 s */
    PASSPHRASE_COST_MAX = 18, /* what is taken from a file: 256 MiB */
    PASSPHRASE_PBKDF2 = 0x80, /* This cost selects PBKDF2-HMAC-SHA-256 with 600,000 iterations instead. */
};

/* The cost for a new key: PASSPHRASE_COST if OpenSSL provides scrypt, and otherwise PASSPHRASE_PBKDF2. */
uint8_t passphrase_cost(void);
bool passphrase_cost_is_valid(unsigned cost);
/* E_RANGE: invalid cost; E_UNSUPPORTED: OpenSSL provides no scrypt; E_CRYPTO, E_NO_MEMORY. The caller closes out. */
err_t passphrase_key(struct bytes passphrase, struct bytes salt, unsigned cost, struct secret *out);

#endif
