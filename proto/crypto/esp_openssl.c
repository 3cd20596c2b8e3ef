/* esp_openssl.c - the ESP engine that is always available. It processes one packet at a time. */
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"
#include "proto/crypto/esp_engine.h"
#include "proto/crypto/hmac_state.h"

/* Setting an IV costs OpenSSL as much as encrypting a small packet. A CBC context therefore continues from the last
 * ciphertext block, and the first plaintext block is corrected for the difference from the packet's IV. */
struct cbc_chain {
    uint8_t last[CBC_BLOCK];
    bool started;
};

struct esp_openssl {
    struct esp_layout layout;
    uint8_t salt[GCM_SALT_LEN];
    EVP_CIPHER_CTX *sealer, *opener;
    struct cbc_chain sealed, opened;
    struct hmac_state hmac;
};

static EVP_CIPHER_CTX *keyed_cipher(const struct esp_layout *l, const uint8_t *key, int encrypt)
{
    const EVP_CIPHER *cipher = provider_cipher(l->cipher);
    EVP_CIPHER_CTX *context = cipher != NULL ? EVP_CIPHER_CTX_new() : NULL;
    /* For AES-GCM, which has no padding, OpenSSL would apply the setting again with each IV. */
    if (context != NULL && (EVP_CipherInit_ex2(context, cipher, key, NULL, encrypt, NULL) != 1 ||
                            (l->hash != HASH_NONE && EVP_CIPHER_CTX_set_padding(context, 0) != 1))) {
        EVP_CIPHER_CTX_free(context);
        context = NULL;
    }
    return context;
}

err_t esp_openssl_open(const struct esp_layout *layout, struct bytes key, struct bytes integrity,
                       struct esp_openssl **out)
{
    struct esp_openssl *engine = calloc(1, sizeof(*engine));
    *out = NULL;
    if (engine == NULL)
        return E_NO_MEMORY;
    engine->layout = *layout;
    memcpy(engine->salt, key.data + layout->key_len, layout->salt_len);
    engine->sealer = keyed_cipher(layout, key.data, 1);
    engine->opener = keyed_cipher(layout, key.data, 0);
    if (engine->sealer == NULL || engine->opener == NULL ||
        (layout->hash != HASH_NONE && !hmac_state_init(&engine->hmac, layout->hash, integrity))) {
        esp_openssl_free(engine);
        return provider_failed();
    }
    *out = engine;
    return E_OK;
}

void esp_openssl_free(struct esp_openssl *engine)
{
    if (engine == NULL)
        return;
    EVP_CIPHER_CTX_free(engine->sealer); /* This wipes the key schedule. */
    EVP_CIPHER_CTX_free(engine->opener);
    hmac_state_close(&engine->hmac);
    secret_wipe(engine, sizeof(*engine));
    free(engine);
}

static void xor_block(uint8_t *block, const uint8_t *with)
{
    for (size_t i = 0; i < CBC_BLOCK; i++)
        block[i] ^= with[i];
}

/* Transforms len bytes, at least one block. With encryption, in and out are the same. */
static bool run_cbc(EVP_CIPHER_CTX *cipher, struct cbc_chain *chain, const uint8_t *iv, const uint8_t *in,
                    uint8_t *out, size_t len)
{
    const bool encrypts = EVP_CIPHER_CTX_is_encrypting(cipher) == 1;
    uint8_t difference[CBC_BLOCK];
    int done = 0;
    if (!chain->started && EVP_CipherInit_ex2(cipher, NULL, NULL, chain->last, -1, NULL) != 1)
        return false;
    for (size_t i = 0; i < CBC_BLOCK; i++)
        difference[i] = chain->last[i] ^ iv[i];
    if (encrypts)
        xor_block(out, difference);
    else
        memcpy(chain->last, in + len - CBC_BLOCK, CBC_BLOCK);
    chain->started = EVP_CipherUpdate(cipher, out, &done, in, (int)len) == 1;
    if (encrypts)
        memcpy(chain->last, out + len - CBC_BLOCK, CBC_BLOCK);
    else
        xor_block(out, difference);
    return chain->started;
}

