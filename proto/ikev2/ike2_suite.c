#include "proto/ikev2/ike2_suite.h"

#include <stdio.h>
#include <string.h>

static const uint16_t integrity_ids[] = {[HASH_SHA1] = IKE2_INTEG_SHA1,
                                         [HASH_SHA256] = IKE2_INTEG_SHA256,
                                         [HASH_SHA384] = IKE2_INTEG_SHA384,
                                         [HASH_SHA512] = IKE2_INTEG_SHA512};
static const uint16_t prf_ids[] = {
    [HASH_SHA256] = IKE2_PRF_SHA256, [HASH_SHA384] = IKE2_PRF_SHA384, [HASH_SHA512] = IKE2_PRF_SHA512};

uint16_t ike2_integrity_id(enum hash_alg hash)
{
    return integrity_ids[hash];
}

enum hash_alg ike2_integrity_hash(uint16_t id)
{
    for (enum hash_alg hash = HASH_SHA1; hash <= HASH_SHA512; hash++)
        if (integrity_ids[hash] == id)
            return hash;
    return HASH_NONE;
}

uint16_t ike2_wrap_id(size_t key_len)
{
    return cipher_aes_cbc(key_len) != CIPHER_NONE ? (uint16_t)(key_len / 8 - 1) : 0;
}

uint8_t ike2_wrap_len(uint16_t id)
{
    return id >= IKE2_KW_5649_128 && id <= IKE2_KW_5649_256 ? (uint8_t)(8 * (id + 1)) : 0;
}

static uint16_t encryption_id(struct ike2_cipher cipher)
{
    return cipher.integrity == HASH_NONE ? ESP_AES_GCM_16 : ESP_AES_CBC;
}

static bool has(const struct ike2_transforms *list, uint8_t type, uint16_t id, uint16_t key_bits)
{
    for (const struct ike2_transform *t = list->items; t < list->items + list->count; t++)
        if (t->type == type && t->id == id && t->key_bits == key_bits && !t->unknown_attribute)
            return true;
    return false;
}

static void add(struct ike2_transforms *list, uint8_t type, uint16_t id, uint16_t key_bits)
{
    if (id != 0 && !has(list, type, id, key_bits))
        ike2_transforms_add(list, type, id, key_bits);
}

void ike2_cipher_add(struct ike2_transforms *list, struct ike2_cipher cipher)
{
    add(list, IKE2_ENCR, encryption_id(cipher), (uint16_t)(8 * cipher.key_len));
    add(list, IKE2_INTEG, ike2_integrity_id(cipher.integrity), 0);
}

static void suite_add(struct ike2_transforms *list, const struct ike2_suite *suite)
{
    ike2_cipher_add(list, suite->cipher);
    add(list, IKE2_PRF, prf_ids[suite->prf], 0);
    add(list, IKE2_KE, suite->group, 0);
    add(list, IKE2_KWA, ike2_wrap_id(suite->wrap_len), 0);
}

static struct ike2_suite suite_of(const struct ike_suite *suite, bool gcm)
{
    return (struct ike2_suite){
        .cipher = {(uint8_t)cipher_key_len(suite->cipher), (uint8_t)(gcm ? HASH_NONE : suite->hash)},
        .prf = (uint8_t)suite->hash,
        .group = suite->group};
}

uint16_t ike2_first_group(const struct ike_policy *policy)
{
    for (size_t i = 0; i < policy->count; i++)
        if (!ike_suite_is_weak(&policy->suites[i]))
            return policy->suites[i].group;
    return 0;
}

bool ike2_allows_group(const struct ike_policy *policy, uint16_t group)
{
    for (size_t i = 0; i < policy->count; i++)
        if (policy->suites[i].group == group && !ike_suite_is_weak(&policy->suites[i]))
            return true;
    return false;
}

/* Writes the suites as one proposal, which allows every combination of their algorithms. */
static void write_combined(struct writer *w, const struct ike_suite *suites, size_t count, uint8_t number,
                           bool key_wrap, bool last)
{
    struct ike2_proposal proposal = {.number = number, .protocol = IKE2_PROTO_IKE};
    for (size_t i = 0; i < count; i++) {
        struct ike2_suite suite = suite_of(&suites[i], number % 2 == 1);
        suite_add(&proposal.transforms, &suite);
    }
    if (key_wrap) {
        add(&proposal.transforms, IKE2_KWA, IKE2_KW_5649_256, 0);
        add(&proposal.transforms, IKE2_KWA, IKE2_KW_5649_128, 0);
    }
    ike2_proposal_write(w, &proposal, last);
}

