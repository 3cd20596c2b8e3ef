/* bars.h - barred members and removed branches. Pure.
 *
 * A bar keeps an identity out of one group. From REMOVALS_LEVEL on, a removal keeps a former branch out of all
 * groups, present and future; below that level, removing a branch adds a bar to each group instead. Both also cover
 * the address and the certificate with which the identity was registered. They are independent, and only an explicit
 * readmission ends either. bar_lineage.h carries them across changes of a group. */
#ifndef CLUSTER_ACCESS_BARS_H
#define CLUSTER_ACCESS_BARS_H

#include "cluster/access/bar_table.h"
#include "storage/record_branch.h"

struct ks_claim;

/* Starts the author of a bar that mirrors an announcing peer's. The peer's sender ID and address follow. */
#define BARRED_BY_PEER "peer:"
#define BARS_FULL                                                                                            \
    "the table of barred members and removed branches is full; readmit entries that are obsolete"

/* Whether a bar or a removal keeps the claimant out of the group. */
bool bars_match(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim);
/* The same, with the bars of one group and the exemptions of another. BAR_ALL_GROUPS has no exemptions. */
bool bars_match_ids(const struct ks_state *state, uint32_t owner_id, uint32_t exempt_id,
                    const struct ks_claim *claim);
/* Whether the group has a bar on exactly this identity. Removals do not count. */
bool ks_is_barred(const struct ks_state *state, uint32_t group_id, const struct identity *identity);
bool ks_bar_is_mirrored(const struct barred_record *bar);
/* Whether a removal keeps a branch with this identity out, so that adding it needs branch_edit.readmit. An address
 * is also kept out if a removed branch was registered from it. Always false below REMOVALS_LEVEL. */
bool bars_branch_removal(const struct ks_state *state, const struct identity *identity);

/* Whether this many members, branches or bars can be added. From REMOVALS_LEVEL on, one row is reserved for each
 * member and branch, so that removing it always succeeds. Always true below that level. */
bool bars_have_room(const struct ks_state *state, size_t count);
/* Whether an identity that is neither a member nor a branch can be barred. Such bars have a lower limit, so that
 * they cannot block registrations. */
bool bars_accept_unknown(const struct ks_state *state);

/* Why no branch can be removed now, as a static text; NULL if one can, as always from REMOVALS_LEVEL on. */
const char *bars_removal_conflict(const struct ks_state *state);
/* Must follow the deletion of a branch's row and key. Only the identity is needed from REMOVALS_LEVEL on. */
err_t bars_remove_branch(struct ks_apply *a, const struct branch_record *old) MUST_USE;
/* Ends the removal of a branch, if there is one. E_NO_MEMORY. */
err_t bars_readmit_branch(struct ks_apply *a, const struct identity *identity) MUST_USE;
/* Converts the bars of removed branches to removals when the cluster reaches REMOVALS_LEVEL. E_NO_MEMORY. */
err_t bars_upgrade(struct ks_apply *a) MUST_USE;

#endif
