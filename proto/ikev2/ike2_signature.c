#include "proto/ikev2/ike2_signature.h"

#include "proto/wire/ike2_numbers.h"

#define RSA_WITH(last)                                                                                       \
    {0x30, 0x0d, 0x06, 0x09, 0x2a, 0x86, 0x48, 0x86, 0xf7, 0x0d, 0x01, 0x01, (last), 0x05, 0x00}
#define ECDSA_WITH(last) {0x30, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x04, 0x03, (last)}

/* SHA-256, SHA-384 and SHA-512 (RFC 7427 A.1, A.3). */
static const uint8_t rsa[][15] = {RSA_WITH(0x0b), RSA_WITH(0x0c), RSA_WITH(0x0d)};
static const uint8_t ecdsa[][12] = {ECDSA_WITH(0x02), ECDSA_WITH(0x03), ECDSA_WITH(0x04)};

struct bytes ike2_algorithm(enum sign_alg key, enum hash_alg hash)
{
    if (key == SIGN_NONE || hash < HASH_SHA256 || hash > HASH_SHA512)
        return (struct bytes){0};
    return key == SIGN_RSA ? BYTES_OF(rsa[hash - HASH_SHA256]) : BYTES_OF(ecdsa[hash - HASH_SHA256]);
}

enum hash_alg ike2_algorithm_hash(enum sign_alg key, struct bytes algorithm)
{
    for (enum hash_alg hash = HASH_SHA256; hash <= HASH_SHA512 && algorithm.len != 0; hash++)
        if (bytes_equal(algorithm, ike2_algorithm(key, hash)))
            return hash;
    return HASH_NONE;
}

void ike2_signature_begin(struct writer *w, struct bytes algorithm)
{
    write_u8(w, IKE2_AUTH_SIGNATURE);
    write_zeros(w, 3);
    write_u8(w, (uint8_t)algorithm.len);
    write_bytes(w, algorithm);
}

err_t ike2_signature_decode(struct bytes content, struct bytes *algorithm, struct bytes *signature)
{
    struct reader r = reader_over(content);
    if (read_u8(&r) != IKE2_AUTH_SIGNATURE)
        reader_fail(&r, E_AUTH);
    read_skip(&r, 3);
    *algorithm = read_bytes(&r, read_u8(&r));
    *signature = read_rest(&r);
    return reader_end(&r);
}
