#include "cluster/policy/policy_make.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_signing.h"
#include "proto/crypto/prf.h"

enum { MAC_OF_SECRET = 1, MAC_OF_DOCUMENT };

/* The data key also encrypts secrets. The label and the purpose keep its uses apart. */
static err_t compute_mac(const struct policy_maker *maker, uint8_t purpose, struct bytes head,
                         struct bytes body, uint8_t out[POLICY_MAC_LEN])
{
    struct bytes cluster_id = BYTES_OF(maker->state->cluster.cluster_id);
    const struct bytes parts[] = {bytes_of_text("quorate policy"), {&purpose, 1}, cluster_id, head, body};
    return prf_parts(HASH_SHA256, secret_view(&maker->wrap->key), parts, ARRAY_LEN(parts), out);
}

/* ---- Pre-shared keys ---- */

static err_t mac_secret(const struct policy_maker *maker, const struct prefix *peer, struct bytes secret,
                        uint8_t out[POLICY_MAC_LEN])
{
    struct row_key key = psk_row_key(peer);
    return compute_mac(maker, MAC_OF_SECRET, row_key_bytes(&key), secret, out);
}

err_t policy_make_psk_mac(const struct policy_maker *maker, const struct policy_psk *psk,
                          const struct prefix *peer, uint8_t out[POLICY_MAC_LEN])
{
    const struct psk_record record = {.peer = psk->peer, .psk = psk->psk};
    struct secret secret = {0};
    err_t err = ks_psk_open(maker->state, maker->wrap, &record, &secret);
    if (err == E_OK)
        err = mac_secret(maker, peer, secret_view(&secret), out);
    secret_close(&secret);
    return err;
}

/* The authentication tag at the end of the ciphertext identifies the secret that a cached MAC belongs to. */
static struct bytes tag_of(const struct ks_psk *row)
{
    const struct wrapped *wrapped = &row->record.psk;
    size_t len = wrapped->len >= sizeof(row->mac_for) ? sizeof(row->mac_for) : 0;
    return (struct bytes){wrapped->data + wrapped->len - len, len};
}

static bool has_cached_mac(const struct ks_psk *row)
{
    return row->has_mac && bytes_equal(BYTES_OF(row->mac_for), tag_of(row));
}

/* Decrypts a committed key only the first time that it is read. */
static err_t read_committed_psk(const struct policy_maker *maker, struct ks_psk *row, struct policy_psk *out)
{
    err_t err = tag_of(row).len > 0 ? E_OK : E_CORRUPT;
    out->peer = row->record.peer;
    out->psk = row->record.psk;
    if (err == E_OK && !has_cached_mac(row)) {
        err = policy_make_psk_mac(maker, out, &out->peer, row->mac);
        row->has_mac = err == E_OK;
        memcpy(row->mac_for, tag_of(row).data, sizeof(row->mac_for));
    }
    memcpy(out->mac, row->mac, sizeof(out->mac));
    memcpy(out->names, row->record.names, sizeof(out->names));
    return err;
}

bool policy_make_psk_macs(const struct policy_maker *maker, size_t count)
{
    for (struct ks_psk *row = LIST_FIRST(&maker->state->policy_psks); row != NULL;
         row = LIST_NEXT(row, link)) {
        if (has_cached_mac(row))
            continue;
        if (count-- == 0)
            return true;
        if (read_committed_psk(maker, row, &(struct policy_psk){0}) != E_OK)
            break; /* policy_make_current reports the error. */
    }
    return false;
}

static err_t make_psk(const struct policy_maker *maker, const struct policy_psk_spec *spec,
                      struct policy_psk *out)
{
    struct ks_psk *row = ks_psk_find(maker->state, &spec->peer);
    if (spec->secret.data == NULL)
        return row != NULL && psk_is_policy(&row->record) ? read_committed_psk(maker, row, out) : E_NOT_FOUND;
    err_t err = mac_secret(maker, &spec->peer, spec->secret, out->mac);
    if (err != E_OK)
        return err;
    bool is_unchanged = row != NULL && has_cached_mac(row) && memcmp(row->mac, out->mac, POLICY_MAC_LEN) == 0;
    if (is_unchanged && maker->state->policy_psk_count > POLICY_PSK_MANY)
        return read_committed_psk(maker, row, out); /* This saves encrypting a long list again. */
    struct psk_record record;
    err = ks_psk_seal(maker->state, maker->wrap, maker->rng, &spec->peer, spec->secret, &record);
    out->peer = spec->peer;
    out->psk = record.psk;
    return err;
}

