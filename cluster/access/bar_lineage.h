/* bar_lineage.h - makes a group's bars follow both its name and its identity.
 *
 * Bars are stored under a group ID, which a rename keeps but a new identity does not. A name or an identity
 * that a group gives up is therefore recorded with the ID that owns its bars (the heir), until another group
 * uses it. That group inherits the bars as they were before the change. If the heir was deleted, the group
 * replaces it as heir. Otherwise it gets a copy, so that a readmission affects one group only.
 *
 * Nothing here has an effect below REMOVALS_LEVEL. */
#ifndef CLUSTER_ACCESS_BAR_LINEAGE_H
#define CLUSTER_ACCESS_BAR_LINEAGE_H

#include "cluster/access/bars.h"

struct group_label {
    char name[GROUP_NAME_MAX];
    struct identity identity;
};
struct group_label bar_lineage_label(const struct group_config *config);

/* The sources of a group's bars after a change: the IDs of the last groups with its identity and its name. */
struct bar_lineage {
    struct identity identity;
    bool exists;  /* A present group has this identity. It is the first source. */
    bool is_copy; /* The group is new, and one of its sources still exists after the change. */
    bool resumes; /* A deleted group has this identity, and the first source is its bars_heir. */
    size_t count;
    uint32_t sources[2];
};
/* Reads the state before the change, and leaves is_copy to the caller. */
struct bar_lineage bar_lineage_of(const struct ks_state *state, const struct group_label *label);
/* Whether a bar or a removal will keep the peer out of the group after the change. */
bool bar_lineage_match(const struct ks_state *state, const struct bar_lineage *lineage, uint32_t group_id,
                       const struct ks_claim *claim);

/* Whether there is room for the bars that these groups inherit, and for their old names and identities. */
bool bar_lineage_fits(const struct ks_state *state, const struct group_label *labels, size_t count);
/* Whether so many deleted groups have bars that no new group can be added. */
bool bar_lineage_is_full(const struct ks_state *state);
/* Records the group's name and identity as former ones. Call it on deletion, and before a renaming. */
void bar_lineage_leave(struct ks_apply *a, const struct ks_group *group);
/* Gives the groups their inherited bars and calls revoke_report(), once all groups are set. E_NO_MEMORY. */
err_t bar_lineage_enter(struct ks_apply *a, struct bar_lineage *lineages, size_t count);

#endif
