/* ks_apply.h - what the functions of commands share: groups, members, who is let in, the policy's history. */
#ifndef CLUSTER_APPLY_KS_APPLY_H
#define CLUSTER_APPLY_KS_APPLY_H

#include "cluster/access/access.h"
#include "cluster/access/bar_lineage.h"
#include "cluster/access/bars.h"
#include "cluster/access/holders.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/ks_branch.h"
#include "cluster/keys/apply.h"

/* Bounds on what a single server can have forgotten after a rollback (ks_past.c). */
enum {
    PAST_SIDS_PER_S = 64,    /* sender IDs assigned in one group */
    PAST_SHORT_S = 600,      /* A reboot takes no longer. */
    PAST_SEQ_JUMP = 1 << 20, /* rekeys of one group */
};

/* Another configuration for a group of the state; a new group, which must have room and a name and identity of its own. Both fill
 * a->result. */
err_t ks_group_change(struct ks_apply *a, struct ks_group *group, const struct group_config *config) MUST_USE;
err_t ks_group_create(struct ks_apply *a, const struct group_config *config) MUST_USE;
void ks_drop_group_rows(struct ks_apply *a, struct ks_group *group); /* all that are under its id */
void ks_rest_tick(struct ks_apply *a); /* removed groups whose last key has ended are gone */
void ks_put_rest(const struct ks_apply *a, const struct ks_group *group); /* a resting one */
err_t ks_load_part(struct ks_state *state, struct bytes key, struct bytes value) MUST_USE;
err_t ks_load_rest(struct ks_state *state, const struct group_record *record) MUST_USE;
struct ks_group *ks_resting_at(struct ks_state *state, uint32_t group_id);

/* What MEMBER_REGISTERED does, noting the proof (PROOF_UNKNOWN: the row stays as older builds know it). Returns as ks_apply_* do. */
err_t ks_member_register(struct ks_apply *a, const struct cmd_member_admitted *c) MUST_USE;
/* It is no member any more, and is told to a->removed. False: it was none. identity may be the member's own. */
bool ks_member_drop(struct ks_apply *a, struct ks_group *group, const struct identity *identity);

/* The row of these peers, a new one without a key if there was none. *out NULL with E_OK: no room, which stands in the result. */
err_t ks_psk_row(struct ks_apply *a, const struct prefix *peer, struct ks_psk **out) MUST_USE;
/* Evicts the holder of an enrolled key that was just deleted, at level 3. */
void ks_enrol_evict(struct ks_apply *a, const struct psk_record *revoked);
err_t ks_load_anchor(struct ks_state *state,
                     const struct anchor_record *anchor) MUST_USE; /* copies; or E_NO_MEMORY */

/* None of those that were given until now is known any more (ks_past.c). */
void ks_sids_forget(struct ks_group *group);
/* Others may know and use what this state says, and more: the group gets another KEK, and where there are sender ids all its keys are deleted
 * at once. */
void ks_group_anew(struct ks_state *state, struct ks_group *group);

/* One, where so many for each would leave too few for the others. had: its place in the group, or NULL. */
uint16_t ks_sid_fair_count(const struct ks_group *group, const struct ks_member *had, uint16_t count);

/* The member that this is, known by another name so far: with a pre-shared key, whoever is at that address. */
const struct ks_member *ks_place_before(const struct ks_group *group, const struct cmd_member_admitted *c);
/* Is there room for one member more? E_FULL; E_LIMIT: what is left is for those whose key, or certificate, has no place yet. */
err_t ks_place_new(const struct ks_state *state, struct ks_group *group,
                   const struct cmd_member_admitted *c) MUST_USE;
/* Must follow every change of a member's address or credential. */
void ks_place_taken(const struct ks_state *state, struct ks_group *group, const struct ks_member *member);

#endif
