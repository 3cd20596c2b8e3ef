#include "cluster/access/anchor_facts.h"
#include "cluster/policy/policy.h"
#include "cluster/state/ks_psk.h"
#include "cluster/state/ks_signing.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/policy/policy_internal.h"
#include "proto/crypto/prf.h"
#include "storage/record_copy.h"

enum { SECRET_DIGEST = 1, WHOLE_DIGEST }; /* what a digest is of: the same key serves both */

/* ---- digests ---- */

/* Under the data key itself, which wraps everything else: told apart by the first octets. */
static err_t keyed(const struct policy_maker *maker, uint8_t kind, struct bytes head, struct bytes body,
                   uint8_t out[POLICY_MAC_LEN])
{
    const struct bytes parts[] = {
        bytes_of_text("quorate policy"), {&kind, 1}, BYTES_OF(maker->state->cluster.cluster_id), head, body};
    return prf_parts(HASH_SHA256, secret_view(&maker->wrap->key), parts, ARRAY_LEN(parts), out);
}

static err_t set_mac(const struct policy_maker *maker, struct policy_psk *psk, struct bytes secret)
{
    struct row_key key = psk_row_key(&psk->peer);
    return keyed(maker, SECRET_DIGEST, row_key_bytes(&key), secret, psk->mac);
}

/* ---- making ---- */

/* The order of psk_row_key, on which stored digests depend. */
static int by_peer(const void *a, const void *b)
{
    const struct prefix *x = &((const struct policy_psk *)a)->peer,
                        *y = &((const struct policy_psk *)b)->peer;
    int order = addr_compare(&x->addr, &y->addr);
    return order != 0 ? order : (int)x->bits - (int)y->bits;
}

int policy_psk_order(const struct policy_psk *a, const struct policy_psk *b)
{
    return by_peer(a, b);
}

bool policy_psk_equal(const struct policy_psk *a, const struct policy_psk *b)
{
    return memcmp(a->mac, b->mac, sizeof(a->mac)) == 0 && strcmp(a->names, b->names) == 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct anchor_record *)a)->name, ((const struct anchor_record *)b)->name);
}

err_t policy_room(struct policy **out, size_t groups, size_t psks, size_t anchors, size_t der)
{
    struct policy *policy = calloc(1, sizeof(*policy));
    *out = policy;
    if (policy == NULL)
        return E_NO_MEMORY;
    policy->groups = calloc(groups > 0 ? groups : 1, sizeof(*policy->groups));
    policy->psks = calloc(psks + 1, sizeof(*policy->psks));
    policy->anchors = calloc(anchors + 1, sizeof(*policy->anchors));
    policy->der = malloc(der + 1);
    if (policy->groups != NULL && policy->psks != NULL && policy->anchors != NULL && policy->der != NULL)
        return E_OK;
    policy_free(policy);
    *out = NULL;
    return E_NO_MEMORY;
}

void policy_free(struct policy *policy)
{
    if (policy == NULL)
        return;
    free(policy->groups);
    free(policy->psks);
    free(policy->anchors);
    free(policy->der);
    free(policy);
}

static struct bytes keep(uint8_t **to, struct bytes der)
{
    struct bytes kept = {*to, der.len};
    if (der.len > 0)
        memcpy(*to, der.data, der.len);
    *to += der.len;
    return kept;
}

void policy_add_anchor(struct policy *policy, const struct anchor_record *anchor, uint8_t **der)
{
    struct anchor_record *copy = &policy->anchors[policy->anchor_count++];
    *copy = *anchor;
    copy->cert = keep(der, anchor->cert);
    copy->crl = keep(der, anchor->crl);
    anchor_facts_derive(copy, *der);
    *der += copy->facts.der_marks.len;
}

size_t policy_anchor_len(const struct anchor_record *anchor)
{
    return anchor->cert.len + anchor->crl.len + anchor_facts_room(anchor);
}

static bool mac_is_cached(const struct ks_psk *row)
{
    const struct wrapped *wrapped = &row->record.psk;
    return row->has_mac && wrapped->len >= sizeof(row->mac_for) &&
           memcmp(row->mac_for, wrapped->data + wrapped->len - sizeof(row->mac_for), sizeof(row->mac_for)) ==
               0;
}

/* Decrypts a committed key only the first time it is seen. */
static err_t add_committed_psk(const struct policy_maker *maker, struct policy *policy, struct ks_psk *row)
{
    const struct wrapped *wrapped = &row->record.psk;
    struct policy_psk *psk = &policy->psks[policy->psk_count];
    if (wrapped->len < sizeof(row->mac_for))
        return E_CORRUPT;
    const uint8_t *tag = wrapped->data + wrapped->len - sizeof(row->mac_for);
    if (!mac_is_cached(row)) {
        err_t err = policy_add_wrapped(maker, policy, &row->record);
        row->has_mac = err == E_OK;
        memcpy(row->mac_for, tag, sizeof(row->mac_for));
        memcpy(row->mac, psk->mac, sizeof(row->mac));
        return err;
    }
    psk->peer = row->record.peer;
    psk->psk = *wrapped;
    memcpy(psk->mac, row->mac, sizeof(psk->mac));
    memcpy(psk->names, row->record.names, sizeof(psk->names));
    policy->psk_count++;
    return E_OK;
}

