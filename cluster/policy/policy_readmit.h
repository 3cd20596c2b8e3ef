/* policy_readmit.h - finds out whether a proposed policy readmits a peer that a past revision excluded. Pure.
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

enum { READMIT_COMPARISON_MAX = 1 << 26 }; /* The search runs on the event loop, so its work is limited. */

struct readmit_search;

/* 'diff' leads from the current to the proposed policy, and 'grants' lists its grants, at least one. All are
 * borrowed. Free the search after an error too. */
err_t policy_readmit_open(const struct policy_maker *maker, const struct policy_diff *diff,
                          const struct policy_grants *grants, struct readmit_search **out) MUST_USE;
/* Checks one of the edits that 'past' has just reversed.
 * E_CONFIG: *grant readmits a peer that the edit excluded. E_LIMIT: the search needs too many comparisons. */
err_t policy_readmit_check(struct readmit_search *search, const struct policy_cursor *past,
                           const struct policy_edit *edit, struct policy_grant *grant) MUST_USE;
void policy_readmit_free(struct readmit_search *search); /* accepts NULL */

#endif
