#include "proto/crypto/passphrase.h"

#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/kdf.h>

#include "proto/crypto/provider.h"

enum { BLOCK_R = 8, LANES_P = 1, PBKDF2_ITERATIONS = 600000 };
static const uint64_t memory_max = (uint64_t)320 << 20; /* octets: above what PASSPHRASE_COST_MAX takes */

static bool has_scrypt(void)
{
    ERR_set_mark();
    EVP_KDF *scrypt = EVP_KDF_fetch(NULL, "SCRYPT", NULL);
    bool found = scrypt != NULL;
    EVP_KDF_free(scrypt);
    ERR_pop_to_mark();
    return found;
}

uint8_t passphrase_cost(void)
{
    return has_scrypt() ? PASSPHRASE_COST : PASSPHRASE_PBKDF2;
}

bool passphrase_cost_is_valid(unsigned cost)
{
    return (cost >= 1 && cost <= PASSPHRASE_COST_MAX) || cost == PASSPHRASE_PBKDF2;
}

static bool derive(struct bytes passphrase, struct bytes salt, unsigned cost, uint8_t *out)
{
    const char *text = (const char *)passphrase.data;
    if (cost == PASSPHRASE_PBKDF2)
        return PKCS5_PBKDF2_HMAC(text, (int)passphrase.len, salt.data, (int)salt.len, PBKDF2_ITERATIONS,
                                 EVP_sha256(), PASSPHRASE_KEY_LEN, out) == 1;
    return EVP_PBE_scrypt(text, passphrase.len, salt.data, salt.len, (uint64_t)1 << cost, BLOCK_R, LANES_P,
                          memory_max, out, PASSPHRASE_KEY_LEN) == 1;
}

err_t passphrase_key(struct bytes passphrase, struct bytes salt, unsigned cost, struct secret *out)
{
    *out = (struct secret){0};
    if (!passphrase_cost_is_valid(cost))
        return E_RANGE;
    if (cost != PASSPHRASE_PBKDF2 && !has_scrypt())
        return E_UNSUPPORTED;
    if (!derive(passphrase, salt, cost, out->data)) {
        secret_close(out);
        return provider_failed();
    }
    out->len = PASSPHRASE_KEY_LEN;
    return E_OK;
}
