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

#include "cluster/policy/policy_history.h"
#include "cluster/policy/policy_text.h"

enum { POLICY_READMIT_LISTED_MAX = 64 };

/* Searches the stored revisions, newest first, and describes each grant that readmits a peer. 'diff' leads from
 * the current to the proposed policy. If the search ends early, the last line says so. Like the history, this
 * can run on another thread. The caller frees *out, also after an error. */
err_t policy_readmit_list(const struct policy_history *history, struct store *store,
                          const struct policy_diff *diff, struct policy_text **out);

#endif
