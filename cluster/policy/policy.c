#include "cluster/policy/policy.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/access/anchor_facts.h"
#include "cluster/state/ks_psk.h"
#include "storage/record_copy.h"

/* The stored digests of documents depend on these sort orders. Keys sort as their psk_row_key does. */
static int order_psks(const void *a, const void *b)
{
    const struct policy_psk *x = a, *y = b;
    int order = addr_compare(&x->peer.addr, &y->peer.addr);
    return order != 0 ? order : x->peer.bits - y->peer.bits;
}

static int order_anchors(const void *a, const void *b)
{
    return strcmp(((const struct anchor_record *)a)->name, ((const struct anchor_record *)b)->name);
}

int policy_identity_order(const struct identity *a, const struct identity *b)
{
    if (a->type != b->type)
        return (int)a->type - (int)b->type;
    return a->len != b->len ? a->len - b->len : memcmp(a->data, b->data, a->len);
}

int policy_item_order(enum policy_part section, union policy_item a, union policy_item b)
{
    if (section == POLICY_GROUP)
        return policy_identity_order(&a.group->identity, &b.group->identity);
    if (section == POLICY_PSK)
        return order_psks(a.psk, b.psk);
    return section == POLICY_ANCHOR ? order_anchors(a.anchor, b.anchor) : 0;
}

struct policy *policy_new(size_t groups, size_t psks, size_t anchors, size_t der_size)
{
    struct policy *policy = calloc(1, sizeof(*policy));
    if (policy == NULL)
        return NULL;
    policy->has_groups = policy->has_psks = policy->has_anchors = policy->has_signing = true;
    policy->groups = calloc(groups > 0 ? groups : 1, sizeof(*policy->groups));
    policy->psks = calloc(psks + 1, sizeof(*policy->psks));
    policy->anchors = calloc(anchors + 1, sizeof(*policy->anchors));
    policy->der = malloc(der_size + 1);
    if (policy->groups != NULL && policy->psks != NULL && policy->anchors != NULL && policy->der != NULL)
        return policy;
    policy_free(policy);
    return NULL;
}

struct policy *policy_new_for(const struct policy *a, const struct policy *b)
{
    return policy_new(
        a->group_count + b->group_count, a->psk_count + b->psk_count, a->anchor_count + b->anchor_count,
        policy_der_size(a->anchors, a->anchor_count) + policy_der_size(b->anchors, b->anchor_count));
}

size_t policy_der_size(const struct anchor_record *anchors, size_t count)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += anchors[i].cert.len + anchors[i].chain.len + anchors[i].crl.len +
                anchor_facts_buffer_size(&anchors[i]);
    return size;
}

static struct bytes copy_der(struct policy *policy, struct bytes der)
{
    uint8_t *copy = policy->der + policy->der_len;
    if (der.len > 0)
        memcpy(copy, der.data, der.len);
    policy->der_len += der.len;
    return (struct bytes){copy, der.len};
}

void policy_add(struct policy *policy, enum policy_part section, union policy_item item)
{
    if (item.any == NULL)
        return;
    if (section == POLICY_GROUP) {
        group_config_copy(&policy->groups[policy->group_count++], item.group);
    } else if (section == POLICY_PSK) {
        policy->psks[policy->psk_count++] = *item.psk;
    } else if (section == POLICY_ANCHOR) {
        struct anchor_record *copy = &policy->anchors[policy->anchor_count++];
        *copy = *item.anchor;
        copy->cert = copy_der(policy, copy->cert);
        copy->chain = copy_der(policy, copy->chain);
        copy->crl = copy_der(policy, copy->crl);
        anchor_facts_derive(copy, policy->der + policy->der_len);
        policy->der_len += copy->facts.der_marks.len;
    } else {
        policy->signing = *item.signing;
    }
}

struct policy *policy_of_anchors(const struct anchor_record *anchors, size_t count)
{
    struct policy *policy = policy_new(0, 0, count, policy_der_size(anchors, count));
    if (policy == NULL)
        return NULL;
    policy->has_groups = policy->has_psks = policy->has_signing = false;
    for (size_t i = 0; i < count; i++)
        policy_add(policy, POLICY_ANCHOR, POLICY_ITEM(&anchors[i]));
    return policy;
}

struct policy policy_without_crls(const struct policy *policy, struct anchor_record anchors[ANCHOR_MAX])
{
    struct policy view = *policy;
    view.anchors = anchors;
    for (size_t i = 0; i < policy->anchor_count; i++) {
        anchors[i] = policy->anchors[i];
        anchors[i].crl.len = anchors[i].facts.der_marks.len = 0;
    }
    return view;
}