bool policy_make_psk_macs(const struct policy_maker *maker, size_t count)
{
    for (struct ks_psk *row = LIST_FIRST(&maker->state->policy_psks); row != NULL;
         row = LIST_NEXT(row, link)) {
        struct policy_psk scratch;
        if (mac_is_cached(row))
            continue;
        if (count-- == 0)
            return true;
        if (add_committed_psk(maker, &(struct policy){.psks = &scratch}, row) != E_OK)
            break; /* policy_make_current reports the error. */
    }
    return false;
}

static err_t add_kept_psk(const struct policy_maker *maker, struct policy *policy,
                          const struct policy_psk_spec *wanted)
{
    struct policy_psk *psk = &policy->psks[policy->psk_count];
    struct row_key key = psk_row_key(&wanted->peer);
    struct ks_psk *row = map_find(&maker->state->psks, row_key_bytes(&key));
    if (row == NULL || !psk_is_policy(&row->record))
        return E_NOT_FOUND;
    err_t err = add_committed_psk(maker, policy, row);
    memset(psk->names, 0, sizeof(psk->names));
    if (wanted->names != NULL)
        memcpy(psk->names, wanted->names, strnlen(wanted->names, sizeof(psk->names) - 1));
    return err;
}

/* Saves encrypting the unchanged keys of a long list. */
static bool reuse_committed(const struct ks_state *state, struct policy_psk *psk)
{
    struct row_key key = psk_row_key(&psk->peer);
    const struct ks_psk *row =
        state->policy_psk_count > POLICY_PSK_MANY ? map_find(&state->psks, row_key_bytes(&key)) : NULL;
    if (row == NULL || !mac_is_cached(row) || memcmp(row->mac, psk->mac, sizeof(psk->mac)) != 0)
        return false;
    psk->psk = row->record.psk;
    return true;
}

static err_t add_wanted_psk(const struct policy_maker *maker, struct policy *policy,
                            const struct policy_psk_spec *wanted)
{
    if (wanted->secret.data == NULL)
        return add_kept_psk(maker, policy, wanted);
    struct policy_psk *psk = &policy->psks[policy->psk_count++];
    struct psk_record record;
    psk->peer = wanted->peer;
    if (wanted->names != NULL)
        memcpy(psk->names, wanted->names, strnlen(wanted->names, sizeof(psk->names) - 1));
    err_t err = set_mac(maker, psk, wanted->secret);
    if (err != E_OK || reuse_committed(maker->state, psk))
        return err;
    err = ks_psk_seal(maker->state, maker->wrap, maker->rng, &wanted->peer, wanted->secret, &record);
    psk->psk = record.psk;
    return err;
}

void policy_sort(struct policy *policy)
{
    size_t sorted = 1;
    while (sorted < policy->psk_count && by_peer(&policy->psks[sorted - 1], &policy->psks[sorted]) < 0)
        sorted++;
    if (sorted < policy->psk_count)
        qsort(policy->psks, policy->psk_count, sizeof(policy->psks[0]), by_peer);
    qsort(policy->anchors, policy->anchor_count, sizeof(policy->anchors[0]), by_name);
}

/* In order, and each once? */
static err_t settle(struct policy *policy)
{
    policy_sort(policy);
    for (size_t i = 1; i < policy->psk_count; i++)
        if (by_peer(&policy->psks[i - 1], &policy->psks[i]) == 0)
            return E_DUPLICATE;
    for (size_t i = 1; i < policy->anchor_count; i++)
        if (by_name(&policy->anchors[i - 1], &policy->anchors[i]) == 0)
            return E_DUPLICATE;
    return E_OK;
}

static err_t finish(struct policy **out, err_t err)
{
    if (err == E_OK)
        err = settle(*out);
    if (err != E_OK) {
        policy_free(*out);
        *out = NULL;
    }
    return err;
}

