#include "proto/group/policy.h"

#include <string.h>

enum { KEY_LEN_3DES = 24, INTEGRITY_LEN_SHA1 = 20, WORD_BITS = 64 };

void group_policy_close(struct group_policy *policy)
{
    secret_wipe(policy, sizeof(*policy));
}

bool tek_covers(const struct tek *tek, size_t selector)
{
    uint64_t any = 0;
    for (size_t i = 0; i < POLICY_SELECTOR_WORDS; i++)
        any |= tek->covers[i];
    if (any == 0)
        return true;
    return selector < POLICY_SELECTOR_MAX &&
           (tek->covers[selector / WORD_BITS] >> selector % WORD_BITS & 1) != 0;
}

static bool tek_agrees(const struct tek *a, const struct tek *b)
{
    return a->suite.transform == b->suite.transform && a->suite.key_bits == b->suite.key_bits &&
           a->suite.auth == b->suite.auth && a->lifetime_s == b->lifetime_s;
}

static err_t find_or_add_tek(struct group_policy *policy, const struct tek *tek, struct tek **out)
{
    for (size_t i = 0; i < policy->tek_count; i++) {
        *out = &policy->teks[i];
        if ((*out)->spi == tek->spi)
            return tek_agrees(*out, tek) ? E_OK : E_RANGE;
    }
    if (policy->tek_count == POLICY_TEK_MAX)
        return E_LIMIT;
    *out = &policy->teks[policy->tek_count++];
    **out = *tek; /* no keys in it yet */
    return E_OK;
}

static err_t find_or_add_selector(struct group_policy *policy, const struct selector *selector, size_t *out)
{
    for (*out = 0; *out < policy->selector_count; (*out)++)
        if (selector_equal(&policy->selectors[*out], selector))
            return E_OK;
    if (policy->selector_count == POLICY_SELECTOR_MAX)
        return E_LIMIT;
    policy->selectors[policy->selector_count++] = *selector;
    return E_OK;
}

err_t group_policy_add(struct group_policy *policy, const struct tek *tek, const struct selector *selector)
{
    struct tek *known;
    size_t at;
    err_t err = find_or_add_tek(policy, tek, &known);
    if (err == E_OK)
        err = find_or_add_selector(policy, selector, &at);
    if (err != E_OK)
        return err;
    uint64_t bit = UINT64_C(1) << at % WORD_BITS;
    if ((known->covers[at / WORD_BITS] & bit) != 0)
        return E_DUPLICATE;
    known->covers[at / WORD_BITS] |= bit;
    return E_OK;
}

/* A TEK that serves every selector says so by no bits: the common case has one form. */
void group_policy_settle(struct group_policy *policy)
{
    for (size_t t = 0; t < policy->tek_count; t++) {
        struct tek *tek = &policy->teks[t];
        size_t covered = 0;
        for (size_t s = 0; s < policy->selector_count; s++)
            covered += tek_covers(tek, s);
        if (covered == policy->selector_count)
            memset(tek->covers, 0, sizeof(tek->covers));
    }
}

void group_policy_read_replay(struct group_policy *policy, uint32_t spi, struct reader *r)
{
    struct tek *tek = policy->teks;
    while (tek < policy->teks + policy->tek_count && tek->spi != spi)
        tek++;
    if (tek == policy->teks + policy->tek_count) {
        reader_fail(r, E_UNKNOWN_SPI);
        return;
    }
    tek_replay_read(r, &tek->replay);
    if (tek->replay.format == REPLAY_IN_SEQUENCE && tek->suite.transform != ESP_AES_CBC)
        reader_fail(r, E_UNSUPPORTED);
}

size_t tek_key_len(const struct esp_suite *suite)
{
    if (suite->transform == ESP_3DES)
        return suite->key_bits == 0 ? KEY_LEN_3DES : 0;
    return esp_key_len(suite);
}

size_t tek_integrity_len(const struct esp_suite *suite)
{
    if (suite->transform == ESP_3DES) /* The HMAC key does not depend on the cipher. */
        return esp_integrity_len(&(struct esp_suite){ESP_AES_CBC, 128, suite->auth});
    return suite->auth == AUTH_HMAC_SHA1 ? INTEGRITY_LEN_SHA1 : esp_integrity_len(suite);
}

bool tek_is_counter_mode(const struct tek *tek)
{
    uint8_t transform = tek->suite.transform;
    return transform == ESP_AES_GCM_8 || transform == ESP_AES_GCM_12 || transform == ESP_AES_GCM_16;
}

bool group_policy_has_counter_mode(const struct group_policy *policy)
{
    for (size_t i = 0; i < policy->tek_count; i++)
        if (tek_is_counter_mode(&policy->teks[i]))
            return true;
    return false;
}

struct bytes kek_key(const struct kek *kek)
{
    size_t iv_len = cipher_block_len(kek->cipher);
    size_t key_len = cipher_key_len(kek->cipher);
    if (key_len == 0 || kek->iv_key.len != iv_len + key_len)
        return (struct bytes){0};
    return bytes_slice(secret_view(&kek->iv_key), iv_len, key_len);
}

uint64_t policy_terms_digest(const struct selector *entries, size_t count, enum group_mode mode)
{
    uint8_t data[1 + POLICY_SELECTOR_MAX * sizeof(*entries)], digest[HASH_LEN_MAX];
    struct writer w = writer_over(data, sizeof(data));
    write_u8(&w, (uint8_t)mode);
    for (const struct selector *s = entries; s < entries + count; s++) {
        const uint8_t head[] = {s->deny, s->protocol, (uint8_t)addr_len(&s->src.addr), s->src.bits,
                                s->dst.bits};
        write_bytes(&w, BYTES_OF(head));
        write_bytes(&w, addr_bytes(&s->src.addr));
        write_bytes(&w, addr_bytes(&s->dst.addr));
        write_u16(&w, s->src_port);
        write_u16(&w, s->dst_port);
    }
    struct bytes all = writer_bytes(&w);
    if (hash_parts(HASH_SHA256, &all, 1, digest) != E_OK)
        return 0;
    struct reader r = reader_over(BYTES_OF(digest));
    return read_u64(&r);
}
