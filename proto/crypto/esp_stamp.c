/* esp_stamp.c - encrypts and decrypts the stamp, which unlike a timestamp in the padding costs no MTU.
 *
 * The block holds a random sender number (4 bytes), the ESP sequence number (4) and the pseudotime in
 * microseconds (8), all big-endian. Its AES-256 key is HMAC-SHA-256(integrity key, "Quorate ESP stamp"). */
#include "proto/crypto/esp_stamp.h"

#include <stdlib.h>

#include "proto/crypto/provider.h"

/* This is shorter than any ESP packet, so no ICV can reveal the derived key. */
static const char label[] = "Quorate ESP stamp";

struct esp_stamp_key {
    EVP_CIPHER_CTX *encrypt, *decrypt;
};

static bool init_cipher(EVP_CIPHER_CTX **out, const struct secret *key, int encrypt)
{
    *out = EVP_CIPHER_CTX_new();
    return *out != NULL &&
           EVP_CipherInit_ex2(*out, provider_cipher(PROVIDER_AES_ECB_256), key->data, NULL, encrypt, NULL) ==
               1 &&
           EVP_CIPHER_CTX_set_padding(*out, 0) == 1;
}

err_t esp_stamp_key_open(struct bytes integrity, struct esp_stamp_key **out)
{
    struct bytes text = bytes_of_text(label);
    struct secret derived = {0};
    struct esp_stamp_key *key = calloc(1, sizeof(*key));
    *out = NULL;
    if (key == NULL)
        return E_NO_MEMORY;
    err_t err = prf_secret(HASH_SHA256, integrity, &text, 1, &derived);
    if (err == E_OK && !(init_cipher(&key->encrypt, &derived, 1) && init_cipher(&key->decrypt, &derived, 0)))
        err = provider_failed();
    secret_close(&derived);
    if (err == E_OK)
        *out = key;
    else
        esp_stamp_key_free(key);
    return err;
}

void esp_stamp_key_free(struct esp_stamp_key *key)
{
    if (key == NULL)
        return;
    EVP_CIPHER_CTX_free(key->encrypt);
    EVP_CIPHER_CTX_free(key->decrypt);
    free(key);
}

static err_t transform(EVP_CIPHER_CTX *cipher, const uint8_t *in, uint8_t *out)
{
    int len = 0;
    return EVP_CipherUpdate(cipher, out, &len, in, ESP_STAMP_LEN) == 1 && len == ESP_STAMP_LEN
               ? E_OK
               : provider_failed();
}

err_t esp_stamp_encode(struct esp_stamp_key *key, struct esp_stamp stamp, uint8_t iv[ESP_STAMP_LEN])
{
    struct writer w = writer_over(iv, ESP_STAMP_LEN);
    write_u32(&w, stamp.sender);
    write_u32(&w, stamp.seq);
    write_u64(&w, stamp.time_us);
    return transform(key->encrypt, iv, iv);
}

struct esp_stamp esp_stamp_decode(struct esp_stamp_key *key, const uint8_t iv[ESP_STAMP_LEN], uint32_t seq)
{
    uint8_t block[ESP_STAMP_LEN];
    struct esp_stamp stamp = {0};
    if (transform(key->decrypt, iv, block) != E_OK)
        return stamp;
    struct reader r = reader_over((struct bytes){block, sizeof(block)});
    stamp.sender = read_u32(&r);
    stamp.seq = read_u32(&r);
    stamp.time_us = read_u64(&r);
    return stamp.seq == seq ? stamp : (struct esp_stamp){0};
}