err_t policy_make(const struct policy_maker *maker, const struct policy_spec *wanted, struct policy **out)
{
    size_t der_len = 0;
    *out = NULL;
    if (wanted->group_count > GROUP_MAX || wanted->psk_count > PSK_MAX || wanted->anchor_count > ANCHOR_MAX)
        return E_LIMIT;
    for (size_t i = 0; i < wanted->anchor_count; i++)
        der_len += policy_anchor_len(&wanted->anchors[i]);
    err_t err = policy_room(out, wanted->group_count, wanted->psk_count, wanted->anchor_count, der_len);
    if (err != E_OK)
        return err;
    struct policy *policy = *out;
    policy->has_groups = wanted->has_groups;
    policy->has_psks = wanted->has_psks;
    policy->has_anchors = wanted->has_anchors;
    policy->has_signing = wanted->has_signing;
    policy->signing = wanted->signing;
    for (; policy->group_count < wanted->group_count; policy->group_count++)
        group_config_copy(&policy->groups[policy->group_count], &wanted->groups[policy->group_count]);
    for (size_t i = 0; i < wanted->psk_count && err == E_OK; i++)
        err = add_wanted_psk(maker, policy, &wanted->psks[i]);
    uint8_t *der = policy->der;
    for (size_t i = 0; i < wanted->anchor_count; i++)
        policy_add_anchor(policy, &wanted->anchors[i], &der);
    return finish(out, err);
}

err_t policy_append_keys(struct policy *to, const struct policy *from)
{
    struct policy_psk *psks = realloc(to->psks, (to->psk_count + from->psk_count + 1) * sizeof(*psks));
    if (psks == NULL)
        return E_NO_MEMORY;
    memcpy(psks + to->psk_count, from->psks, from->psk_count * sizeof(*psks));
    to->psks = psks;
    to->psk_count += from->psk_count;
    return settle(to);
}

err_t policy_add_wrapped(const struct policy_maker *maker, struct policy *policy,
                         const struct psk_record *record)
{
    struct policy_psk *psk = &policy->psks[policy->psk_count++];
    struct secret secret = {0};
    *psk = (struct policy_psk){.peer = record->peer, .psk = record->psk};
    memcpy(psk->names, record->names, sizeof(psk->names));
    err_t err = ks_psk_open(maker->state, maker->wrap, record, &secret);
    if (err == E_OK)
        err = set_mac(maker, psk, secret_view(&secret));
    secret_close(&secret);
    return err;
}

/* The committed policy with these keys, which are in order and may repeat. */
static err_t committed(const struct policy_maker *maker, struct ks_psk *const *rows, size_t count,
                       struct policy **out)
{
    const struct ks_state *state = maker->state;
    size_t der_len = 0;
    for (size_t i = 0; i < state->anchor_count; i++)
        der_len += policy_anchor_len(&state->anchors[i]->record);
    err_t err = policy_room(out, state->group_count, count, state->anchor_count, der_len);
    if (err != E_OK)
        return err;
    struct policy *policy = *out;
    policy->has_groups = policy->has_psks = policy->has_anchors = policy->has_signing = true;
    policy->signing = ks_signing_kind(state);
    for (; policy->group_count < state->group_count; policy->group_count++)
        group_config_copy(&policy->groups[policy->group_count],
                          &state->groups[policy->group_count]->record.config);
    for (size_t i = 0; i < count && err == E_OK; i++)
        if (i == 0 || rows[i] != rows[i - 1])
            err = add_committed_psk(maker, policy, rows[i]);
    uint8_t *der = policy->der;
    for (size_t i = 0; i < state->anchor_count; i++)
        policy_add_anchor(policy, &state->anchors[i]->record, &der);
    return finish(out, err);
}

static int by_row_key(const void *a, const void *b)
{
    return memcmp((*(struct ks_psk *const *)a)->key, (*(struct ks_psk *const *)b)->key, PSK_KEY_MAX);
}

/* Takes rows. */
static err_t with_keys(const struct policy_maker *maker, struct ks_psk **rows, size_t count,
                       struct policy **out)
{
    qsort(rows, count, sizeof(*rows), by_row_key);
    err_t err = committed(maker, rows, count, out);
    free(rows);
    return err;
}

err_t policy_make_current(const struct policy_maker *maker, struct policy **out)
{
    struct ks_psk **rows = calloc(maker->state->policy_psk_count + 1, sizeof(*rows));
    size_t count = 0;
    *out = NULL;
    if (rows == NULL)
        return E_NO_MEMORY;
    for (struct ks_psk *row = LIST_FIRST(&maker->state->policy_psks); row != NULL; row = LIST_NEXT(row, link))
        rows[count++] = row;
    return with_keys(maker, rows, count, out);
}

