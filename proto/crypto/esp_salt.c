#include "proto/crypto/esp_salt.h"

#include <endian.h>
#include <stdlib.h>
#include <string.h>

#include "proto/crypto/provider.h"

struct esp_salt_key {
    EVP_CIPHER_CTX *decrypt;
};

err_t esp_salt_key_open(struct bytes cipher_key, struct esp_salt_key **out)
{
    *out = NULL;
    if (cipher_key.len != 16 && cipher_key.len != 24 && cipher_key.len != 32)
        return E_BAD_KEY;
    struct esp_salt_key *key = calloc(1, sizeof(*key));
    if (key == NULL)
        return E_NO_MEMORY;
    const EVP_CIPHER *cipher = provider_cipher(cipher_key.len == 16   ? PROVIDER_AES_CBC_128
                                               : cipher_key.len == 24 ? PROVIDER_AES_CBC_192
                                                                      : PROVIDER_AES_CBC_256);
    key->decrypt = EVP_CIPHER_CTX_new();
    if (key->decrypt == NULL || EVP_DecryptInit_ex2(key->decrypt, cipher, cipher_key.data, NULL, NULL) != 1 ||
        EVP_CIPHER_CTX_set_padding(key->decrypt, 0) != 1) {
        esp_salt_key_free(key);
        return provider_failed();
    }
    *out = key;
    return E_OK;
}

void esp_salt_key_free(struct esp_salt_key *key)
{
    if (key != NULL)
        EVP_CIPHER_CTX_free(key->decrypt);
    free(key);
}

/* The inverse modulo 2^32. An odd number is its own inverse in three bits, and each step doubles them. */
static uint32_t inverse(uint32_t odd)
{
    uint32_t x = odd;
    for (int i = 0; i < 4; i++)
        x *= 2 - (odd * x);
    return x;
}

uint32_t esp_salt_of(struct esp_salt_key *key, const uint8_t iv[ESP_SALT_IV_LEN], uint32_t seq)
{
    /* A leading block of zeros makes the second result independent of the previous call. */
    uint8_t in[2 * ESP_SALT_IV_LEN] = {0}, out[sizeof(in)];
    uint64_t product;
    int len = 0;
    memcpy(in + ESP_SALT_IV_LEN, iv, ESP_SALT_IV_LEN);
    if (seq == 0 || EVP_DecryptUpdate(key->decrypt, out, &len, in, sizeof(in)) != 1 || len != sizeof(in))
        return 0;
    memcpy(&product, out + ESP_SALT_IV_LEN, sizeof(product));
    const int zeros = __builtin_ctz(seq);
    return (uint32_t)(le64toh(product) >> zeros) * inverse(seq >> zeros);
}
