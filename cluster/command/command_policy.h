/* command_policy.h - commands that change the policy, the signing key or branches. */
#ifndef CLUSTER_COMMAND_COMMAND_POLICY_H
#define CLUSTER_COMMAND_COMMAND_POLICY_H

#include "storage/record_revision.h"

struct cmd_group_set {
    const struct group_config *config; /* identified by name; command_decode allocates it */
};
struct cmd_group_delete {
    char name[GROUP_NAME_MAX];
};
struct cmd_psk_set {
    struct psk_record psk;
};
struct cmd_psk_delete {
    struct prefix peer;
};
struct cmd_signing_key {
    struct signing_record key; /* E_STALE unless version is the next; E_STATE: a KEK needs the previous key */
};
struct cmd_signing_kind {
    struct signing_kind kind; /* The primary creates a new key if the current one differs. */
};
struct cmd_anchor_set {
    struct anchor_record anchor; /* identified by name; apply sets changed_ms */
};
/* Not a policy change. E_STALE: the anchor no longer has this certificate and CRL. */
struct cmd_anchor_facts {
    char name[ANCHOR_NAME_MAX];
    uint8_t fingerprint[ANCHOR_DIGEST_LEN];
    uint8_t crl_digest[ANCHOR_DIGEST_LEN];
    struct anchor_facts facts;
    struct anchor_relations relations;
};
struct cmd_anchor_delete {
    char name[ANCHOR_NAME_MAX];
};
/* A staged part of a policy change: encoded commands of the types above, except SIGNING_KEY. */
struct cmd_policy_part {
    uint8_t change_id[POLICY_CHANGE_ID_LEN];
    uint16_t index;
    struct bytes blob;
};
struct cmd_policy_commit {
    uint8_t change_id[POLICY_CHANGE_ID_LEN];
    uint16_t part_count;
    uint64_t part_digest; /* of all parts: ks_staging_digest */
    uint64_t revision;    /* on which the change is based */
    uint8_t node_id[NODE_ID_LEN];
    enum revision_origin origin;
    char author[POLICY_AUTHOR_MAX];
    /* Keyed digests of the policy. Only the first revision uses 'before'. */
    uint8_t before[POLICY_DIGEST_LEN];
    uint8_t after[POLICY_DIGEST_LEN];
    struct bytes summary;
};
/* Encoded branch edits in branch_order(): those staged with POLICY_PART under this ID, then the ones here. */
struct cmd_branch_change {
    uint8_t id[POLICY_CHANGE_ID_LEN];
    uint16_t part_count;
    uint64_t part_digest;
    struct bytes edits;
};
struct cmd_policy_file {
    struct policy_file file; /* Apply sets loaded_ms. */
};

#endif
