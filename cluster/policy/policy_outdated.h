/* policy_outdated.h - checks a proposed policy against the history, so that an outdated document does not
 * reverse a withdrawal. A merge cannot ensure this, because it misses what was added and withdrawn again. */
#ifndef CLUSTER_POLICY_POLICY_OUTDATED_H
#define CLUSTER_POLICY_POLICY_OUTDATED_H

#include "cluster/policy/policy_crl_merge.h"
#include "cluster/policy/policy_readmit.h"

/* E_CONFIG if the proposed policy restores access that an unseen revision withdrew. If an unseen withdrawal
 * through the API has left the history, the document must not grant any access. why names the cause. Like
 * the history, this can run on another thread. */
err_t policy_outdated_check(const struct policy_history *history, struct store *store,
                            const struct policy *proposed, struct policy_seen seen,
                            char why[POLICY_TEXT_MAX]);
/* Merges into each CA that the document trusts again its last CRLs from the history. */
err_t policy_outdated_merge_crls(const struct ks_state *state, struct store *store, struct policy *proposed,
                                 struct crl_notes *notes);

#endif
