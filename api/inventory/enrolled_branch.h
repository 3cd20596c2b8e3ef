/* enrolled_branch.h - presents a router that has an enrolled key or an enrolment token, but no branch row, as a
 * branch. Nothing is stored for it: its groups are those of its key or token whose member lists admit its address.
 * A row would fix its groups. */
#ifndef API_INVENTORY_ENROLLED_BRANCH_H
#define API_INVENTORY_ENROLLED_BRANCH_H

#include "storage/record_branch.h"

/* Describes the router without its groups. Its version is the creation time of its latest token. Returns false
 * if key is NULL or is not an enrolment. */
bool enrolled_branch_from_key(const struct psk_record *key, struct branch_record *out);
/* Adds the group to the router's groups if it admits the router, and returns whether it does. is_listed says that
 * the router is a member or absent there, which it can be with a shared key until it uses its token. */
bool enrolled_branch_add_group(struct branch_record *branch, const struct psk_record *key,
                               const struct group_record *group, bool is_listed);

#endif
