/* ks_act.h - one act of policy: its parts, its check, and the rest of groups that it removes. */
#ifndef CLUSTER_APPLY_KS_ACT_H
#define CLUSTER_APPLY_KS_ACT_H

#include "cluster/access/bar_lineage.h"
#include "cluster/apply/ks_apply.h"

/* ---- parts: ks_revision_part.c ---- */
/* Of all parts in order: begin with 0. */
uint64_t ks_parts_digest(uint64_t before, struct bytes blob);
void ks_parts_drop(struct ks_apply *a, const uint8_t act_id[POLICY_ACT_ID_LEN]);
/* All that the act names are here, and as it means them? E_MISSING. */
err_t ks_parts_find(const struct ks_state *state, const struct cmd_policy_act *c,
                    const struct ks_part **first) MUST_USE;
/* Concatenates the parts, because a command may span them. The caller frees the result. NULL: out of memory. */
uint8_t *ks_parts_join(const struct ks_part *first, uint16_t count, size_t *len);

/* ---- what an act is to do: ks_revision_check.c ---- */
struct ks_act {
    uint8_t *joined;          /* heap: the encoded commands */
    struct bytes groups;      /* in joined: the commands for groups */
    struct bytes credentials; /* in joined: the commands for keys and trust anchors */
    bool deletes_credentials;
    char deleted[GROUP_MAX][GROUP_NAME_MAX]; /* names as they were before */
    size_t delete_count;
    struct group_label set[GROUP_MAX]; /* of the groups that are set; the identities are distinct */
    size_t set_count;
};
/* Reads the act and says whether all of it can be done, in a state as it is; nothing is changed. Close it in any case. */
err_t ks_act_check(const struct ks_state *state, const struct ks_part *parts, uint16_t part_count,
                   struct ks_act *out) MUST_USE;
/* Visits the groups or the credentials of a change in order, and stops at the first error. */
typedef err_t (*ks_sub_fn)(void *context, const struct command *command);
err_t ks_act_each(struct bytes commands, ks_sub_fn each, void *context) MUST_USE;
/* Whether this exact address has a branch key or an enrolment, or is a branch that awaits one. */
bool ks_has_own_key(const struct ks_state *state, const struct prefix *peer);
void ks_act_close(struct ks_act *act);
bool ks_act_sets(const struct ks_act *act, const struct identity *identity);

/* ---- removed groups: ks_revision_rest.c ---- */
void ks_group_rest(struct ks_apply *a, size_t at); /* state->groups[at] leaves, with its keys if some live */
/* The resting group of that identity is one of the state again. NULL: there is none. */
struct ks_group *ks_group_return(struct ks_apply *a, const struct identity *identity);

#endif