err_t policy_own_anchors(struct policy *policy)
{
    size_t count = policy->anchor_count;
    uint8_t *old = policy->der;
    uint8_t *der = malloc(policy_der_size(policy->anchors, count) + 1);
    if (der == NULL)
        return E_NO_MEMORY;
    policy->der = der;
    policy->der_len = policy->anchor_count = 0;
    for (size_t i = 0; i < count; i++) {
        const struct anchor_record record = policy->anchors[i];
        policy_add(policy, POLICY_ANCHOR, POLICY_ITEM(&record));
    }
    free(old);
    return E_OK;
}

static bool is_strictly_sorted(const struct policy *policy)
{
    for (size_t i = 1; i < policy->psk_count; i++)
        if (order_psks(&policy->psks[i - 1], &policy->psks[i]) >= 0)
            return false;
    for (size_t i = 1; i < policy->anchor_count; i++)
        if (order_anchors(&policy->anchors[i - 1], &policy->anchors[i]) >= 0)
            return false;
    return true;
}

static err_t sort(struct policy *policy)
{
    qsort(policy->anchors, policy->anchor_count, sizeof(policy->anchors[0]), order_anchors);
    if (is_strictly_sorted(policy))
        return E_OK;
    qsort(policy->psks, policy->psk_count, sizeof(policy->psks[0]), order_psks);
    return is_strictly_sorted(policy) ? E_OK : E_DUPLICATE;
}

err_t policy_finish(struct policy **policy, err_t err)
{
    if (err == E_OK)
        err = sort(*policy);
    if (err != E_OK) {
        policy_free(*policy);
        *policy = NULL;
    }
    return err;
}

err_t policy_append_keys(struct policy *to, const struct policy *from)
{
    struct policy_psk *psks = realloc(to->psks, (to->psk_count + from->psk_count + 1) * sizeof(*psks));
    if (psks == NULL)
        return E_NO_MEMORY;
    memcpy(psks + to->psk_count, from->psks, from->psk_count * sizeof(*psks));
    to->psks = psks;
    to->psk_count += from->psk_count;
    return sort(to);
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

struct policy policy_complete(const struct policy *policy, const struct policy *current)
{
    const struct policy *groups = policy->has_groups ? policy : current;
    const struct policy *psks = policy->has_psks ? policy : current;
    const struct policy *anchors = policy->has_anchors ? policy : current;
    struct policy complete = {.groups = groups->groups,
                              .group_count = groups->group_count,
                              .psks = psks->psks,
                              .psk_count = psks->psk_count,
                              .anchors = anchors->anchors,
                              .anchor_count = anchors->anchor_count,
                              .signing = policy->has_signing ? policy->signing : current->signing};
    complete.has_groups = complete.has_psks = complete.has_anchors = complete.has_signing = true;
    return complete;
}

union policy_item policy_item_at(const struct policy *policy, enum policy_part section, size_t index)
{
    if (section == POLICY_GROUP)
        return POLICY_ITEM(index < policy->group_count ? &policy->groups[index] : NULL);
    if (section == POLICY_PSK)
        return POLICY_ITEM(index < policy->psk_count ? &policy->psks[index] : NULL);
    if (section == POLICY_ANCHOR)
        return POLICY_ITEM(index < policy->anchor_count ? &policy->anchors[index] : NULL);
    return POLICY_ITEM(index == 0 ? &policy->signing : NULL);
}

union policy_item policy_find(const struct policy *policy, enum policy_part section, union policy_item item)
{
    if (section == POLICY_PSK)
        return POLICY_ITEM(policy_find_psk(policy, &item.psk->peer));
    for (size_t i = 0;; i++) {
        union policy_item own = policy_item_at(policy, section, i);
        if (own.any == NULL || policy_item_order(section, own, item) == 0)
            return own;
    }
}

const struct group_config *policy_find_group(const struct policy *policy, const struct identity *identity)
{
    for (size_t i = 0; i < policy->group_count; i++)
        if (identity_equal(&policy->groups[i].identity, identity))
            return &policy->groups[i];
    return NULL;
}

struct group_config *policy_find_group_named(const struct policy *policy, const char *name)
{
    for (size_t i = 0; i < policy->group_count; i++)
        if (strcmp(policy->groups[i].name, name) == 0)
            return &policy->groups[i];
    return NULL;
}

const struct policy_psk *policy_find_psk(const struct policy *policy, const struct prefix *peer)
{
    struct policy_psk key;
    key.peer = *peer;
    return policy->psk_count > 0 ? bsearch(&key, policy->psks, policy->psk_count, sizeof(key), order_psks)
                                 : NULL;
}

const struct policy_psk *policy_find_enclosing_psk(const struct policy *policy, const struct prefix *peer)
{
    const struct policy_psk *found = NULL;
    for (unsigned bits = peer->bits; policy->psk_count > 0 && found == NULL && bits-- > 0;) {
        struct prefix wider = ks_psk_prefix(&peer->addr, bits);
        found = policy_find_psk(policy, &wider);
    }
    return found;
}
