/* ks_branch.h - the replicated table of branches. Each branch has its own version and is not part of a policy
 * revision, so edits of different branches never conflict. */
#ifndef CLUSTER_APPLY_KS_BRANCH_H
#define CLUSTER_APPLY_KS_BRANCH_H

#include "cluster/access/access.h"
#include "cluster/state/ks_write.h"
#include "storage/record_branch.h"

/* *out borrows from the state until the branch changes. */
bool ks_branch_find(const struct ks_state *state, const struct identity *identity, struct branch_record *out);
/* The branch that a peer is: by its identity, the host name in its certificate's subject or, with a pre-shared
 * key, its address. */
bool ks_branch_of(const struct ks_state *state, const struct ks_claim *claim, struct branch_record *out);
/* The second identity that ks_branch_of tries; empty if the peer has none. */
struct identity ks_claim_alias(const struct ks_claim *claim);
/* Whether the branch may join the group after authenticating in this way. */
bool ks_branch_allows(const struct ks_state *state, const struct branch_record *branch, uint32_t group_id,
                      enum member_proof proof);
/* The key or enrolment token for exactly the branch's address, or NULL. */
const struct psk_record *ks_branch_key(const struct ks_state *state, const struct branch_record *branch);
bool ks_branch_deletes_key(const struct ks_state *state, const struct branch_edit *edit);
/* Why the edit cannot be applied, as a static text; NULL if it can. */
const char *ks_branch_conflict(const struct ks_state *state, const struct branch_edit *edit);
/* Counts the branches that list the group. Reads the whole table. */
size_t ks_branch_count(const struct ks_state *state, uint32_t group_id);

/* Drops the branch's members if it is barred or they lost access, and returns their number. */
size_t ks_branch_evict(struct ks_apply *a, struct ks_group *group, const struct identity *branch,
                       bool barred);

/* Ends the removal of an address that has been given an enrolment token. It becomes a branch of that group, which
 * only an enrolled key can authenticate, so the removed router's certificate or shared key stays out. */
err_t ks_branch_readmit_for_enrolment(struct ks_apply *a, const struct identity *identity,
                                      uint32_t group_id) MUST_USE;

err_t ks_load_branch(struct ks_state *state, struct bytes key, struct bytes row) MUST_USE;
void ks_put_branches(const struct ks_apply *a);

#endif
