/* policy_readmit.h - finds out whether a proposed policy readmits a peer that a past revision excluded.
 *
 * Entries cannot simply be compared. A prefix, a name and a subject can all admit the same peer, and another
 * entry may still admit it today. Where a proposed grant overlaps a withdrawn one, the search therefore tries
 * sample peers against three policies. A peer is readmitted if the past and the proposed policy accept it,
 * but the current one does not. The samples stand for all peers, because a decision changes only at the
 * boundaries of prefixes, and because a wildcard, taken as a name, stands for the unlisted names below it.
 *
 * A peer must pass four tests: its key, its CA, a group's settings and that group's member list. Each is
 * searched separately, so a withdrawn key cannot return even while no group lists its users. Bars and
 * branches are not part of the policy, and are ignored. */
#ifndef CLUSTER_POLICY_POLICY_READMIT_H
#define CLUSTER_POLICY_POLICY_READMIT_H

#include "cluster/policy/policy_grants.h"
#include "cluster/policy/policy_history.h"

/* The revisions that the author of a document has seen, and may therefore reverse. */
struct policy_seen {
    uint64_t all;     /* every revision up to this one */
    uint64_t by_file; /* and up to this one, those that were not made through the API */
};

/* Searches the stored revisions that were not seen, newest first. 'diff' leads from the current to the
 * proposed policy, and 'grants' lists its grants, at least one.
 * E_CONFIG: a peer is readmitted, or the search needs too many comparisons. why names the cause. */
err_t policy_readmit_check(const struct policy_history *history, struct store_txn *txn,
                           struct policy_seen seen, const struct policy_diff *diff,
                           const struct policy_grants *grants, char why[POLICY_TEXT_MAX]);

#endif
