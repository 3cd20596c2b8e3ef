/* policy_acl.h - matches the entries of two versions of a group's ACL. The first entry that matches a packet
 * decides, so order matters, and ACLs are compared as sequences. */
#ifndef CLUSTER_POLICY_POLICY_ACL_H
#define CLUSTER_POLICY_POLICY_ACL_H

#include "storage/record.h"

/* Sets positions[i] to the index that entry i of 'from' has in 'to', or to -1 if it is removed or moved. */
void policy_acl_align(const struct group_config *from, const struct group_config *to, int *positions);
/* Reverses the change from 'before' to 'after' in the group's ACL, which may have changed again since. An
 * entry is restored only if its position is unambiguous. Returns NULL, or the reason for failing. */
const char *policy_acl_reverse(const struct group_config *before, const struct group_config *after,
                               struct group_config *group);

#endif