/* ---- Documents ---- */

err_t policy_make(const struct policy_maker *maker, const struct policy_spec *spec, struct policy **out)
{
    *out = NULL;
    if (spec->group_count > GROUP_MAX || spec->psk_count > PSK_MAX || spec->anchor_count > ANCHOR_MAX)
        return E_LIMIT;
    struct policy *policy = *out = policy_new(spec->group_count, spec->psk_count, spec->anchor_count,
                                              policy_der_size(spec->anchors, spec->anchor_count));
    if (policy == NULL)
        return E_NO_MEMORY;
    policy->has_groups = spec->has_groups;
    policy->has_psks = spec->has_psks;
    policy->has_anchors = spec->has_anchors;
    policy->has_signing = spec->has_signing;
    policy->signing = spec->signing;
    for (size_t i = 0; i < spec->group_count; i++)
        policy_add(policy, POLICY_GROUP, POLICY_ITEM(&spec->groups[i]));
    for (size_t i = 0; i < spec->anchor_count; i++)
        policy_add(policy, POLICY_ANCHOR, POLICY_ITEM(&spec->anchors[i]));
    err_t err = E_OK;
    for (size_t i = 0; i < spec->psk_count && err == E_OK; i++) {
        struct policy_psk *psk = &policy->psks[policy->psk_count++];
        err = make_psk(maker, &spec->psks[i], psk);
        strncpy(psk->names, spec->psks[i].names != NULL ? spec->psks[i].names : "", sizeof(psk->names) - 1);
    }
    return policy_finish(out, err);
}

static int order_rows(const void *a, const void *b)
{
    return memcmp((*(struct ks_psk *const *)a)->key, (*(struct ks_psk *const *)b)->key, PSK_KEY_MAX);
}

/* Builds the committed policy with these keys, which may repeat, and frees the array. rows is NULL if its
 * allocation failed. */
static err_t make_committed(const struct policy_maker *maker, struct ks_psk **rows, size_t count,
                            struct policy **out)
{
    const struct ks_state *state = maker->state;
    size_t der_size = 0;
    for (size_t i = 0; i < state->anchor_count; i++)
        der_size += policy_der_size(&state->anchors[i]->record, 1);
    *out = rows != NULL ? policy_new(state->group_count, count, state->anchor_count, der_size) : NULL;
    struct policy *policy = *out;
    if (policy == NULL) {
        free(rows);
        return E_NO_MEMORY;
    }
    policy->signing = ks_signing_kind(state);
    for (size_t i = 0; i < state->group_count; i++)
        policy_add(policy, POLICY_GROUP, POLICY_ITEM(&state->groups[i]->record.config));
    for (size_t i = 0; i < state->anchor_count; i++)
        policy_add(policy, POLICY_ANCHOR, POLICY_ITEM(&state->anchors[i]->record));
    err_t err = E_OK;
    qsort(rows, count, sizeof(void *), order_rows);
    for (size_t i = 0; i < count && err == E_OK; i++)
        if (i == 0 || rows[i] != rows[i - 1])
            err = read_committed_psk(maker, rows[i], &policy->psks[policy->psk_count++]);
    free(rows);
    return policy_finish(out, err);
}

err_t policy_make_current(const struct policy_maker *maker, struct policy **out)
{
    struct ks_psk **rows = calloc(maker->state->policy_psk_count + 1, sizeof(void *));
    size_t count = 0;
    for (struct ks_psk *row = LIST_FIRST(&maker->state->policy_psks); rows != NULL && row != NULL;
         row = LIST_NEXT(row, link))
        rows[count++] = row;
    return make_committed(maker, rows, count, out);
}

