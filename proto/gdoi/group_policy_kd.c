/* Group policy <-> KD payload (RFC 6407 5.6). */
#include <string.h>

#include "proto/gdoi/group_policy.h"

/* --- encode --- */

static err_t kek_fill(struct kd_kek *out, const struct kek *kek, const uint8_t spi[KEK_SPI_LEN])
{
    if (kek_key(kek).len == 0 || kek->public_len > SIGN_PUBLIC_MAX)
        return E_BAD_KEY;
    memcpy(out->spi, spi, KEK_SPI_LEN);
    out->iv_and_key = secret_view(&kek->iv_key);
    out->sig_key = (struct bytes){kek->public_key, kek->public_len};
    return E_OK;
}

static bool tek_keys_fit(const struct esp_suite *suite, size_t key_len, size_t integrity_len)
{
    return key_len != 0 && key_len == tek_key_len(suite) && integrity_len == tek_integrity_len(suite);
}

err_t group_policy_encode_kd(const struct group_policy *policy, const uint8_t kek_spi[KEK_SPI_LEN],
                             struct writer *w)
{
    struct gdoi_kd kd = {
        .has_kek = policy->has_kek, .has_sid = policy->sid_count != 0, .sid_bits = policy->sid_bits};
    if (policy->tek_count > POLICY_TEK_MAX || policy->sid_count > POLICY_SID_MAX)
        return E_LIMIT;
    err_t err = kd.has_kek ? kek_fill(&kd.kek, &policy->kek, kek_spi) : E_OK;
    if (err != E_OK)
        return err;
    for (size_t i = 0; i < policy->tek_count; i++) {
        const struct tek *tek = &policy->teks[i];
        if (!tek_keys_fit(&tek->suite, tek->key.len, tek->integrity.len))
            return E_BAD_KEY;
        kd.teks[kd.tek_count++] =
            (struct kd_tek){TEK_SPI_LEN, tek->spi, secret_view(&tek->key), secret_view(&tek->integrity)};
    }
    for (size_t i = 0; i < policy->sid_count; i++)
        kd.sids[kd.sid_count++] = policy->sids[i];
    gdoi_kd_encode(w, &kd);
    return writer_end(w);
}

/* --- decode --- */

static const struct kd_tek *find_packet(const struct gdoi_kd *kd, uint32_t spi)
{
    for (size_t i = 0; i < kd->tek_count; i++)
        if (kd->teks[i].spi == spi)
            return &kd->teks[i];
    return NULL;
}

/* Takes an AES key length that the SA left open from the key. Both are under the same HASH or signature. */
static struct esp_suite suite_of(const struct tek *tek, const struct kd_tek *packet)
{
    struct esp_suite suite = tek->suite;
    if (tek_key_len(&suite) == 0) /* AES-GCM's salt is less than one step. */
        suite.key_bits = packet->key.len >= 32 ? 256 : packet->key.len >= 24 ? 192 : 128;
    return suite;
}

static enum cipher_alg cipher_of(const struct kek *kek, const struct kd_kek *packet)
{
    size_t iv_len = cipher_block_len(CIPHER_AES_CBC_128), len = packet->iv_and_key.len;
    if (kek->cipher != CIPHER_NONE || len < iv_len || len > iv_len + 32)
        return kek->cipher;
    return kek_cipher(KEK_ALG_AES, (uint16_t)(8 * (len - iv_len)));
}

static err_t check_tek(const struct tek *tek, const struct kd_tek *packet, struct gdoi_notes *notes)
{
    if (packet == NULL)
        return gdoi_notes_skip(notes, E_MISSING, "a TEK has no key packet");
    const struct esp_suite suite = suite_of(tek, packet);
    if (tek_keys_fit(&suite, packet->key.len, packet->integrity.len))
        return E_OK;
    if (tek->suite.transform == 0 && notes->place.unsupported != NULL)
        return E_OK; /* Its algorithms have been reported, and its key lengths are unknown. */
    if (packet->key.len != tek_key_len(&suite))
        wire_place_set(&notes->place, PAYLOAD_KD, "TEK_ALGORITHM_KEY", packet->key.data);
    else
        wire_place_set(&notes->place, PAYLOAD_KD, "TEK_INTEGRITY_KEY", packet->integrity.data);
    return gdoi_notes_skip(notes, E_BAD_KEY, "the key is missing, or its length does not match the algorithm");
}

/* The codec has rejected duplicate SPIs, so a packet that no TEK has claimed belongs to none. */
static err_t check_teks(const struct group_policy *policy, const struct gdoi_kd *kd, const struct wire_place *packets,
                        struct gdoi_notes *notes)
{
    size_t claimed = 0;
    for (size_t i = 0; i < policy->tek_count; i++) {
        const struct kd_tek *packet = find_packet(kd, policy->teks[i].spi);
        notes->place = *packets;
        err_t err = check_tek(&policy->teks[i], packet, notes);
        if (err != E_OK)
            return err;
        claimed += packet != NULL;
    }
    notes->place = *packets;
    return claimed == kd->tek_count ? E_OK : gdoi_notes_skip(notes, E_UNKNOWN_SPI, "a TEK packet matches no usable SAT");
}

