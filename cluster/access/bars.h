/* bars.h - the replicated table of barred members and removed branches. Pure. */
#ifndef CLUSTER_ACCESS_BARS_H
#define CLUSTER_ACCESS_BARS_H

#include "cluster/state/ks_write.h"
#include "storage/record_branch.h"

struct ks_claim;

/* Whether a bar keeps the claimant out of the group. */
bool bars_match(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim);
const struct barred_record *ks_barred(const struct ks_state *state, uint32_t group_id,
                                      const struct identity *identity); /* or NULL */
/* Starts the author of a bar that mirrors an announcing peer's. The peer's sender ID and address follow. */
#define BARRED_BY_PEER "peer:"
bool ks_bar_is_mirrored(const struct barred_record *bar);
bool ks_is_barred(const struct ks_state *state, uint32_t group_id, const struct identity *identity);

/* Why no branch can be removed now, as a static text; NULL if one can. */
const char *bars_removal_conflict(const struct ks_state *state);
/* Must follow the deletion of a branch's row and key. */
err_t bars_remove_branch(struct ks_apply *a, const struct branch_record *old) MUST_USE;
/* Must precede the insertion of a new branch. */
void bars_add_branch(struct ks_apply *a, const struct identity *identity);

err_t ks_load_barred(struct ks_state *state, const struct barred_record *record) MUST_USE;

#endif
