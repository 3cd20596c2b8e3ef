/* policy_outdated.h - checks a proposed policy against the history, so that an outdated document does not
 * reverse a withdrawal. A merge cannot ensure this, because it misses what was added and withdrawn again. */
#ifndef CLUSTER_POLICY_POLICY_OUTDATED_H
#define CLUSTER_POLICY_POLICY_OUTDATED_H

#include "cluster/policy/policy_crl_merge.h"
#include "cluster/policy/policy_history.h"

struct policy_candidate {
    const struct policy *proposed;
    uint64_t known_revision; /* The author knew the revisions up to this one. */
    uint64_t modified_ms;    /* calendar time of the document's last edit; 0: unknown */
};

/* E_CONFIG if the proposed policy restores access that a revision after known_revision withdrew. If some of
 * those revisions have left the history, a document that may be older than they are must not grant any
 * access. why names the cause. Like the history, this can run on another thread. */
err_t policy_outdated_check(const struct policy_history *history, struct store *store,
                            const struct policy_candidate *candidate, char why[POLICY_TEXT_MAX]) MUST_USE;
/* Merges into each CA that the document trusts again its last CRLs from the history. */
err_t policy_outdated_merge_crls(const struct ks_state *state, struct store *store, struct policy *proposed,
                                 struct crl_notes *notes) MUST_USE;

#endif
