/* policy_crl_merge.h - a CRL is a CA's statement, not an operator's edit, so two sets of CRLs never conflict.
 * Their merge has the newest CRL of every series (proto/crypto/crl_index.h) that either set has. Only an
 * anchor's crl_replaces setting drops a CRL or returns to an older one.
 *
 * The functions change a document in place, and match anchors by CA, not by name.
 * Errors are E_NO_MEMORY, and E_LIMIT if an anchor would have too many CRLs or entries. */
#ifndef CLUSTER_POLICY_POLICY_CRL_MERGE_H
#define CLUSTER_POLICY_POLICY_CRL_MERGE_H

#include "cluster/policy/policy_text.h"

/* Messages for the operator. Start with a zeroed struct. */
struct crl_notes {
    char kept[POLICY_TEXT_MAX]; /* A supplied CRL was older, or one was omitted. This is harmless. */
    /* A supplied CRL was ignored although it may have new revocations, or there was an error. */
    char rejected[POLICY_TEXT_MAX];
};

/* Adds the CRLs of 'offer' that are newer than the document's. */
err_t policy_crl_merge_offer(struct policy *policy, const struct anchor_record *offer,
                             struct crl_notes *notes);
/* Keeps the CRLs of 'committed' unless the document's are newer. */
err_t policy_crl_merge_committed(struct policy *policy, const struct anchor_record *committed,
                                 struct crl_notes *notes);
/* The same for all anchors of the current policy. */
err_t policy_crl_merge_current(struct policy *policy, const struct policy *current, struct crl_notes *notes);
/* Passes each CRL of a removed anchor to the anchors that still trust its issuer, such as a renewed root. */
err_t policy_crl_merge_removed(struct policy *policy, const struct policy *current, struct crl_notes *notes);
/* As policy_merge, for a base that was fingerprinted without CRLs. An anchor that both sides have keeps its
 * local CRLs, so call policy_crl_merge_current on the result. */
err_t policy_crl_merge_edits(struct bytes base, const struct policy *local, const struct policy *cluster,
                             struct policy **out, struct policy_text **conflicts);
/* As policy_text_compare, but a CRL is a difference only if crl_replaces applies to it. */
err_t policy_crl_merge_compare(const struct policy *current, const struct policy *policy, size_t max,
                               struct policy_text **out);

#endif
