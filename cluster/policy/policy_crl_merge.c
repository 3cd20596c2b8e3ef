#include "cluster/policy/policy_crl_merge.h"

#include <string.h>

#include "cluster/access/anchor_facts.h"
#include "cluster/policy/policy_crl.h"
#include "cluster/policy/policy_merge.h"
#include "proto/crypto/crl_index.h"

struct crl_set {
    const struct anchor_record *anchor;
    struct crl_index index;
};

static err_t open_set(struct crl_set *set)
{
    err_t err = anchor_facts_open_crls(&set->index, set->anchor);
    return err == E_NO_MEMORY || err == E_CRYPTO ? E_NO_MEMORY : E_OK; /* An unusable set counts as empty. */
}

/* A renewal of the issuer's certificate updates the stored expiry, even without a new CRL. A CRL that an
 * older release has indexed gains its pointer to delta CRLs in the same way. */
static bool improves(const struct crl_index *index, const struct crl_summary *crl)
{
    const struct crl_summary *held = crl_index_find(index, crl);
    return held == NULL ||
           (!crl_is_older(crl, held) &&
            (crl_is_older(held, crl) || crl->issuer_until_s > held->issuer_until_s ||
             (crl->has_deltas && !held->has_deltas && crl->issuer_until_s == held->issuer_until_s)));
}

/* Returns whether the offer lacks any of the held CRLs, or has an older one. */
static bool note_kept(const struct crl_set *held, const struct crl_set *offer, struct crl_notes *notes)
{
    char id[ANCHOR_CRL_ID_MAX];
    bool keeps = false;
    for (size_t i = 0; i < held->index.count; i++) {
        const struct crl_summary *crl = &held->index.crls[i], *offered = crl_index_find(&offer->index, crl);
        if (offered != NULL && !crl_is_older(offered, crl))
            continue;
        keeps = true;
        policy_crl_id(held->anchor, id);
        if (offered != NULL && offered->this_update_s > crl->this_update_s)
            snprintf(notes->rejected, POLICY_TEXT_MAX,
                     "%.24s: later date but lower CRL number; to accept it, set crl_replaces = \"%s\"",
                     held->anchor->name, id);
        else
            snprintf(notes->kept, POLICY_TEXT_MAX,
                     "trust anchor %.24s: the CRL of %.40s is %s, so the cluster keeps its own; to override "
                     "that, set crl_replaces = \"%s\"",
                     held->anchor->name, crl->issuer,
                     offered != NULL ? "older than the committed one" : "omitted", id);
    }
    return keeps;
}

/* 'from' may borrow from the document. */
static err_t set_crls(struct policy *policy, size_t at, const struct anchor_record *from)
{
    if (bytes_equal(policy->anchors[at].crl, from->crl))
        return E_OK;
    anchor_facts_copy_crls(&policy->anchors[at], from);
    return policy_own_anchors(policy);
}

static err_t set_index(struct policy *policy, size_t at, const struct crl_index *index)
{
    struct anchor_record merged = {.crl = {index->data, index->len}};
    memcpy(merged.facts.crl_issuers, index->issuers, sizeof(merged.facts.crl_issuers));
    err_t err = hash_parts(HASH_SHA256, &merged.crl, 1, merged.crl_digest);
    return err == E_OK ? set_crls(policy, at, &merged) : E_NO_MEMORY;
}

/* Records that no update of an old key's CRL is due. The entries that prove it leave the new key's CRL when
 * their certificates expire. The loop counts down, because crl_index_put moves a CRL to the end. */
static err_t retire_superseded(struct crl_index *index)
{
    err_t err = E_OK;
    for (size_t i = index->count; i-- > 0 && err == E_OK;) {
        struct crl_summary crl = index->crls[i];
        if (crl.next_update_s == 0 || crl.marks.len == 0 || !crl_is_superseded(index, i))
            continue;
        crl.next_update_s = 0;
        err = crl_index_put(index, &crl, index->issuers[i]);
    }
    return err;
}

