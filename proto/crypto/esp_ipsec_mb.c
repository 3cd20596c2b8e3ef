/* esp_ipsec_mb.c - the ESP engine that uses Intel's multi-buffer library. The library is large and exists only for
 * x86-64, so only its header is needed to build, and it is loaded at run time if it is installed.
 * AES-CBC encryption and HMAC are serial within a packet, so the library gains by interleaving a batch. */
#include "proto/crypto/esp_engine.h"

#ifdef QUORATE_IPSEC_MB

#define LINUX /* The header aligns its structures only with this. */
#define NO_COMPAT_IMB_API_053
#include <dlfcn.h>
#include <intel-ipsec-mb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/secret.h"

enum {
    MANAGER_ALIGN = 64,
    ROUND_KEYS_LEN = 15 * CBC_BLOCK,
    HASH_BLOCK_MAX = 128,
    HMAC_PAD_INNER = 0x36,
    HMAC_PAD_OUTER = 0x5c,
    JOB_LEN_MAX = 65534, /* Longer AES-CBC and HMAC jobs are refused. */
    /* SIMD code takes as long for one packet as for a full set of lanes, so OpenSSL is faster with fewer. */
    SIMD_ENCRYPT_MIN = 6,
    SIMD_DECRYPT_MIN = 12,
};

static struct {
    const char *why_not;
    uint64_t features;
    __typeof__(imb_get_mb_mgr_size) *manager_size;
    __typeof__(imb_set_pointers_mb_mgr) *place_manager;
    __typeof__(init_mb_mgr_auto) *init_best;
    __typeof__(init_mb_mgr_sse) *init_sse;
} library;

struct esp_ipsec_mb {
    struct gcm_key_data gcm;
    _Alignas(16) uint8_t encrypt_keys[ROUND_KEYS_LEN], decrypt_keys[ROUND_KEYS_LEN];
    _Alignas(16) uint8_t hmac_inner[HASH_LEN_MAX], hmac_outer[HASH_LEN_MAX];
    uint8_t salt[GCM_SALT_LEN];
    struct esp_layout layout;
    bool sha_instructions;
    /* The manager's lanes hold copies of the keys, so each key has its own, which is wiped with it. */
    IMB_MGR *manager;
};

static const char *resolve(void *handle)
{
    __typeof__(imb_get_version) *version = dlsym(handle, "imb_get_version");
    __typeof__(imb_get_feature_flags) *features = dlsym(handle, "imb_get_feature_flags");
    library.manager_size = dlsym(handle, "imb_get_mb_mgr_size");
    library.place_manager = dlsym(handle, "imb_set_pointers_mb_mgr");
    library.init_best = dlsym(handle, "init_mb_mgr_auto");
    library.init_sse = dlsym(handle, "init_mb_mgr_sse");
    /* The header's macros reach into structures that change between minor versions. */
    if (version == NULL || version() >> 8 != IMB_VERSION_NUM >> 8 || features == NULL ||
        library.manager_size == NULL || library.place_manager == NULL || library.init_best == NULL ||
        library.init_sse == NULL)
        return "the installed intel-ipsec-mb is not version " IMB_VERSION_STR
               ", for which gm-agent was built";
    library.features = features();
    if ((library.features & IMB_CPUFLAGS_SSE) != IMB_CPUFLAGS_SSE)
        return "the processor lacks the AES instructions that intel-ipsec-mb needs";
    if ((library.features & IMB_FEATURE_SAFE_DATA) == 0)
        return "the installed intel-ipsec-mb was built without SAFE_DATA, so it does not wipe keys";
    return NULL;
}

static void load_once(void)
{
    char name[32];
    snprintf(name, sizeof(name), "libIPSec_MB.so.%d", IMB_VERSION_NUM >> 16);
    void *handle = dlopen(name, RTLD_NOW | RTLD_LOCAL);
    library.why_not = handle != NULL ? resolve(handle)
                                     : "intel-ipsec-mb " IMB_VERSION_STR
                                       " is not installed or cannot be loaded";
    if (handle != NULL && library.why_not != NULL)
        dlclose(handle);
}

const char *esp_ipsec_mb_load(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_once);
    return library.why_not;
}

static size_t manager_size(void)
{
    return (library.manager_size() + MANAGER_ALIGN - 1) / MANAGER_ALIGN * MANAGER_ALIGN;
}

/* The library's own choice prefers AVX2, whose code ignores the SHA instructions. On AMD Zen it is then
 * slower than OpenSSL, and takes 2.5 times as long as the SSE code. */
