/* esp.c - ESP's suites, framing and padding. The engines do the cryptography. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"
#include "proto/crypto/esp_engine.h"

enum { GCM_ALIGN = 4, TRAILER_LEN = 2, PAD_MAX = 255 };

struct esp_context {
    struct esp_layout layout;
    struct esp_openssl *openssl;
    struct esp_ipsec_mb *ipsec_mb; /* NULL unless that engine was chosen. */
};

static bool set_gcm(struct esp_layout *out, const struct esp_suite *suite)
{
    /* RFC 4106 3, 4, 8.1 */
    out->cipher = suite->key_bits == 128   ? PROVIDER_AES_GCM_128
                  : suite->key_bits == 192 ? PROVIDER_AES_GCM_192
                                           : PROVIDER_AES_GCM_256;
    out->hash = HASH_NONE;
    out->salt_len = GCM_SALT_LEN;
    out->iv_len = GCM_IV_LEN;
    out->icv_len = suite->transform == ESP_AES_GCM_8 ? 8 : suite->transform == ESP_AES_GCM_12 ? 12 : 16;
    out->align = GCM_ALIGN;
    return suite->auth == AUTH_NONE;
}

static bool set_cbc(struct esp_layout *out, const struct esp_suite *suite)
{
    /* RFC 3602 3. Half of the hash is sent (RFC 4868 2.3). */
    out->cipher = suite->key_bits == 128   ? PROVIDER_AES_CBC_128
                  : suite->key_bits == 192 ? PROVIDER_AES_CBC_192
                                           : PROVIDER_AES_CBC_256;
    out->hash = suite->auth == AUTH_HMAC_SHA256   ? HASH_SHA256
                : suite->auth == AUTH_HMAC_SHA384 ? HASH_SHA384
                : suite->auth == AUTH_HMAC_SHA512 ? HASH_SHA512
                : suite->auth == AUTH_HMAC_SHA1   ? HASH_SHA1
                                                  : HASH_NONE;
    out->salt_len = 0;
    out->iv_len = CBC_BLOCK;
    out->icv_len = out->hash == HASH_SHA1 ? 12 : (uint8_t)(hash_len(out->hash) / 2); /* RFC 2404 2 */
    out->align = CBC_BLOCK;
    return out->hash != HASH_NONE;
}

static bool layout_of(const struct esp_suite *suite, struct esp_layout *out)
{
    if (suite->key_bits != 128 && suite->key_bits != 192 && suite->key_bits != 256)
        return false;
    out->key_len = (uint8_t)(suite->key_bits / 8);
    switch (suite->transform) {
    case ESP_AES_GCM_8:
    case ESP_AES_GCM_12:
    case ESP_AES_GCM_16:
        return set_gcm(out, suite);
    case ESP_AES_CBC:
        return set_cbc(out, suite);
    default:
        return false;
    }
}

size_t esp_key_len(const struct esp_suite *suite)
{
    struct esp_layout l;
    return layout_of(suite, &l) ? (size_t)l.key_len + l.salt_len : 0;
}

size_t esp_integrity_len(const struct esp_suite *suite)
{
    struct esp_layout l;
    return layout_of(suite, &l) ? hash_len(l.hash) : 0;
}

size_t esp_iv_len(const struct esp_suite *suite)
{
    struct esp_layout l;
    return layout_of(suite, &l) ? l.iv_len : 0;
}

size_t esp_icv_len(const struct esp_suite *suite)
{
    struct esp_layout l;
    return layout_of(suite, &l) ? l.icv_len : 0;
}

/* Payload, padding and trailer. */
static size_t text_len(const struct esp_layout *l, size_t len)
{
    return (len + TRAILER_LEN + l->align - 1) / l->align * l->align;
}

static size_t sealed_len(const struct esp_layout *l, size_t len)
{
    return esp_text_offset(l) + text_len(l, len) + l->icv_len;
}

size_t esp_sealed_len(const struct esp_suite *suite, size_t len)
{
    struct esp_layout l;
    return layout_of(suite, &l) ? sealed_len(&l, len) : 0;
}

size_t esp_inner_len_max(const struct esp_suite *suite, size_t wire)
{
    size_t len = wire;
    while (len > 0 && esp_sealed_len(suite, len) > wire)
        len--;
    return len;
}

/* An administrator who gives OpenSSL another provider, such as the FIPS one, wants all traffic to use it. */
enum esp_engine esp_engine_best(const char **why)
{
    *why =
        provider_is_default() ? esp_ipsec_mb_load() : "OpenSSL is configured with a FIPS or other provider";
    return *why == NULL ? ESP_ENGINE_IPSEC_MB : ESP_ENGINE_OPENSSL;
}

const char *esp_engine_name(enum esp_engine engine)
{
    return engine == ESP_ENGINE_IPSEC_MB ? "intel-ipsec-mb" : "OpenSSL";
}