/* If one set already is the result, its encoding is kept, so a repeated merge changes nothing. */
static err_t merge_sets(struct policy *policy, size_t at, struct crl_set *held, const struct crl_set *offer,
                        struct crl_notes *notes)
{
    bool keeps = note_kept(held, offer, notes), is_improved = false;
    for (size_t i = 0; i < offer->index.count; i++) {
        if (!improves(&held->index, &offer->index.crls[i]))
            continue;
        if (!keeps)
            return set_crls(policy, at, offer->anchor);
        err_t err = retire_superseded(&held->index);
        if (err == E_OK)
            err = crl_index_put(&held->index, &offer->index.crls[i], offer->index.issuers[i]);
        if (err != E_OK)
            return err;
        is_improved = true;
    }
    return is_improved ? set_index(policy, at, &held->index) : set_crls(policy, at, held->anchor);
}

/* Finds the CRLs whose issuer is in the anchor's file, or has a path to the anchor. */
static err_t find_inherited(const struct anchor_record *anchor, const struct crl_set *removed,
                            bool out[CRL_INDEX_CRL_MAX])
{
    struct x509_trust *trust = NULL;
    err_t err = x509_trust_open(&trust);
    if (err == E_OK)
        err = x509_trust_add_chain(trust, anchor->cert, anchor->chain);
    for (size_t i = 0; i < removed->index.count && err == E_OK; i++)
        out[i] = x509_trust_pki(trust, removed->index.issuers[i]) != 0;
    if (err == E_OK)
        err = x509_trust_add_chain(trust, anchor->cert, removed->anchor->cert);
    if (err == E_OK)
        err = x509_trust_add_chain(trust, anchor->cert, removed->anchor->chain);
    for (size_t i = 0; i < removed->index.count && err == E_OK; i++)
        out[i] = out[i] || x509_trust_reaches(trust, removed->index.issuers[i]);
    x509_trust_free(trust);
    return err == E_NO_MEMORY || err == E_CRYPTO ? E_NO_MEMORY
                                                 : E_OK; /* An unusable anchor can be removed. */
}

static err_t inherit(struct policy *policy, size_t at, struct crl_set *held, const struct crl_set *removed)
{
    bool is_inherited[CRL_INDEX_CRL_MAX] = {0}, is_improved = false;
    err_t err = find_inherited(held->anchor, removed, is_inherited);
    for (size_t i = 0; i < removed->index.count && err == E_OK; i++) {
        if (!is_inherited[i] || !improves(&held->index, &removed->index.crls[i]))
            continue;
        err = crl_index_put(&held->index, &removed->index.crls[i], removed->index.issuers[i]);
        is_improved = true;
    }
    return err == E_OK && is_improved ? set_index(policy, at, &held->index) : err;
}

/* One of the two records is the document's anchor at this position. An offer of another CA is an anchor that
 * is being removed. */
static err_t merge_anchor(struct policy *policy, size_t at, const struct anchor_record *held_anchor,
                          const struct anchor_record *offered_anchor, struct crl_notes *notes)
{
    struct crl_set held = {.anchor = held_anchor}, offer = {.anchor = offered_anchor};
    err_t err = open_set(&held);
    if (err == E_OK)
        err = open_set(&offer);
    if (err == E_OK)
        err = policy_crl_same_ca(held_anchor, offered_anchor) ? merge_sets(policy, at, &held, &offer, notes)
                                                              : inherit(policy, at, &held, &offer);
    if (err == E_LIMIT)
        snprintf(notes->rejected, POLICY_TEXT_MAX, "trust anchor %s would exceed %d CRLs or %d entries",
                 policy->anchors[at].name, CRL_INDEX_CRL_MAX, CRL_INDEX_ENTRY_MAX);
    crl_index_close(&held.index);
    crl_index_close(&offer.index);
    return err;
}

static bool has_other_crls_for(const struct anchor_record *source, const struct anchor_record *anchor)
{
    return !bytes_equal(source->crl, anchor->crl) && policy_crl_fits(source, anchor);
}

err_t policy_crl_merge_offer(struct policy *policy, const struct anchor_record *offer,
                             struct crl_notes *notes)
{
    err_t err = E_OK;
    for (size_t i = 0; i < policy->anchor_count && err == E_OK; i++)
        if (has_other_crls_for(offer, &policy->anchors[i]))
            err = merge_anchor(policy, i, &policy->anchors[i], offer, notes);
    return err;
}

