/* policy_diff.h - the difference between two documents, as a list of edits with typed values.
 *
 * The list follows the order of the sections, and starts with the removed groups.
 *
 *   POLICY_GROUP      A group is added, removed or modified. An added group is followed by its ACL entries.
 *                     For a modified group, this edit is only a heading for the details that follow it:
 *     POLICY_SETTING      A setting has another value.
 *     POLICY_ACL_ENTRY    An entry is added or removed. A moved entry is both.
 *     POLICY_MEMBER_LIST  The group gains or loses its member list.
 *     POLICY_MEMBER       An entry is added or removed. The order of entries does not matter.
 *   POLICY_PSK        A key is added or removed, or it has another secret.
 *   POLICY_PSK_NAMES  A new or existing key authorizes other names.
 *   POLICY_ANCHOR     An anchor is added or removed, or it has another certificate or CRL.
 *   POLICY_SIGNING    The signing key has another type. */
#ifndef CLUSTER_POLICY_POLICY_DIFF_H
#define CLUSTER_POLICY_POLICY_DIFF_H

#include "cluster/policy/policy.h"

/* Two versions of an item. 'before' is NULL if it is added, and 'after' is NULL if it is removed. */
struct policy_edit {
    enum policy_part part;
    union policy_item before, after;
    const struct group_config *group_before, *group_after; /* for the details of a group */
};

/* The list borrows from both documents. A zeroed struct is an empty list. */
struct policy_diff {
    struct policy from, to; /* with all sections */
    struct policy_edit *edits;
    size_t edit_count, capacity;
    size_t change_count; /* the edits that are not headings; 0: the documents are equivalent */
    err_t err;           /* E_NO_MEMORY if the list is incomplete */
};

/* Lists what changes if a cluster that has 'from' is given 'to'. Close the list after E_NO_MEMORY too. */
err_t policy_diff_init(struct policy_diff *out, const struct policy *from, const struct policy *to);
void policy_diff_close(struct policy_diff *diff);
/* Appends one edit as it is. */
void policy_diff_append(struct policy_diff *diff, struct policy_edit edit);
/* Appends the edits between two versions of a group, either of which may be NULL. */
void policy_diff_groups(struct policy_diff *diff, const struct group_config *from,
                        const struct group_config *to);

/* Pairs the items of two documents' sections, whether or not they differ. Set 'from' and 'to', and zero the
 * rest. Groups come in the order of 'to', followed by those that only 'from' has. */
struct policy_pairs {
    const struct policy *from, *to;
    unsigned section;
    size_t from_index, to_index;
};
bool policy_diff_next_pair(struct policy_pairs *pairs, struct policy_edit *out); /* false at the end */
/* Whether the two items of such a pair are the same in every detail. */
bool policy_diff_is_unchanged(const struct policy_edit *pair);
/* Whether both items of a pair of keys exist and have the same secret. */
bool policy_diff_keeps_secret(const struct policy_edit *pair);
/* Whether both items of a pair of anchors exist and have the same certificate and chain. */
bool policy_diff_keeps_certificate(const struct policy_edit *pair);
/* Whether the edit stands for a modified group, as opposed to an added or removed one. */
bool policy_diff_is_heading(const struct policy_edit *edit);
/* Returns 'after', or 'before' if the item is removed. */
union policy_item policy_diff_item(const struct policy_edit *edit);

#endif
