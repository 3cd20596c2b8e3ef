/* esp_engine.h - the interface between esp.c, which frames packets, and the libraries that encrypt them.
 * Internal to proto/crypto. */
#ifndef PROTO_CRYPTO_ESP_ENGINE_H
#define PROTO_CRYPTO_ESP_ENGINE_H

#include "proto/crypto/esp.h"
#include "proto/crypto/provider.h"

enum { GCM_SALT_LEN = 4, GCM_IV_LEN = 8, GCM_NONCE_LEN = GCM_SALT_LEN + GCM_IV_LEN, CBC_BLOCK = 16 };

/* The algorithms and field lengths of a suite. */
struct esp_layout {
    enum provider_cipher cipher;
    enum hash_alg hash; /* HASH_NONE with AES-GCM. */
    uint8_t key_len;    /* Without the salt. */
    uint8_t salt_len;
    uint8_t iv_len;
    uint8_t icv_len;
    uint8_t align;
};

/* To encrypt, an engine replaces the text of the packet and appends the ICV; out is the text's own address. To
 * decrypt, it writes the text to out and verifies the ICV. */
struct esp_job {
    const uint8_t *packet; /* Starts with the SPI. */
    uint8_t *out;
    size_t text_len; /* Payload, padding and trailer: a positive multiple of align. */
    err_t err;       /* The result: E_OK, E_AUTH or E_CRYPTO. */
};

static inline size_t esp_text_offset(const struct esp_layout *layout)
{
    return ESP_HEADER_LEN + (size_t)layout->iv_len;
}

/* In both engines, the layout is copied, the key lengths have been checked, and free accepts NULL. */

struct esp_openssl;
err_t esp_openssl_open(const struct esp_layout *layout, struct bytes key, struct bytes integrity,
                       struct esp_openssl **out);
void esp_openssl_free(struct esp_openssl *engine);
void esp_openssl_run(struct esp_openssl *engine, bool encrypt, struct esp_job *jobs, size_t count);

struct esp_ipsec_mb;
/* Loads the library on the first call. Returns NULL if it can be used, or else the reason. */
const char *esp_ipsec_mb_load(void);
err_t esp_ipsec_mb_open(const struct esp_layout *layout, struct bytes key, struct bytes integrity,
                        struct esp_ipsec_mb **out);
void esp_ipsec_mb_free(struct esp_ipsec_mb *engine);
/* Returns false, having done nothing, if OpenSSL should process this batch. */
[[nodiscard]] bool esp_ipsec_mb_run(struct esp_ipsec_mb *engine, bool encrypt, struct esp_job *jobs,
                                    size_t count);

#endif
