/* policy_internal.h - what policy_*.c share. */
#ifndef CLUSTER_POLICY_POLICY_INTERNAL_H
#define CLUSTER_POLICY_POLICY_INTERNAL_H

#include "base/compiler.h"
#include "cluster/command/command.h"
#include "cluster/policy/member_set.h"
#include "cluster/policy/policy.h"
#include "cluster/policy/policy_history.h"
#include "storage/group_setting.h"
#include "storage/store.h"

/* An empty document with room for so many. E_NO_MEMORY: *out is NULL. */
err_t policy_room(struct policy **out, size_t groups, size_t psks, size_t anchors, size_t der) MUST_USE;
/* Copies the anchor, with complete facts, into at most policy_anchor_len bytes at *der, and advances *der. */
size_t policy_anchor_len(const struct anchor_record *anchor);
void policy_add_anchor(struct policy *policy, const struct anchor_record *anchor, uint8_t **der);
err_t policy_add_wrapped(const struct policy_maker *maker, struct policy *policy,
                         const struct psk_record *record) MUST_USE;
void policy_sort(struct policy *policy); /* keys by peer, anchors by name */
int policy_psk_order(const struct policy_psk *a, const struct policy_psk *b);
bool policy_psk_equal(const struct policy_psk *a,
                      const struct policy_psk *b); /* of one peer: key and names */

/* ---- differences: policy_compare.c ---- */
struct policy_text *policy_changes_new(void); /* none; NULL: out of memory */
void PRINTF_LIKE(5, 6) policy_change_add(struct policy_text *changes, enum policy_part part, char sign,
                                         const char *group, const char *text, ...);
enum { POLICY_SIGNING_TEXT_MAX = 24 };
const char *policy_signing_format(const struct signing_kind *kind, char out[POLICY_SIGNING_TEXT_MAX]);
const struct group_config *policy_find_group(const struct policy *policy,
                                             const struct identity *identity); /* or NULL */
/* These return NULL if the policy has no such element. */
const struct policy_psk *policy_psk_enclosing(const struct policy *policy, const struct prefix *peer);
const struct anchor_record *policy_anchor_of(const struct policy *policy, const char *name);
/* Collects all that 'list' adds, however much that is. The caller frees *out. */
typedef void (*policy_list_fn)(struct policy_text *changes, const struct policy *from,
                               const struct policy *to);
err_t policy_list_all(policy_list_fn list, const struct policy *from, const struct policy *to,
                      struct policy_text **out) MUST_USE;

/* Whether two anchors have the same subject and key, as after a renewal. */
bool policy_same_ca(const struct anchor_record *a, const struct anchor_record *b);
/* E_CONFIG if 'to' trusts the CA of 'old' with older CRLs or without them. */
err_t policy_crl_check_against(const struct ks_state *state, const struct anchor_record *old,
                               const struct policy *to, char why[POLICY_TEXT_MAX]) MUST_USE;

/* As policy_history_read, and shows the visitor each command that reverses a later revision, newest revision first. groups
 * has the groups as they are before that command. An error of the visitor ends the walk. */
typedef err_t (*policy_visit_fn)(void *context, uint64_t revision, const struct command *back,
                                 const struct policy *groups);
err_t policy_walk_back(const struct policy_history *history, struct store_txn *txn, uint64_t revision,
                       policy_visit_fn visit, void *context, struct policy **out) MUST_USE;

/* ---- the commands of an act: policy_parts.c ---- */
struct policy_parts {
    size_t count;
    struct bytes blobs[POLICY_PART_MAX]; /* heap */
};
/* What leads from one document to another, both with all sections. E_UNSUPPORTED (above level), E_LIMIT,
 * E_NO_MEMORY; *out is to be closed in any case. */
err_t policy_parts_make(const struct policy *from, const struct policy *to, uint32_t level,
                        const uint8_t node_id[NODE_ID_LEN], struct policy_parts *out) MUST_USE;
void policy_parts_close(struct policy_parts *parts);
size_t policy_der_len(const struct policy *policy);
/* A copy of 'policy' that has the sections of 'now' where it has none. */
err_t policy_fill(const struct policy *policy, const struct policy *now, struct policy **out) MUST_USE;

/* Lists each ACL entry that is removed or added; a moved entry is both. from is NULL for a new group. */
void policy_compare_acl(struct policy_text *changes, const struct group_config *from,
                        const struct group_config *to);
/* Sets positions[i] to the index that ACL entry i of 'from' has in 'to', or to -1 if it is removed or moved. */
void policy_acl_align(const struct group_config *from, const struct group_config *to, int *positions);
/* Whether two edits of an ACL add, remove or move the same entry. */
bool policy_acl_edits_overlap(const struct group_config *from, const struct group_config *to,
                              const struct group_config *other_from, const struct group_config *other_to);
/* Reverses the edit from 'before' to 'after' in the group's ACL. Returns NULL, or why that is impossible. */
const char *policy_acl_reverse(const struct group_config *before, const struct group_config *after,
                               struct group_config *group);

#endif
