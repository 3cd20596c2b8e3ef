/* ledger_trust.h - trust anchors and CRLs in the ledger (cluster/state/ks_ledger.h).
 *
 * They also withdraw certificates that have never registered, which the ledger cannot list one by one. It lists a
 * deleted anchor, and one newly revoked certificate for each anchor's latest CRLs. A restored cluster whose CRLs
 * lack that certificate knows that they are outdated (ledger_record.crl_version). */
#ifndef CLUSTER_APPLY_LEDGER_TRUST_H
#define CLUSTER_APPLY_LEDGER_TRUST_H

#include "cluster/state/ks_write.h"

/* Call before an anchor changes. old is NULL for a new anchor, and next for a deleted one. */
void ledger_trust_note(struct ks_apply *a, const struct anchor_record *old, const struct anchor_record *next);
/* Call after anchors or the ledger's entries have changed. Returns true if a newer CRL is now known to be missing. */
bool ledger_trust_check_crls(struct ks_apply *a);
/* Drops the entries that a receipt's WITHDRAWN_CRL entry replaces. */
void ledger_trust_drop_earlier(struct ledger_record *ledger, const struct withdrawal *entry);
/* Stops waiting for the missing CRLs. */
void ledger_trust_accept_crls(struct ks_apply *a);

#endif
