#include "cluster/keys/key_material.h"

#include <string.h>

#include "cluster/keys/anti_replay.h"
#include "cluster/keys/tek_follow.h"
#include "cluster/keys/timing.h"
#include "cluster/state/ks_signing.h"

enum {
    SPI_TRIES = 16,
    SPI_SUFFIX_MASK = 0xf,
};

static err_t random_secret(const struct rng *rng, size_t len, struct secret *out)
{
    if (len > SECRET_LEN_MAX)
        return E_BAD_KEY;
    out->len = (uint16_t)len;
    return rng_fill(rng, out->data, len);
}

/* ---- SPIs ---- */

uint32_t key_material_spi_suffix(const uint8_t cluster_id[CLUSTER_ID_LEN])
{
    return cluster_id[0] & SPI_SUFFIX_MASK;
}

static bool has_spi(const struct group_record *r, uint32_t spi)
{
    for (size_t i = 0; i < r->runway_count; i++)
        if (r->runway[i].spi == spi)
            return true;
    return timeline_record(r, spi) != NULL;
}

const struct ks_group *key_material_spi_owner(const struct ks_state *state, uint32_t spi)
{
    for (size_t i = 0; i < state->group_count; i++)
        if (has_spi(&state->groups[i]->record, spi) && tek_follow_find(state->groups[i], spi) == NULL)
            return state->groups[i];
    return NULL;
}

bool key_material_spi_is_used(const struct ks_state *state, uint32_t spi)
{
    for (size_t i = 0; i < state->group_count; i++)
        if (has_spi(&state->groups[i]->record, spi) || tek_follow_find(state->groups[i], spi) != NULL)
            return true;
    for (size_t i = 0; i < state->policy.removed_count; i++)
        if (has_spi(&state->policy.removed[i]->record, spi))
            return true;
    return false;
}

static err_t random_tek_spi(const struct ks_state *state, const struct rng *rng, uint32_t *out)
{
    for (int i = 0; i < SPI_TRIES; i++) {
        uint8_t raw[TEK_SPI_LEN];
        err_t err = rng_fill(rng, raw, sizeof(raw));
        if (err != E_OK)
            return err;
        struct reader r = reader_over(BYTES_OF(raw));
        *out =
            (read_u32(&r) & ~(uint32_t)SPI_SUFFIX_MASK) | key_material_spi_suffix(state->cluster.cluster_id);
        if (*out >= TEK_SPI_MIN && !key_material_spi_is_used(state, *out))
            return E_OK;
    }
    return E_CRYPTO;
}

/* What GDOI signs starts with "rekey" and what G-IKEv2 signs starts with the SPI, so the two must differ. */
static err_t random_kek_spi(const struct rng *rng, uint8_t out[KEK_SPI_LEN])
{
    for (int i = 0; i < SPI_TRIES; i++) {
        err_t err = rng_fill(rng, out, KEK_SPI_LEN);
        if (err != E_OK)
            return err;
        if (kek_spi_usable(out) && memcmp(out, "rekey", 5) != 0)
            return E_OK;
    }
    return E_CRYPTO;
}

/* ---- TEKs ---- */

err_t key_material_wrap_tek(const struct ks_state *state, uint32_t group_id, const struct wrap_key *wrap,
                            const struct rng *rng, const struct tek *tek, struct tek_record *record)
{
    uint8_t context[WRAP_CONTEXT_MAX];
    err_t err =
        keywrap_seal(wrap, rng, ks_state_numbered_context(state, group_id, WRAP_TEK_KEY, tek->spi, context),
                     secret_view(&tek->key), &record->key);
    if (err != E_OK || tek->integrity.len == 0)
        return err;
    return keywrap_seal(wrap, rng,
                        ks_state_numbered_context(state, group_id, WRAP_TEK_INTEGRITY, tek->spi, context),
                        secret_view(&tek->integrity), &record->integrity);
}

err_t key_material_open_tek(const struct ks_state *state, const struct ks_group *group,
                            const struct tek_record *record, const struct wrap_key *wrap, uint64_t now_ms,
                            struct tek *out)
{
    *out = (struct tek){.spi = record->spi,
                        .suite = record->suite,
                        .lifetime_s = timing_remaining_s(tek_end_ms(record), now_ms),
                        .replay = anti_replay_of(&group->record, record)};
    if (wrap == NULL)
        return E_OK;
    uint8_t context[WRAP_CONTEXT_MAX];
    uint32_t id = group->record.id;
    err_t err = keywrap_open(wrap, ks_state_numbered_context(state, id, WRAP_TEK_KEY, record->spi, context),
                             &record->key, &out->key);
    if (err != E_OK || record->integrity.len == 0)
        return err;
    return keywrap_open(wrap, ks_state_numbered_context(state, id, WRAP_TEK_INTEGRITY, record->spi, context),
                        &record->integrity, &out->integrity);
}

