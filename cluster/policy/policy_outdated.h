/* policy_stale.h - checks a proposed policy against the history, so that an outdated document does not reverse a
 * revocation. Comparing it with its base is not enough: that misses whatever was added and then withdrawn again. */
#ifndef CLUSTER_POLICY_POLICY_STALE_H
#define CLUSTER_POLICY_POLICY_STALE_H

#include "cluster/policy/policy.h"
#include "storage/store.h"

struct policy_candidate {
    const struct policy *now; /* has all sections */
    const struct policy *want;
    uint64_t known_revision; /* Its author knew the revisions up to this one. */
    uint64_t modified_ms;    /* calendar time of its last edit; 0: unknown */
};

/* E_CONFIG if the proposal restores access that a revision after known_revision withdrew. If some of those revisions have
 * left the history, a proposal that may be older than they are must not grant any access. why names the cause. */
err_t policy_outdated_check(const struct policy_maker *maker, struct store *store,
                            const struct policy_candidate *proposal, char why[POLICY_TEXT_MAX]) MUST_USE;

/* As policy_crl_check, for each CA that 'want' trusts again, against its last CRLs in the history. */
err_t policy_outdated_check_crls(const struct ks_state *state, struct store *store, const struct policy *want,
                                 char why[POLICY_TEXT_MAX]) MUST_USE;

#endif
