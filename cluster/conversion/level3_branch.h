/* level3_branch.h - the effects of branch edits at level 3, where a removal is a bar in each group. */
#ifndef CLUSTER_CONVERSION_LEVEL3_BRANCH_H
#define CLUSTER_CONVERSION_LEVEL3_BRANCH_H

#include "cluster/state/ks_branch.h"

/* The effects of one BRANCH_CHANGE, which start as zero. The arrays follow the order of the groups. */
struct level3_branches {
    size_t name_count;       /* edited branches that are identified by a name */
    bool recheck[GROUP_MAX]; /* A member may have lost access. */
    bool reset[GROUP_MAX];   /* The group needs new keys. */
};
/* Precedes each edit. old is NULL for a new branch. */
void level3_branch_note_edit(struct level3_branches *effects, const struct ks_state *state,
                             const struct branch_record *old, const struct branch_edit *edit);
/* After all edits, call the first for each edited branch. Then call the second, which requests new keys. */
void level3_branch_evict(struct level3_branches *effects, struct ks_apply *a, const struct identity *branch);
void level3_branch_end(const struct level3_branches *effects, struct ks_apply *a);

/* Returns a static text if there is no room for the bars of a removal, and otherwise NULL. */
const char *level3_branch_removal_conflict(const struct ks_state *state);
/* Bars a removed branch where necessary. Must follow the deletion of its row and pre-shared key. */
err_t level3_branch_remove(struct ks_apply *a, const struct branch_record *old);
void level3_branch_readmit(struct ks_apply *a, const struct identity *identity);
/* Converts the bars of removed branches to removals when the cluster reaches REMOVALS_LEVEL. E_NO_MEMORY. */
err_t level3_branch_upgrade(struct ks_apply *a);

#endif
