/* ks_anchor.h - the trust anchors for member certificates. The proposer validates an anchor. Command handlers
 * parse no certificate, because the libraries of two builds might disagree about it. */
#ifndef CLUSTER_STATE_KS_ANCHOR_H
#define CLUSTER_STATE_KS_ANCHOR_H

#include "cluster/state/ks_write.h"

const struct anchor_record *ks_anchor_find(const struct ks_state *state, const char *name);
/* Compares the certificate and the chain. */
bool ks_anchor_same_certificates(const struct anchor_record *a, const struct anchor_record *b);
/* Compares the name, the certificates and the CRL. */
bool ks_anchor_equal(const struct anchor_record *a, const struct anchor_record *b);
/* Adds a copy of the record, or replaces the anchor of that name. E_FULL, E_NO_MEMORY. */
err_t ks_anchor_put(const struct ks_apply *a, const struct anchor_record *record);
err_t ks_anchor_delete(const struct ks_apply *a, const char *name); /* or E_NOT_FOUND */

#endif