static err_t keep_committed(struct policy *policy, size_t at, const struct anchor_record *committed,
                            struct crl_notes *notes)
{
    const struct anchor_record *anchor = &policy->anchors[at];
    if (!has_other_crls_for(committed, anchor) || policy_crl_replaces(anchor, committed))
        return E_OK;
    return merge_anchor(policy, at, committed, anchor, notes);
}

err_t policy_crl_merge_committed(struct policy *policy, const struct anchor_record *committed,
                                 struct crl_notes *notes)
{
    err_t err = E_OK;
    for (size_t i = 0; i < policy->anchor_count && err == E_OK; i++)
        err = keep_committed(policy, i, committed, notes);
    return err;
}

static bool has_certificate(const struct policy *policy, struct bytes cert)
{
    for (size_t i = 0; i < policy->anchor_count; i++)
        if (bytes_equal(policy->anchors[i].cert, cert))
            return true;
    return false;
}

/* Two anchors that both remain do not exchange CRLs, so a copy of the current policy changes nothing. */
err_t policy_crl_merge_current(struct policy *policy, const struct policy *current, struct crl_notes *notes)
{
    err_t err = E_OK;
    for (size_t k = 0; k < current->anchor_count; k++) {
        const struct anchor_record *committed = &current->anchors[k];
        for (size_t i = 0; i < policy->anchor_count && err == E_OK; i++) {
            struct bytes cert = policy->anchors[i].cert;
            bool both_remain = has_certificate(current, cert) && has_certificate(policy, committed->cert);
            if (!both_remain || bytes_equal(cert, committed->cert))
                err = keep_committed(policy, i, committed, notes);
        }
    }
    return err;
}

err_t policy_crl_merge_removed(struct policy *policy, const struct policy *current, struct crl_notes *notes)
{
    err_t err = E_OK;
    for (size_t k = 0; k < current->anchor_count; k++) {
        const struct anchor_record *committed = &current->anchors[k];
        bool loses_crls = committed->crl.len != 0 && !has_certificate(policy, committed->cert);
        for (size_t i = 0; i < policy->anchor_count && loses_crls; i++)
            loses_crls = !policy_crl_same_ca(committed, &policy->anchors[i]);
        for (size_t i = 0; i < policy->anchor_count && loses_crls && err == E_OK; i++)
            err = merge_anchor(policy, i, &policy->anchors[i], committed, notes);
    }
    return err;
}

err_t policy_crl_merge_edits(struct bytes base, const struct policy *local, const struct policy *cluster,
                             struct policy **out, struct policy_text **conflicts)
{
    struct anchor_record local_anchors[ANCHOR_MAX], cluster_anchors[ANCHOR_MAX];
    const struct policy local_edits = policy_without_crls(local, local_anchors);
    const struct policy cluster_edits = policy_without_crls(cluster, cluster_anchors);
    err_t err = policy_merge(base, &local_edits, &cluster_edits, out, conflicts);
    if (*out == NULL)
        return err;
    for (size_t i = 0; i < (*out)->anchor_count; i++) {
        union policy_item merged = {&(*out)->anchors[i]}, source = policy_find(local, POLICY_ANCHOR, merged);
        if (!policy_diff_keeps_certificate(
                &(struct policy_edit){POLICY_ANCHOR, .before = source, .after = merged}))
            source = policy_find(cluster, POLICY_ANCHOR, merged);
        (*out)->anchors[i] = *source.anchor;
    }
    return policy_finish(out, policy_own_anchors(*out));
}

err_t policy_crl_merge_compare(const struct policy *current, const struct policy *policy, size_t max,
                               struct policy_text **out)
{
    struct anchor_record anchors[ANCHOR_MAX];
    struct policy view = *policy;
    view.anchors = anchors;
    for (size_t i = 0; i < policy->anchor_count; i++) {
        anchors[i] = policy->anchors[i];
        const struct anchor_record *committed =
            policy_find(current, POLICY_ANCHOR, POLICY_ITEM(&anchors[i])).anchor;
        if (committed != NULL && !policy_crl_replaces(&anchors[i], committed))
            anchors[i].crl = committed->crl;
    }
    return policy_text_compare(current, &view, max, out);
}
