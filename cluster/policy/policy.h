/* policy.h - a policy as a document. Start reading cluster/policy here.
 *
 * A policy has four sections: groups, pre-shared keys, trust anchors and the signing key type. A document
 * holds the policy of a file, of a request, or of the cluster at one revision. An absent section changes
 * nothing, but a section that omits an item removes it. An edited document becomes a revision in five steps
 * (docs/design/decisions/revisions.md), which server/policy drives:
 *
 *   1. policy_make builds the proposed document and the cluster's current one.
 *   2. If the cluster has changed since the author read the policy, policy_merge combines both changes.
 *   3. policy_diff lists the edits, each with the value before and after it. policy_readmit and
 *      policy_outdated find those that restore withdrawn access.
 *   4. policy_verify checks that the cluster can adopt the result. A dry run ends here, with policy_preview.
 *   5. policy_propose commits the edits, which policy_commands encodes and policy_text describes.
 *
 * Each revision stores the values that it replaced, and policy_history reads them back as edits. A rollback
 * returns to an earlier revision, and an undo reverses a single one. Both build a document from those edits
 * and continue at step 3. In this module, "key" alone means a pre-shared key, and a peer is a router that
 * tries to register. A group_config calls its ACL entries "selectors" and its member list "rules". A grant
 * is a part of a change that may admit more peers, such as a new key or member entry (policy_grants.h).
 *
 * Only the last two rows below read the store or propose commands; the others perform no I/O. Errors that end
 * a comment are those that the function can return. Each file calls only those listed before it:
 *
 *   documents     policy, policy_make, member_set, policy_acl
 *   differences   policy_diff, policy_grants, policy_text, policy_commands
 *   checks        policy_crl, policy_verify, policy_names, policy_preview
 *   merging       policy_fingerprint, policy_merge, policy_crl_merge
 *   history       policy_history, policy_undo, policy_readmit, policy_outdated
 *   replication   policy_propose, policy_file */
#ifndef CLUSTER_POLICY_POLICY_H
#define CLUSTER_POLICY_POLICY_H

#include <stdio.h>

#include "storage/record_revision.h"

enum {
    POLICY_MAC_LEN = POLICY_DIGEST_LEN,
    POLICY_TEXT_MAX = 256,       /* bytes with NUL of one message */
    POLICY_PSK_MANY = 500,       /* With more keys than this, a change avoids processing all of them. */
    POLICY_PSK_ADVISED_MIN = 20, /* A secret of fewer bytes causes the warning below. */
};
#define POLICY_PSK_SHORT "the pre-shared key is short and could be guessed; use at least 20 random characters"
/* Formats the cause of an error into why, and evaluates to the error. */
#define POLICY_ERROR(err, why, ...) (snprintf(why, POLICY_TEXT_MAX, __VA_ARGS__), (err))

/* A document holds no secret in cleartext, so keys are compared by their MACs. */
struct policy_psk {
    struct prefix peer;
    uint8_t mac[POLICY_MAC_LEN]; /* over the prefix and the secret */
    struct wrapped psk;
    char names[PSK_NAMES_MAX]; /* the names that its users may claim, separated by spaces */
};

struct policy {
    bool has_groups, has_psks, has_anchors, has_signing; /* false: the section is absent */
    struct group_config *groups;                         /* in the author's order */
    size_t group_count;
    struct policy_psk *psks; /* sorted by prefix; without enrolled keys and those of branches */
    size_t psk_count;
    struct anchor_record *anchors; /* sorted by name */
    size_t anchor_count;
    uint8_t *der; /* holds the anchors' certificates and CRLs */
    size_t der_len;
    struct signing_kind signing; /* the type of the key that signs rekeys */
    uint64_t named_revision;     /* a file's revision setting; 0: none */
};

/* The kinds of item. The first four make up the sections, and the others are details of a group or a key. */
enum policy_part {
    POLICY_GROUP,
    POLICY_PSK,
    POLICY_ANCHOR,
    POLICY_SIGNING,
    POLICY_SETTING,
    POLICY_ACL,
    POLICY_ACL_ENTRY,
    POLICY_MEMBER_LIST,
    POLICY_MEMBER,
    POLICY_PSK_NAMES,
};
enum { POLICY_SECTION_COUNT = POLICY_SIGNING + 1 };

/* A borrowed item. The policy_part that accompanies it says which field is valid. */
union policy_item {
    const void *any; /* NULL: there is no such item */
    const struct group_config *group;
    const struct policy_psk *psk; /* also for POLICY_PSK_NAMES */
    const struct anchor_record *anchor;
    const struct signing_kind *signing;
    const struct group_setting *setting;
    const struct selector *acl_entry;
    const struct member_rule *member; /* for POLICY_MEMBER_LIST, the first entry */
};
#define POLICY_ITEM(pointer) ((union policy_item){pointer})

/* Allocates a document with four empty sections of these capacities. Returns NULL if memory is short. */
struct policy *policy_new(size_t groups, size_t psks, size_t anchors, size_t der_size);
/* The same, with capacity for all items of two documents. */
struct policy *policy_new_for(const struct policy *a, const struct policy *b);
/* Returns how many bytes of policy.der these anchors need. */
size_t policy_der_size(const struct anchor_record *anchors, size_t count);
/* Appends a copy of the item, unless it is NULL. */
void policy_add(struct policy *policy, enum policy_part section, union policy_item item);
/* Returns a document that has only copies of these sorted anchors, or NULL if memory is short. */
struct policy *policy_of_anchors(const struct anchor_record *anchors, size_t count);
/* Copies policy.der again, after the caller has pointed anchors at other certificates or CRLs. After
 * E_NO_MEMORY, the document can only be freed. */
err_t policy_own_anchors(struct policy *policy);
/* Returns the document without its CRLs. The result borrows from both arguments. */
struct policy policy_without_crls(const struct policy *policy, struct anchor_record anchors[ANCHOR_MAX]);
/* Sorts a new document. If err is not E_OK, or if a key or an anchor occurs twice (E_DUPLICATE), it frees the
 * document, sets it to NULL and returns the error. */
err_t policy_finish(struct policy **policy, err_t err);
err_t policy_append_keys(struct policy *to, const struct policy *from); /* E_DUPLICATE */
void policy_free(struct policy *policy);                                /* accepts NULL */
/* Returns the document with its absent sections taken from 'current'. The result borrows from both. */
struct policy policy_complete(const struct policy *policy, const struct policy *current);

/* Orders items by what identifies them: a group's identity, a key's prefix or an anchor's name. */
int policy_item_order(enum policy_part section, union policy_item a, union policy_item b);
int policy_identity_order(const struct identity *a, const struct identity *b);
/* These return NULL if there is no such item. policy_find returns the document's own version of an item. */
union policy_item policy_item_at(const struct policy *policy, enum policy_part section, size_t index);
union policy_item policy_find(const struct policy *policy, enum policy_part section, union policy_item item);
const struct group_config *policy_find_group(const struct policy *policy, const struct identity *identity);
struct group_config *policy_find_group_named(const struct policy *policy, const char *name);
const struct policy_psk *policy_find_psk(const struct policy *policy, const struct prefix *peer);
/* Returns the key with the longest prefix that is wider than 'peer' and contains it, or NULL. */
const struct policy_psk *policy_find_enclosing_psk(const struct policy *policy, const struct prefix *peer);

#endif