err_t esp_context_open(enum esp_engine engine, const struct esp_suite *suite, struct bytes key,
                       struct bytes integrity, struct esp_context **out)
{
    struct esp_layout l;
    const char *why;
    *out = NULL;
    if (!layout_of(suite, &l) || (engine != ESP_ENGINE_OPENSSL && engine != esp_engine_best(&why)))
        return E_UNSUPPORTED;
    if (key.len != (size_t)l.key_len + l.salt_len || integrity.len != hash_len(l.hash))
        return E_BAD_KEY;
    struct esp_context *context = calloc(1, sizeof(*context));
    if (context == NULL)
        return E_NO_MEMORY;
    context->layout = l;
    err_t err = esp_openssl_open(&l, key, integrity, &context->openssl);
    if (err == E_OK && engine == ESP_ENGINE_IPSEC_MB)
        err = esp_ipsec_mb_open(&l, key, integrity, &context->ipsec_mb);
    if (err == E_OK)
        *out = context;
    else
        esp_context_free(context);
    return err;
}

void esp_context_free(struct esp_context *context)
{
    if (context == NULL)
        return;
    esp_openssl_free(context->openssl);
    esp_ipsec_mb_free(context->ipsec_mb);
    free(context);
}

static void run_engine(struct esp_context *context, bool encrypt, struct esp_job *jobs, size_t count)
{
    if (context->ipsec_mb == NULL || !esp_ipsec_mb_run(context->ipsec_mb, encrypt, jobs, count))
        esp_openssl_run(context->openssl, encrypt, jobs, count);
}

static err_t frame(const struct esp_layout *l, const struct esp_sealing *packet, struct esp_job *out)
{
    const struct bytes inner = packet->inner;
    if (inner.len > ESP_PAYLOAD_MAX)
        return E_BAD_LENGTH;
    if (sealed_len(l, inner.len) > packet->cap)
        return E_FULL;
    const size_t len = text_len(l, inner.len), pad = len - inner.len - TRAILER_LEN;
    uint8_t *text = packet->out + esp_text_offset(l);
    if (inner.len != 0 && inner.data != text)
        memmove(text, inner.data, inner.len);
    struct writer w = writer_over(packet->out, ESP_HEADER_LEN);
    write_u32(&w, packet->spi);
    write_u32(&w, packet->seq);
    memcpy(packet->out + ESP_HEADER_LEN, packet->iv, l->iv_len);
    for (size_t i = 0; i < pad; i++)
        text[inner.len + i] = (uint8_t)(i + 1);
    text[len - 2] = (uint8_t)pad;
    text[len - 1] = packet->next_header;
    *out = (struct esp_job){packet->out, text, len, E_CRYPTO};
    return E_OK;
}

void esp_seal_batch(struct esp_context *context, struct esp_sealing *packets, size_t count)
{
    struct esp_job jobs[ESP_BATCH_MAX], *job = jobs;
    assert(count <= ESP_BATCH_MAX);
    for (struct esp_sealing *packet = packets; packet < packets + count; packet++) {
        packet->len = 0;
        if ((packet->err = frame(&context->layout, packet, job)) == E_OK)
            job++;
    }
    if (job == jobs)
        return;
    run_engine(context, true, jobs, (size_t)(job - jobs));
    job = jobs;
    for (struct esp_sealing *packet = packets; packet < packets + count; packet++) {
        if (packet->err != E_OK)
            continue;
        const size_t len = sealed_len(&context->layout, packet->inner.len);
        if ((packet->err = job++->err) == E_OK)
            packet->len = len;
        else
            secret_wipe(packet->out, len); /* No cleartext may go out by mistake. */
    }
}

static err_t find_text(const struct esp_layout *l, const struct esp_opening *packet, struct esp_job *out)
{
    const size_t overhead = esp_text_offset(l) + l->icv_len;
    if (packet->packet.len < overhead + l->align)
        return E_TRUNCATED;
    const size_t len = packet->packet.len - overhead;
    if (len % l->align != 0 || len > ESP_PAYLOAD_MAX + PAD_MAX + TRAILER_LEN)
        return E_BAD_LENGTH;
    *out = (struct esp_job){packet->packet.data, packet->out, len, E_CRYPTO};
    return E_OK;
}

/* The padding is 1, 2, 3 and so on, followed by its length (RFC 4303 2.4). */
static err_t strip_padding(const uint8_t *text, size_t len, size_t *out_len)
{
    size_t pad = text[len - 2];
    if (pad + TRAILER_LEN > len)
        return E_BAD_PADDING;
    size_t payload = len - TRAILER_LEN - pad;
    uint8_t wrong = 0;
    for (size_t i = 0; i < pad; i++)
        wrong |= (uint8_t)(text[payload + i] ^ (i + 1));
    if (wrong != 0)
        return E_BAD_PADDING;
    *out_len = payload;
    return E_OK;
}

void esp_open_batch(struct esp_context *context, struct esp_opening *packets, size_t count)
{
    struct esp_job jobs[ESP_BATCH_MAX], *job = jobs;
    assert(count <= ESP_BATCH_MAX);
    for (struct esp_opening *packet = packets; packet < packets + count; packet++) {
        packet->len = 0;
        if ((packet->err = find_text(&context->layout, packet, job)) == E_OK)
            job++;
    }
    if (job == jobs)
        return;
    run_engine(context, false, jobs, (size_t)(job - jobs));
    job = jobs;
    for (struct esp_opening *packet = packets; packet < packets + count; packet++) {
        if (packet->err != E_OK)
            continue;
        packet->err = job->err != E_OK ? job->err : strip_padding(job->out, job->text_len, &packet->len);
        if (packet->err == E_OK)
            packet->next_header = job->out[job->text_len - 1];
        else
            secret_wipe(job->out, job->text_len);
        job++;
    }
}