static err_t open_manager(struct esp_ipsec_mb *engine)
{
    const enum hash_alg hash = engine->layout.hash;
    engine->manager = aligned_alloc(MANAGER_ALIGN, manager_size());
    if (engine->manager == NULL)
        return E_NO_MEMORY;
    if (library.place_manager(engine->manager, 0, 1) == NULL)
        return E_CRYPTO;
    engine->sha_instructions = (hash == HASH_SHA1 || hash == HASH_SHA256) &&
                               (library.features & IMB_FEATURE_SHANI) != 0 &&
                               (library.features & IMB_CPUFLAGS_AVX512) != IMB_CPUFLAGS_AVX512;
    if (engine->sha_instructions)
        library.init_sse(engine->manager);
    else
        library.init_best(engine->manager, NULL);
    return engine->manager->imb_errno == 0 ? E_OK : E_CRYPTO; /* This includes the library's self-test. */
}

/* Hashes the key's block once, so that no packet needs to (RFC 2104 4). */
static void hash_key(const struct esp_ipsec_mb *engine, struct bytes key, uint8_t pad, uint8_t *out)
{
    const IMB_MGR *manager = engine->manager;
    uint8_t block[HASH_BLOCK_MAX];
    memset(block, pad, sizeof(block));
    for (size_t i = 0; i < key.len; i++)
        block[i] ^= key.data[i];
    if (engine->layout.hash == HASH_SHA1)
        IMB_SHA1_ONE_BLOCK(manager, block, out);
    else if (engine->layout.hash == HASH_SHA256)
        IMB_SHA256_ONE_BLOCK(manager, block, out);
    else if (engine->layout.hash == HASH_SHA384)
        IMB_SHA384_ONE_BLOCK(manager, block, out);
    else
        IMB_SHA512_ONE_BLOCK(manager, block, out);
    secret_wipe(block, sizeof(block));
}

