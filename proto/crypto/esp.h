/* esp.h - ESP packet protection for the user data path (RFC 4303): AES-GCM (RFC 4106), and AES-CBC with HMAC
 * (RFC 3602, RFC 4868). Packets are processed in batches, because AES-CBC and HMAC are serial within a packet
 * but parallel across packets. Use one context per key and thread. Nothing is allocated per packet. */
#ifndef PROTO_CRYPTO_ESP_H
#define PROTO_CRYPTO_ESP_H

#include "base/wire.h"
#include "proto/wire/numbers.h"

enum {
    ESP_HEADER_LEN = 8, /* SPI and sequence number */
    ESP_IV_MAX = 16,
    ESP_ICV_MAX = 32,
    ESP_PAYLOAD_MAX = 65535,
    ESP_OVERHEAD_MAX = ESP_HEADER_LEN + ESP_IV_MAX + 255 + 2 + ESP_ICV_MAX,
    ESP_BATCH_MAX = 64,
};

struct esp_suite {
    uint8_t transform; /* ESP_AES_CBC, ESP_AES_GCM_8/12/16 */
    uint16_t key_bits; /* 128, 192, 256 */
    uint16_t auth;     /* AUTH_HMAC_SHA1/256/384/512 with CBC, AUTH_NONE with GCM */
};

/* These return 0 for an unknown suite. The key's length includes the salt. */
size_t esp_key_len(const struct esp_suite *suite);
size_t esp_integrity_len(const struct esp_suite *suite);
size_t esp_iv_len(const struct esp_suite *suite);
size_t esp_icv_len(const struct esp_suite *suite);
/* The length of the ESP packet, without an IP header, for an inner packet of len bytes. */
size_t esp_sealed_len(const struct esp_suite *suite, size_t len);
/* The longest inner packet whose ESP packet has at most wire bytes; 0: none. */
size_t esp_inner_len_max(const struct esp_suite *suite, size_t wire);

/* Both engines produce the same packets. */
enum esp_engine {
    ESP_ENGINE_OPENSSL,
    ESP_ENGINE_IPSEC_MB, /* Intel's multi-buffer library, which is loaded at run time. */
};

/* The fastest engine that this system allows. If that is OpenSSL, why is set to the reason, as static text. */
enum esp_engine esp_engine_best(const char **why);
/* "OpenSSL" or "intel-ipsec-mb". */
const char *esp_engine_name(enum esp_engine engine);

struct esp_context;

/* E_BAD_KEY (lengths), E_UNSUPPORTED (suite or engine), E_NO_MEMORY, E_CRYPTO. */
err_t esp_context_open(enum esp_engine engine, const struct esp_suite *suite, struct bytes key,
                       struct bytes integrity, struct esp_context **out);
/* Wipes the keys and their expanded forms. Accepts NULL. */
void esp_context_free(struct esp_context *context);

struct esp_sealing {
    uint32_t spi, seq;
    const uint8_t *iv; /* Has esp_iv_len bytes. The caller keeps it unique. */
    uint8_t next_header;
    struct bytes inner; /* May lie within this packet's out. */
    uint8_t *out;       /* Receives SPI, sequence number, IV, ciphertext and ICV. */
    size_t cap;
    /* Results. */
    size_t len;
    /* E_FULL (cap), E_BAD_LENGTH (beyond ESP_PAYLOAD_MAX), E_CRYPTO. No cleartext is added to out. */
    err_t err;
};

struct esp_opening {
    struct bytes packet; /* From the SPI to the ICV. */
    uint8_t *out;        /* Has room for packet.len bytes and overlaps no packet. */
    /* Results. */
    size_t len;
    uint8_t next_header;
    err_t
        err; /* E_TRUNCATED, E_BAD_LENGTH, E_AUTH, E_BAD_PADDING, E_CRYPTO. What was written to out is wiped. */
};

/* count is at most ESP_BATCH_MAX. Each packet succeeds or fails by itself. */
void esp_seal_batch(struct esp_context *context, struct esp_sealing *packets, size_t count);
void esp_open_batch(struct esp_context *context, struct esp_opening *packets, size_t count);

#endif
