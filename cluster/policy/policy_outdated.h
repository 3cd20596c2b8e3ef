/* policy_outdated.h - keeps an outdated document from reversing what policy_readmit cannot find: a withdrawal
 * that has left the history, or a revocation in a CRL. */
#ifndef CLUSTER_POLICY_POLICY_OUTDATED_H
#define CLUSTER_POLICY_POLICY_OUTDATED_H

#include "cluster/policy/policy_crl_merge.h"
#include "cluster/policy/policy_history.h"

/* E_CONFIG if the proposed policy grants any access, and a withdrawal through the API after revision 'seen'
 * has left the history. why names the cause. Like the history, this can run on another thread. */
err_t policy_outdated_check(const struct policy_history *history, const struct policy *proposed,
                            uint64_t seen, char why[POLICY_TEXT_MAX]);
/* Merges into each CA that the document trusts again its last CRLs from the history. */
err_t policy_outdated_merge_crls(const struct ks_state *state, struct store *store, struct policy *proposed,
                                 struct crl_notes *notes);

#endif