#define BY_KEY_LEN(engine, prefix, suffix)                                                                   \
    ((engine)->layout.key_len == 16   ? (engine)->manager->prefix##128##suffix                               \
     : (engine)->layout.key_len == 24 ? (engine)->manager->prefix##192##suffix                               \
                                      : (engine)->manager->prefix##256##suffix)

static void expand_keys(struct esp_ipsec_mb *engine, struct bytes key, struct bytes integrity)
{
    if (engine->layout.hash == HASH_NONE) {
        BY_KEY_LEN(engine, gcm, _pre)(key.data, &engine->gcm);
        memcpy(engine->salt, key.data + engine->layout.key_len, GCM_SALT_LEN);
        return;
    }
    BY_KEY_LEN(engine, keyexp_, )(key.data, engine->encrypt_keys, engine->decrypt_keys);
    hash_key(engine, integrity, HMAC_PAD_INNER, engine->hmac_inner);
    hash_key(engine, integrity, HMAC_PAD_OUTER, engine->hmac_outer);
}

err_t esp_ipsec_mb_open(const struct esp_layout *layout, struct bytes key, struct bytes integrity,
                        struct esp_ipsec_mb **out)
{
    struct esp_ipsec_mb *engine = aligned_alloc(_Alignof(struct esp_ipsec_mb), sizeof(*engine));
    *out = NULL;
    if (engine == NULL)
        return E_NO_MEMORY;
    *engine = (struct esp_ipsec_mb){.layout = *layout};
    const err_t err = open_manager(engine);
    if (err != E_OK) {
        esp_ipsec_mb_free(engine);
        return err;
    }
    expand_keys(engine, key, integrity);
    *out = engine;
    return E_OK;
}

void esp_ipsec_mb_free(struct esp_ipsec_mb *engine)
{
    if (engine == NULL)
        return;
    if (engine->manager != NULL)
        secret_wipe(engine->manager, manager_size());
    free(engine->manager);
    secret_wipe(engine, sizeof(*engine));
    free(engine);
}

/* The library writes each ICV to a buffer of ours. It is then appended, or compared with the packet's. */
static err_t settle_icv(const struct esp_layout *layout, bool encrypt, const struct esp_job *job,
                        const uint8_t *icv)
{
    const struct bytes received = {job->packet + esp_text_offset(layout) + job->text_len, layout->icv_len};
    if (!encrypt)
        return secret_equal((struct bytes){icv, layout->icv_len}, received) ? E_OK : E_AUTH;
    memcpy(job->out + job->text_len, icv, layout->icv_len);
    return E_OK;
}

/* AES-GCM is parallel within a packet. These calls have no result, and fail only for invalid arguments. */
static void run_gcm_jobs(const struct esp_ipsec_mb *engine, bool encrypt, struct esp_job *jobs, size_t count)
{
    const aes_gcm_enc_dec_t transform =
        encrypt ? BY_KEY_LEN(engine, gcm, _enc) : BY_KEY_LEN(engine, gcm, _dec);
    struct gcm_context_data state;
    uint8_t nonce[CBC_BLOCK] = {0}, icv[CBC_BLOCK];
    memcpy(nonce, engine->salt, GCM_SALT_LEN);
    for (struct esp_job *job = jobs; job < jobs + count; job++) {
        memcpy(nonce + GCM_SALT_LEN, job->packet + ESP_HEADER_LEN, GCM_IV_LEN);
        transform(&engine->gcm, &state, job->out, job->packet + esp_text_offset(&engine->layout),
                  job->text_len, nonce, job->packet, ESP_HEADER_LEN, icv, sizeof(icv));
        job->err = settle_icv(&engine->layout, encrypt, job, icv);
    }
    secret_wipe(&state, sizeof(state));
}

static void describe_cbc(const struct esp_ipsec_mb *engine, bool encrypt, struct esp_job *job, uint8_t *icv,
                         IMB_JOB *out)
{
    static const IMB_HASH_ALG hashes[] = {[HASH_SHA1] = IMB_AUTH_HMAC_SHA_1,
                                          [HASH_SHA256] = IMB_AUTH_HMAC_SHA_256,
                                          [HASH_SHA384] = IMB_AUTH_HMAC_SHA_384,
                                          [HASH_SHA512] = IMB_AUTH_HMAC_SHA_512};
    const size_t text_at = esp_text_offset(&engine->layout);
    out->cipher_mode = IMB_CIPHER_CBC;
    out->cipher_direction = encrypt ? IMB_DIR_ENCRYPT : IMB_DIR_DECRYPT;
    out->chain_order = encrypt ? IMB_ORDER_CIPHER_HASH : IMB_ORDER_HASH_CIPHER;
    out->enc_keys = engine->encrypt_keys;
    out->dec_keys = engine->decrypt_keys;
    out->key_len_in_bytes = engine->layout.key_len;
    out->src = job->packet;
    out->dst = job->out;
    out->iv = job->packet + ESP_HEADER_LEN;
    out->iv_len_in_bytes = CBC_BLOCK;
    out->cipher_start_src_offset_in_bytes = text_at;
    out->msg_len_to_cipher_in_bytes = job->text_len;
    out->hash_alg = hashes[engine->layout.hash];
    out->u.HMAC._hashed_auth_key_xor_ipad = engine->hmac_inner;
    out->u.HMAC._hashed_auth_key_xor_opad = engine->hmac_outer;
    out->hash_start_src_offset_in_bytes = 0;
    out->msg_len_to_hash_in_bytes = text_at + job->text_len;
    out->auth_tag_output = icv;
    out->auth_tag_output_len_in_bytes = engine->layout.icv_len;
    out->user_data = job;
}

static void finish_cbc(const struct esp_ipsec_mb *engine, bool encrypt, const IMB_JOB *done)
{
    struct esp_job *job = done->user_data;
    job->err = done->status == IMB_STATUS_COMPLETED
                   ? settle_icv(&engine->layout, encrypt, job, done->auth_tag_output)
                   : E_CRYPTO;
}

static void run_cbc_jobs(const struct esp_ipsec_mb *engine, bool encrypt, struct esp_job *jobs, size_t count)
{
    IMB_MGR *manager = engine->manager;
    uint8_t icvs[ESP_BATCH_MAX][ESP_ICV_MAX];
    const IMB_JOB *done;
    for (size_t i = 0; i < count; i++) {
        describe_cbc(engine, encrypt, &jobs[i], icvs[i], IMB_GET_NEXT_JOB(manager));
        for (done = IMB_SUBMIT_JOB(manager); done != NULL; done = IMB_GET_COMPLETED_JOB(manager))
            finish_cbc(engine, encrypt, done);
    }
    while ((done = IMB_FLUSH_JOB(manager)) != NULL)
        finish_cbc(engine, encrypt, done);
}

bool esp_ipsec_mb_run(struct esp_ipsec_mb *engine, bool encrypt, struct esp_job *jobs, size_t count)
{
    if (engine->layout.hash == HASH_NONE) {
        run_gcm_jobs(engine, encrypt, jobs, count);
        return true;
    }
    if (!engine->sha_instructions && count < (encrypt ? SIMD_ENCRYPT_MIN : SIMD_DECRYPT_MIN))
        return false;
    for (size_t i = 0; i < count; i++)
        if (esp_text_offset(&engine->layout) + jobs[i].text_len > JOB_LEN_MAX)
            return false;
    run_cbc_jobs(engine, encrypt, jobs, count);
    return true;
}

#else

const char *esp_ipsec_mb_load(void)
{
    return "gm-agent was built without intel-ipsec-mb, which exists only for x86-64";
}

err_t esp_ipsec_mb_open(const struct esp_layout *layout, struct bytes key, struct bytes integrity,
                        struct esp_ipsec_mb **out)
{
    (void)layout, (void)key, (void)integrity;
    *out = NULL;
    return E_UNSUPPORTED;
}

void esp_ipsec_mb_free(struct esp_ipsec_mb *engine)
{
    (void)engine;
}

bool esp_ipsec_mb_run(struct esp_ipsec_mb *engine, bool encrypt, struct esp_job *jobs, size_t count)
{
    (void)engine, (void)encrypt, (void)jobs, (void)count;
    return false;
}

#endif