err_t key_material_new_tek(const struct ks_state *state, const struct ks_group *group, bool bridge,
                           const struct wrap_key *wrap, const struct rng *rng, struct tek_record *record,
                           struct tek *clear)
{
    static const struct esp_suite bridge_suite = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    const struct esp_suite *suite = bridge ? &bridge_suite : &group->record.config.suite;
    *record = (struct tek_record){.suite = *suite,
                                  .sid_bits = bridge ? 0 : group->record.config.sid_bits,
                                  .sid_epoch = group->record.sid_epoch,
                                  .lifetime_s = group->record.config.tek_lifetime_s};
    record->replay = anti_replay_plan(state, group, record->lifetime_s);
    *clear = (struct tek){.suite = *suite, .lifetime_s = record->lifetime_s};
    if (esp_key_len(suite) == 0)
        return E_UNSUPPORTED;
    err_t err = random_tek_spi(state, rng, &record->spi);
    if (err == E_OK)
        err = random_secret(rng, esp_key_len(suite), &clear->key);
    if (err == E_OK)
        err = random_secret(rng, esp_integrity_len(suite), &clear->integrity);
    if (err != E_OK)
        return err;
    clear->spi = record->spi;
    return key_material_wrap_tek(state, group->record.id, wrap, rng, clear, record);
}

/* ---- KEKs ---- */

/* Everything but the key. The public key is included even if members have it (RFC 6407 5.6.2). */
static void describe_kek(const struct kek_record *record, const struct signing_record *signing,
                         uint32_t lifetime_s, struct kek *out)
{
    *out = (struct kek){
        .cipher = record->cipher,
        .lifetime_s = lifetime_s,
        .sig_hash = record->sig_hash,
        .sig_alg = signing->alg,
        .sig_key_bits = signing->bits,
        .ack = record->ack,
        .public_len = signing->public_len,
    };
    memcpy(out->spi, record->spi, KEK_SPI_LEN);
    memcpy(out->public_key, signing->public_key, signing->public_len);
}

err_t key_material_new_kek(const struct ks_state *state, const struct ks_group *group,
                           const struct wrap_key *wrap, const struct rng *rng, uint64_t now_ms,
                           struct kek_record *record, struct kek *clear)
{
    const struct group_config *config = &group->record.config;
    *record = (struct kek_record){
        .cipher = config->kek_cipher,
        .sig_hash = config->sig_hash,
        .ack = config->ack,
        .group = config->rekey_group,
        .signing_version = state->signing.version,
        .created_ms = now_ms,
        .lifetime_s = config->kek_lifetime_s,
    };
    err_t err = random_kek_spi(rng, record->spi);
    if (err != E_OK)
        return err;
    describe_kek(record, &state->signing, record->lifetime_s, clear);
    err =
        random_secret(rng, cipher_block_len(record->cipher) + cipher_key_len(record->cipher), &clear->iv_key);
    if (err != E_OK)
        return err;
    uint8_t context[WRAP_CONTEXT_MAX];
    struct bytes name =
        ks_state_wrap_context(state, group->record.id, WRAP_KEK, BYTES_OF(record->spi), context);
    return keywrap_seal(wrap, rng, name, secret_view(&clear->iv_key), &record->iv_key);
}

err_t key_material_open_kek(const struct ks_state *state, const struct ks_group *group,
                            const struct kek_record *record, const struct wrap_key *wrap, uint64_t now_ms,
                            struct kek *out)
{
    /* Rekeys under a KEK are signed with the signing key that was current when the KEK was generated. */
    const struct signing_record *signing = ks_signing_of(state, record->signing_version);
    if (signing == NULL)
        signing = &state->signing; /* The KEK has ended, or an older build did not keep its signing key. */
    describe_kek(record, signing, timing_remaining_s(kek_end_ms(record), now_ms), out);
    out->gsa.next_message_id = group->record.generation - record->generation;
    if (wrap == NULL)
        return E_OK;
    uint8_t context[WRAP_CONTEXT_MAX];
    struct bytes name =
        ks_state_wrap_context(state, group->record.id, WRAP_KEK, BYTES_OF(record->spi), context);
    return keywrap_open(wrap, name, &record->iv_key, &out->iv_key);
}