void ike2_offer_write(struct writer *w, const struct ike_policy *policy, bool key_wrap)
{
    enum { OFFERED_PROPOSAL_MAX = 16 }; /* keeps the request within one IP packet */
    struct ike_suite strong[IKE_SUITE_MAX];
    size_t count = 0;
    for (size_t i = 0; i < policy->count; i++)
        if (!ike_suite_is_weak(&policy->suites[i]))
            strong[count++] = policy->suites[i];
    /* The default list contains every combination. Odd proposals have AES-GCM and even ones AES-CBC. */
    size_t each = policy->is_default ? count : 1, proposals = policy->is_default ? 2 : 2 * count;
    if (proposals > OFFERED_PROPOSAL_MAX)
        proposals = OFFERED_PROPOSAL_MAX;
    for (size_t i = 0; i < proposals; i++)
        write_combined(w, &strong[i / 2], each, (uint8_t)(i + 1), key_wrap, i + 1 == proposals);
}

void ike2_choice_write(struct writer *w, const struct ike2_choice *choice)
{
    struct ike2_proposal proposal = {
        .number = choice->number, .protocol = IKE2_PROTO_IKE, .spi = choice->spi};
    suite_add(&proposal.transforms, &choice->suite);
    ike2_proposal_write(w, &proposal, true);
}

/* A proposal with an unknown type of transform is unacceptable as a whole (RFC 7296 3.3.6). */
static bool is_understood(const struct ike2_proposal *proposal, bool key_wrap, uint8_t *wrap_len)
{
    const struct ike2_transforms *list = &proposal->transforms;
    *wrap_len = 0;
    for (const struct ike2_transform *t = list->items; t < list->items + list->count; t++) {
        if (t->type == IKE2_KWA && key_wrap && !t->unknown_attribute && ike2_wrap_len(t->id) > *wrap_len)
            *wrap_len = ike2_wrap_len(t->id);
        if ((t->type < IKE2_ENCR || t->type > IKE2_KE) && !(t->type == IKE2_KWA && key_wrap))
            return false;
    }
    return proposal->protocol == IKE2_PROTO_IKE && key_wrap == (*wrap_len != 0);
}

static bool offers(const struct ike2_transforms *list, const struct ike2_suite *suite)
{
    return has(list, IKE2_KE, suite->group, 0) && has(list, IKE2_PRF, prf_ids[suite->prf], 0) &&
           has(list, IKE2_ENCR, encryption_id(suite->cipher), (uint16_t)(8 * suite->cipher.key_len)) &&
           (suite->cipher.integrity == HASH_NONE ||
            has(list, IKE2_INTEG, ike2_integrity_id(suite->cipher.integrity), 0));
}

/* Replaces *out if the proposal offers a suite whose rank is below *best. */
static void consider(const struct ike_policy *policy, const struct ike2_proposal *proposal, uint16_t group,
                     uint8_t wrap_len, size_t *best, struct ike2_choice *out)
{
    for (size_t i = 0; i < 2 * policy->count && i < *best; i++) {
        struct ike2_suite suite = suite_of(&policy->suites[i / 2], i % 2 == 0);
        size_t rank = i + (suite.group == group ? 0 : 2 * policy->count);
        if (rank >= *best || ike_suite_is_weak(&policy->suites[i / 2]) ||
            !offers(&proposal->transforms, &suite))
            continue;
        *best = rank;
        suite.wrap_len = wrap_len;
        *out = (struct ike2_choice){suite, proposal->number, proposal->spi};
    }
}

err_t ike2_choose(const struct ike_policy *policy, struct bytes sa, uint16_t group, bool key_wrap,
                  struct ike2_choice *out)
{
    struct reader r = reader_over(sa);
    struct ike2_proposal proposal;
    size_t best = SIZE_MAX;
    for (size_t count = 0; count < IKE2_PROPOSAL_MAX && reader_left(&r) > 0; count++) {
        uint8_t wrap_len;
        ike2_proposal_read(&r, &proposal);
        if (r.err != E_OK)
            return r.err;
        if (is_understood(&proposal, key_wrap, &wrap_len))
            consider(policy, &proposal, group, wrap_len, &best, out);
    }
    return best != SIZE_MAX ? E_OK : E_NO_PROPOSAL;
}

const char *ike2_suite_format(const struct ike2_suite *suite, char out[IKE_SUITE_TEXT_MAX])
{
    char text[IKE_SUITE_TEXT_MAX];
    bool gcm = suite->cipher.integrity == HASH_NONE;
    ike_suite_format(&(struct ike_suite){cipher_aes_cbc(suite->cipher.key_len), suite->prf, suite->group, 0},
                     text);
    int len = (int)strcspn(text, "-");
    snprintf(out, IKE_SUITE_TEXT_MAX, "%.*s%s%.40s", len, text, gcm ? "gcm16-prf" : "-", text + len + 1);
    return out;
}