err_t policy_make_excerpt(const struct policy_maker *maker, const struct prefix *peers, size_t peer_count,
                          struct policy **out)
{
    enum { PER_PEER = 2 }; /* the range's own key and the nearest enclosing one */
    struct ks_psk **rows = calloc(PER_PEER * peer_count + 1, sizeof(*rows));
    size_t count = 0;
    *out = NULL;
    if (rows == NULL)
        return E_NO_MEMORY;
    for (size_t i = 0; i < peer_count; i++) {
        struct prefix range = peers[i];
        for (size_t end = count + PER_PEER; count < end;) {
            struct row_key key = psk_row_key(&range);
            struct ks_psk *row = map_find(&maker->state->psks, row_key_bytes(&key));
            if (row != NULL && row->listed)
                rows[count++] = row;
            if (range.bits-- == 0)
                break;
            range.addr.bytes[range.bits / 8] &= (uint8_t) ~(0x80 >> range.bits % 8);
        }
    }
    return with_keys(maker, rows, count, out);
}

/* ---- the whole ---- */

/* Groups count by identity, not by the order in which they were written. */
static int by_identity(const void *a, const void *b)
{
    const struct identity *x = &(*(const struct group_config *const *)a)->identity,
                          *y = &(*(const struct group_config *const *)b)->identity;
    if (x->type != y->type || x->len != y->len)
        return x->type != y->type ? (int)x->type - (int)y->type : (int)x->len - (int)y->len;
    return memcmp(x->data, y->data, x->len);
}

struct chain {
    const struct policy_maker *maker;
    uint8_t *digest;
    err_t err;
};

static void add(struct chain *chain, struct bytes part)
{
    uint8_t before[POLICY_MAC_LEN];
    memcpy(before, chain->digest, sizeof(before));
    if (chain->err == E_OK)
        chain->err = keyed(chain->maker, WHOLE_DIGEST, BYTES_OF(before), part, chain->digest);
}

static void add_groups(struct chain *chain, const struct policy *policy)
{
    const struct group_config *groups[GROUP_MAX];
    uint8_t *buf = malloc(RECORD_LEN_MAX);
    if (buf == NULL) {
        chain->err = E_NO_MEMORY;
        return;
    }
    for (size_t i = 0; i < policy->group_count; i++)
        groups[i] = &policy->groups[i];
    qsort(groups, policy->group_count, sizeof(groups[0]), by_identity);
    for (size_t i = 0; i < policy->group_count; i++) {
        struct writer w = writer_over(buf, RECORD_LEN_MAX);
        group_config_encode(&w, groups[i]);
        write_u8(&w, groups[i]->runway);
        add(chain, writer_bytes(&w));
    }
    free(buf);
}

err_t policy_make_digest(const struct policy_maker *maker, const struct policy *policy,
                         uint8_t out[POLICY_MAC_LEN])
{
    struct chain chain = {.maker = maker, .digest = out};
    uint8_t has[] = {policy->has_groups, policy->has_psks, policy->has_anchors, policy->has_signing}, kind[3],
            named[8];
    struct writer w = writer_over(kind, sizeof(kind));
    memset(out, 0, POLICY_MAC_LEN);
    add(&chain, BYTES_OF(has));
    signing_kind_encode(&w, &policy->signing);
    if (policy->has_signing)
        add(&chain, writer_bytes(&w));
    add_groups(&chain, policy);
    for (size_t i = 0; i < policy->psk_count; i++) {
        add(&chain, BYTES_OF(policy->psks[i].mac));
        if (policy->psks[i].names[0] != '\0')
            add(&chain, bytes_of_text(policy->psks[i].names));
    }
    for (size_t i = 0; i < policy->anchor_count; i++) {
        add(&chain, bytes_of_text(policy->anchors[i].name));
        add(&chain, policy->anchors[i].cert);
        add(&chain, policy->anchors[i].crl);
    }
    w = writer_over(named, sizeof(named));
    write_u64(&w, policy->named_revision);
    if (policy->named_revision != 0)
        add(&chain, writer_bytes(&w));
    return chain.err;
}

err_t policy_verify_document(const struct policy *policy, char why[POLICY_TEXT_MAX])
{
    why[0] = '\0';
    for (size_t i = 0; i < policy->group_count; i++) {
        for (size_t j = 0; j < i; j++) {
            const struct group_config *a = &policy->groups[j], *b = &policy->groups[i];
            bool name = strcmp(a->name, b->name) == 0, identity = identity_equal(&a->identity, &b->identity);
            if (name)
                snprintf(why, POLICY_TEXT_MAX, "duplicate group name %s", a->name);
            else if (identity)
                snprintf(why, POLICY_TEXT_MAX, "groups %s and %s have the same identity", a->name, b->name);
            if (name || identity)
                return E_EXISTS;
        }
    }
    if (policy->group_count <= GROUP_MAX && policy->psk_count <= PSK_MAX &&
        policy->anchor_count <= ANCHOR_MAX)
        return E_OK;
    snprintf(why, POLICY_TEXT_MAX, "more than %d groups, %d pre-shared keys or %d trust anchors", GROUP_MAX,
             PSK_MAX, ANCHOR_MAX);
    return E_FULL;
}
