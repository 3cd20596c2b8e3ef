/* branch_members.h - finds the members that new branches would disconnect through a name in their certificate.
 * branch_change_conflict checks only the identity that a member presents, because it sees one branch at a time. */
#ifndef SERVER_REST_BRANCH_MEMBERS_H
#define SERVER_REST_BRANCH_MEMBERS_H

#include "cluster/state/ks_state.h"
#include "server/rest/branch_input.h"

typedef void (*branch_disconnects_fn)(void *context, const struct branch_input *input,
                                      const struct ks_group *group, const struct member_record *member);
/* The inputs are sorted by identity. Reads all members that have a certificate, once. */
void branch_members_check(const struct ks_state *state, const struct branch_input *inputs, size_t count,
                          branch_disconnects_fn disconnects, void *context);

#endif