static err_t encrypt_cbc(struct esp_openssl *engine, const struct esp_job *job)
{
    const struct bytes covered = {job->packet, esp_text_offset(&engine->layout) + job->text_len};
    uint8_t mac[HASH_LEN_MAX];
    if (!run_cbc(engine->sealer, &engine->sealed, job->packet + ESP_HEADER_LEN, job->out, job->out,
                 job->text_len) ||
        !hmac_state_mac(&engine->hmac, covered, mac))
        return provider_failed();
    memcpy(job->out + job->text_len, mac, engine->layout.icv_len);
    return E_OK;
}

static err_t decrypt_cbc(struct esp_openssl *engine, const struct esp_job *job)
{
    const size_t text_at = esp_text_offset(&engine->layout), icv_len = engine->layout.icv_len;
    const struct bytes covered = {job->packet, text_at + job->text_len};
    uint8_t mac[HASH_LEN_MAX];
    if (!hmac_state_mac(&engine->hmac, covered, mac))
        return provider_failed();
    if (!secret_equal((struct bytes){mac, icv_len}, (struct bytes){job->packet + covered.len, icv_len}))
        return E_AUTH;
    const uint8_t *iv = job->packet + ESP_HEADER_LEN;
    return run_cbc(engine->opener, &engine->opened, iv, job->packet + text_at, job->out, job->text_len)
               ? E_OK
               : provider_failed();
}

/* The additional data are the SPI and the sequence number (RFC 4106 5). */
static bool run_gcm(const struct esp_openssl *engine, EVP_CIPHER_CTX *cipher, const struct esp_job *job)
{
    const uint8_t *text = job->packet + esp_text_offset(&engine->layout);
    uint8_t nonce[GCM_NONCE_LEN];
    int done = 0;
    memcpy(nonce, engine->salt, GCM_SALT_LEN);
    memcpy(nonce + GCM_SALT_LEN, job->packet + ESP_HEADER_LEN, GCM_IV_LEN);
    return EVP_CipherInit_ex2(cipher, NULL, NULL, nonce, -1, NULL) == 1 &&
           EVP_CipherUpdate(cipher, NULL, &done, job->packet, ESP_HEADER_LEN) == 1 &&
           EVP_CipherUpdate(cipher, job->out, &done, text, (int)job->text_len) == 1;
}

static err_t encrypt_gcm(struct esp_openssl *engine, const struct esp_job *job)
{
    uint8_t *icv = job->out + job->text_len;
    int done = 0;
    return run_gcm(engine, engine->sealer, job) && EVP_CipherFinal_ex(engine->sealer, icv, &done) == 1 &&
                   EVP_CIPHER_CTX_ctrl(engine->sealer, EVP_CTRL_AEAD_GET_TAG, engine->layout.icv_len, icv) ==
                       1
               ? E_OK
               : provider_failed();
}

static err_t decrypt_gcm(struct esp_openssl *engine, const struct esp_job *job)
{
    uint8_t icv[ESP_ICV_MAX];
    int done = 0;
    memcpy(icv, job->packet + esp_text_offset(&engine->layout) + job->text_len, engine->layout.icv_len);
    if (!run_gcm(engine, engine->opener, job) ||
        EVP_CIPHER_CTX_ctrl(engine->opener, EVP_CTRL_AEAD_SET_TAG, engine->layout.icv_len, icv) != 1)
        return provider_failed();
    return EVP_CipherFinal_ex(engine->opener, job->out + job->text_len, &done) == 1
               ? E_OK
               : provider_refused(E_AUTH);
}

void esp_openssl_run(struct esp_openssl *engine, bool encrypt, struct esp_job *jobs, size_t count)
{
    for (struct esp_job *job = jobs; job < jobs + count; job++) {
        if (engine->layout.hash == HASH_NONE)
            job->err = encrypt ? encrypt_gcm(engine, job) : decrypt_gcm(engine, job);
        else
            job->err = encrypt ? encrypt_cbc(engine, job) : decrypt_cbc(engine, job);
    }
}