err_t policy_make_excerpt(const struct policy_maker *maker, const struct prefix *peers, size_t peer_count,
                          struct policy **out)
{
    enum { KEYS_PER_PEER = 2 }; /* the prefix's own key and the nearest enclosing one */
    struct ks_psk **rows = calloc(KEYS_PER_PEER * peer_count + 1, sizeof(void *));
    size_t count = 0;
    for (size_t i = 0; rows != NULL && i < peer_count; i++) {
        size_t end = count + KEYS_PER_PEER;
        for (unsigned bits = peers[i].bits + 1U; count < end && bits-- > 0;) {
            struct prefix range = ks_psk_prefix(&peers[i].addr, bits);
            struct ks_psk *row = ks_psk_find(maker->state, &range);
            if (row != NULL && row->in_policy)
                rows[count++] = row;
        }
    }
    return make_committed(maker, rows, count, out);
}

/* ---- The digest of a document, which is stored and must not change ---- */

/* Each step computes a MAC over the previous digest and one value. */
struct chain {
    const struct policy_maker *maker;
    uint8_t *digest;
    err_t err;
};

static void chain_add(struct chain *chain, struct bytes value)
{
    uint8_t previous[POLICY_MAC_LEN];
    memcpy(previous, chain->digest, sizeof(previous));
    if (chain->err == E_OK)
        chain->err = compute_mac(chain->maker, MAC_OF_DOCUMENT, BYTES_OF(previous), value, chain->digest);
}

static int order_groups(const void *a, const void *b)
{
    return policy_item_order(POLICY_GROUP, *(const union policy_item *)a, *(const union policy_item *)b);
}

/* The order in which the author wrote the groups does not affect the digest. */
static void chain_add_groups(struct chain *chain, const struct policy *policy)
{
    union policy_item sorted[GROUP_MAX];
    uint8_t *buf = malloc(RECORD_LEN_MAX);
    if (buf == NULL)
        chain->err = E_NO_MEMORY;
    for (size_t i = 0; i < policy->group_count; i++)
        sorted[i].group = &policy->groups[i];
    qsort(sorted, policy->group_count, sizeof(sorted[0]), order_groups);
    for (size_t i = 0; i < policy->group_count && chain->err == E_OK; i++) {
        struct writer w = writer_over(buf, RECORD_LEN_MAX);
        group_config_encode(&w, sorted[i].group);
        write_u8(&w, sorted[i].group->runway);
        chain_add(chain, writer_bytes(&w));
    }
    free(buf);
}

err_t policy_make_digest(const struct policy_maker *maker, const struct policy *policy,
                         uint8_t out[POLICY_MAC_LEN])
{
    struct chain chain = {.maker = maker, .digest = memset(out, 0, POLICY_MAC_LEN)};
    uint8_t sections[] = {policy->has_groups, policy->has_psks, policy->has_anchors, policy->has_signing};
    uint8_t buf[sizeof(uint64_t)];
    chain_add(&chain, BYTES_OF(sections));
    if (policy->has_signing) {
        struct writer w = writer_over(buf, sizeof(buf));
        signing_kind_encode(&w, &policy->signing);
        chain_add(&chain, writer_bytes(&w));
    }
    chain_add_groups(&chain, policy);
    for (size_t i = 0; i < policy->psk_count; i++) {
        chain_add(&chain, BYTES_OF(policy->psks[i].mac));
        if (policy->psks[i].names[0] != '\0')
            chain_add(&chain, bytes_of_text(policy->psks[i].names));
    }
    for (size_t i = 0; i < policy->anchor_count; i++) {
        chain_add(&chain, bytes_of_text(policy->anchors[i].name));
        chain_add(&chain, policy->anchors[i].cert);
        if (policy->anchors[i].chain.len != 0)
            chain_add(&chain, policy->anchors[i].chain);
        chain_add(&chain, policy->anchors[i].crl);
    }
    if (policy->named_revision != 0) {
        struct writer w = writer_over(buf, sizeof(buf));
        write_u64(&w, policy->named_revision);
        chain_add(&chain, writer_bytes(&w));
    }
    return chain.err;
}
