/* policy_fingerprint.h - a digest of each item of a document. The cluster stores the fingerprint of each
 * server's file instead of its content, which is enough to find out later which items were edited.
 *
 * A fingerprint is a sorted array of entries of POLICY_FINGERPRINT_LEN bytes. The first half of an entry is a
 * hash that identifies the item, and the second is a hash of its value. Whatever is hashed is therefore a
 * stored format, including the output of setting_format and member_rule_format. */
#ifndef CLUSTER_POLICY_POLICY_FINGERPRINT_H
#define CLUSTER_POLICY_POLICY_FINGERPRINT_H

#include "cluster/policy/policy.h"

constexpr uint64_t FINGERPRINT_ABSENT = UINT64_MAX; /* the hash of an item that does not exist */

/* Space for encoding groups, which is too large for the stack. */
struct fingerprint_scratch {
    struct group_config group;
    uint8_t encoded[RECORD_LEN_MAX];
};

/* The caller frees *out. E_LIMIT: the document has more than POLICY_FINGERPRINT_MAX items. E_NO_MEMORY. */
err_t policy_fingerprint(const struct policy *policy, uint8_t **out, size_t *len);
/* Hashes an item's value. For a detail of a group, 'group' is that group; otherwise it is ignored. For
 * POLICY_ACL and POLICY_MEMBER_LIST, the item is the group too. */
uint64_t policy_fingerprint_hash(struct fingerprint_scratch *scratch, enum policy_part part,
                                 const struct group_config *group, union policy_item item);
/* Returns the hash that the fingerprint records for the item. */
uint64_t policy_fingerprint_find(struct bytes fingerprint, enum policy_part part,
                                 const struct group_config *group, union policy_item item);

#endif