/* Under its own SPI (RFC 6407 5.6), or under that of the KEK which it replaces, as the reference
 * implementation has it: one KEK packet and one SAK leave no doubt. */
static err_t check_kek(const struct group_policy *policy, const struct gdoi_kd *kd,
                       const uint8_t old_spi[KEK_SPI_LEN], struct gdoi_notes *notes)
{
    if (!policy->has_kek)
        return kd->has_kek ? E_UNEXPECTED : E_OK;
    if (!kd->has_kek)
        return E_MISSING;
    bool own = memcmp(kd->kek.spi, policy->kek.spi, KEK_SPI_LEN) == 0;
    bool old = old_spi != NULL && memcmp(kd->kek.spi, old_spi, KEK_SPI_LEN) == 0;
    if (!own && !old)
        return E_UNKNOWN_SPI;
    if (old_spi != NULL && own != old)
        GDOI_OBSERVE(&notes->observed, kek_under_old_spi, old);
    enum cipher_alg cipher = cipher_of(&policy->kek, &kd->kek);
    if (cipher == CIPHER_NONE || kd->kek.iv_and_key.len != cipher_block_len(cipher) + cipher_key_len(cipher)) {
        wire_place_set(&notes->place, PAYLOAD_KD, "KEK_ALGORITHM_KEY", kd->kek.iv_and_key.data);
        return E_BAD_KEY;
    }
    if (kd->kek.sig_key.len > SIGN_PUBLIC_MAX || (kd->kek.sig_key.len == 0 && old_spi == NULL)) {
        wire_place_set(&notes->place, PAYLOAD_KD, "SIG_ALGORITHM_KEY", kd->kek.sig_key.data);
        return kd->kek.sig_key.len != 0 ? E_BAD_KEY : E_MISSING;
    }
    if (kd->kek.sig_key.len != 0 && policy->kek.sig_key_bits != 0)
        GDOI_OBSERVE(&notes->observed, der_sig_key_length, policy->kek.sig_key_bits == 8 * kd->kek.sig_key.len);
    return E_OK;
}

static err_t fill(struct group_policy *policy, const struct gdoi_kd *kd)
{
    err_t err = E_OK;
    if (kd->has_kek) {
        policy->kek.cipher = cipher_of(&policy->kek, &kd->kek);
        err = secret_set(&policy->kek.iv_key, kd->kek.iv_and_key);
        policy->kek.public_len = (uint16_t)kd->kek.sig_key.len;
        if (kd->kek.sig_key.len != 0)
            memcpy(policy->kek.public_key, kd->kek.sig_key.data, kd->kek.sig_key.len);
    }
    for (size_t i = 0; i < policy->tek_count && err == E_OK; i++) {
        const struct kd_tek *packet = find_packet(kd, policy->teks[i].spi);
        const struct esp_suite suite = packet != NULL ? suite_of(&policy->teks[i], packet) : policy->teks[i].suite;
        if (packet == NULL || !tek_keys_fit(&suite, packet->key.len, packet->integrity.len))
            continue; /* Only an inspected policy has TEKs without keys. */
        policy->teks[i].suite = suite;
        err = secret_set(&policy->teks[i].key, packet->key);
        if (err == E_OK)
            err = secret_set(&policy->teks[i].integrity, packet->integrity);
    }
    policy->sid_bits = kd->has_sid ? kd->sid_bits : 0;
    policy->sid_count = kd->sid_count;
    memcpy(policy->sids, kd->sids, sizeof(policy->sids));
    return err;
}

err_t group_policy_add_kd(struct group_policy *policy, struct bytes kd_body,
                          const uint8_t old_kek_spi[KEK_SPI_LEN], struct gdoi_notes *notes)
{
    struct gdoi_kd kd;
    err_t err = gdoi_kd_inspect(&kd, kd_body, notes->place.unsupported);
    notes->place = kd.place;
    notes->place.is_attribute = false; /* In an unknown layout, an attribute's class could be part of a key. */
    if (err != E_OK)
        return err;
    wire_place_set(&notes->place, PAYLOAD_KD, "Key Packets", kd_body.data + 4);
    const struct wire_place packets = notes->place;
    err = check_kek(policy, &kd, old_kek_spi, notes);
    /* An inspected KEK with an unknown cipher has been reported, and is not mistaken for AES. */
    bool is_opaque = packets.unsupported != NULL && policy->has_kek && policy->kek.cipher == CIPHER_NONE &&
                     notes->observed.unknown_kek_cipher;
    kd.has_kek = kd.has_kek && err == E_OK && !is_opaque;
    err = is_opaque ? E_OK : gdoi_notes_skip(notes, err, "the KEK packet is missing or does not match the SAK");
    if (err == E_OK)
        err = check_teks(policy, &kd, &packets, notes);
    if (err == E_OK)
        err = fill(policy, &kd); /* all lengths were checked against their suites: cannot fail half-way */
    return err;
}
