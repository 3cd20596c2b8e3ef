/* member_index.h - the totals and the credential index that a group derives from its members. */
#ifndef CLUSTER_KEYS_MEMBER_INDEX_H
#define CLUSTER_KEYS_MEMBER_INDEX_H

#include "cluster/state/ks_state.h"

/* Adds a ks_member_new() to the group and to its index. *out is invalid after E_FULL or E_NO_MEMORY. */
err_t member_index_insert(struct ks_group *group, const struct member_record *record, struct ks_member **out);
/* A member must be removed before its level, credential or sender IDs change, and added again afterwards. */
void member_index_add(struct ks_group *group, struct ks_member *member);
void member_index_remove(struct ks_group *group, struct ks_member *member);
/* Returns the member's enum peer_level, or a higher value for a newer build. */
uint8_t member_index_level(const struct ks_member *member);
bool member_index_is_third_party(const struct ks_member *member);
/* With PROOF_CERT, returns the member whose certificate has that proof_mark; otherwise the member at that
 * address that has no certificate. If several match, the lowest row key wins. NULL if none does. */
const struct ks_member *member_index_find(const struct ks_group *group, enum member_proof proof,
                                          uint64_t mark, const struct addr *addr);
/* Iterates, in no order, over the members at that address without a certificate. previous starts as NULL. */
struct ks_member *member_index_next_at(const struct ks_group *group, const struct addr *addr,
                                       const struct ks_member *previous);

#endif
