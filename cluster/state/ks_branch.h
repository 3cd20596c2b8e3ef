/* ks_branch.h - the table of branches: the routers that the cluster lists individually. Each has its own
 * version and is not part of a policy revision, so edits of different branches never conflict. */
#ifndef CLUSTER_STATE_KS_BRANCH_H
#define CLUSTER_STATE_KS_BRANCH_H

#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_write.h"
#include "storage/record_branch.h"

/* An encoded branch_record. */
struct ks_branch {
    struct bytes key, row; /* in data */
    uint8_t data[];
};

/* *out borrows from the state until the branch changes. */
bool ks_branch_find(const struct ks_state *state, const struct identity *identity, struct branch_record *out);
/* Finds the branch of a peer by its identity, or else by its ks_claim_alias(). */
bool ks_branch_of(const struct ks_state *state, const struct ks_claim *claim, struct branch_record *out);
/* Whether the branch may join the group after authenticating in this way. */
bool ks_branch_allows(const struct ks_state *state, const struct branch_record *branch, uint32_t group_id,
                      enum member_proof credential_type);
/* The key or enrolment token for exactly the branch's address, or NULL. */
const struct psk_record *ks_branch_key(const struct ks_state *state, const struct branch_record *branch);
bool ks_branch_awaits_enrolment(const struct ks_state *state, const struct branch_record *branch);
/* Whether this exact address has a branch key or an enrolment, or is a branch that awaits one. */
bool ks_branch_has_own_key(const struct ks_state *state, const struct prefix *peer);
/* Counts the branches that list the group. Reads the whole table. */
size_t ks_branch_count(const struct ks_state *state, uint32_t group_id);

err_t ks_branch_put(const struct ks_apply *a, const struct branch_record *record); /* may replace */
void ks_branch_delete(const struct ks_apply *a, const struct identity *identity);
err_t ks_branch_load(struct ks_state *state, struct bytes key, struct bytes row);

#endif
