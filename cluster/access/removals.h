/* removals.h - removed branches, from REMOVALS_LEVEL on. A removal is a row of BAR_ALL_GROUPS whose identity
 * is in lower case. An operator can end it, or exempt single groups from it.
 *
 * Removals are outside the policy, because a credential outlives its router and a rollback could admit it
 * again. One bar for each group would miss later groups. The address is covered too, or a router with a
 * shared key could return under another branch's name. A row is reserved for every member and branch, so a
 * full table refuses additions and never a removal. */
#ifndef CLUSTER_ACCESS_REMOVALS_H
#define CLUSTER_ACCESS_REMOVALS_H

#include "cluster/access/bars.h"

/* The author of a removal, and of the bars that stand for one below REMOVALS_LEVEL. */
#define BARRED_BY_REMOVAL "(branch removed)"

/* Returns the removal of this identity in *out and true, or else a new record and false. */
bool removals_find_or_init(const struct ks_state *state, const struct identity *identity, uint64_t since_ms,
                           struct barred_record *out);
/* Whether a removal keeps a branch with this identity out, so that adding it needs branch_edit.readmit. An
 * address is also kept out if a removed branch was registered from it. Always false below REMOVALS_LEVEL. */
bool removals_cover(const struct ks_state *state, const struct identity *identity);
/* Records the removal of a branch. Must follow the deletion of the branch's row and pre-shared key.
 * earlier is NULL, unless a receipt repeats a removal, whose credentials the backup may not know. */
err_t removals_add(struct ks_apply *a, const struct identity *identity, const struct withdrawal *earlier);
/* Ends the removal of a branch, if there is one. E_NO_MEMORY. */
err_t removals_end(struct ks_apply *a, const struct identity *identity);
/* Adds or deletes the exemption of an existing group in *removal, which the caller must then store. */
void removals_set_exempt(const struct ks_state *state, struct barred_record *removal, uint32_t group_id,
                         bool is_exempt);

err_t ks_apply_member_readmitted(struct ks_apply *a, const struct cmd_member_readmitted *c);

#endif
