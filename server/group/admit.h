/* admit.h - registration of an authenticated peer, for any key protocol: authorize it, offer the policy,
 * commit, and only then release keys (I1). These functions log their decisions. */
#ifndef SERVER_GROUP_ADMIT_H
#define SERVER_GROUP_ADMIT_H

#include "server/group/group.h"

/* What the key protocol established about a peer. */
struct group_peer {
    struct identity claimed;
    struct identity identity; /* the one that its credentials authorize (ks_claim_identity) */
    struct endpoint endpoint;
    enum member_proof proof;
    uint64_t proof_tag; /* ks_claim_tag when authentication began */
    struct x509_seen certificate;
    enum peer_level level;
    struct member_protocol protocol;
    uint64_t crl_version; /* ledger_record.crl_version if its receipt is from after that CRL */
};

/* The version of a group's keys that a peer was offered. */
struct admit_offer {
    uint32_t group_id, generation, seq;
};

enum admit_result {
    ADMIT_GRANTED,
    ADMIT_DENIED,
    ADMIT_NO_CAPACITY, /* no member slot or sender ID is available */
    ADMIT_STALE,       /* a rekey superseded the offer; the peer must start again */
    ADMIT_RETRY,       /* a temporary failure; send nothing and accept a retransmission */
};

/* Counts and logs a peer for whose address there is no credential. */
void admit_log_unknown_peer(struct core *core, const struct addr *peer);

/* Authorizes the peer for a group and returns its policy, without keys. *policy must be zeroed. */
enum admit_result admit_begin(struct core *core, const struct group_peer *peer, const struct identity *wanted,
                              struct admit_offer *offer, struct group_policy *policy);

/* A registration and its keys. It is valid only during the callback. */
struct admit_grant {
    const struct ks_group *group;
    const struct ks_member *member; /* NULL without quorum */
    struct group_policy *policy;
    uint32_t seq; /* the latest rekey that the policy includes */
    uint64_t registered_ms;
};
/* grant is set only with ADMIT_GRANTED. */
typedef void (*admit_done_fn)(void *context, enum admit_result result, const struct admit_grant *grant);
/* Authorizes the peer again and registers it. Calls done exactly once, possibly before returning. sender_ids is
 * the number that the peer requested (cmd_member_registered.sid_request). */
void admit_commit(struct core *core, const struct group_peer *peer, const struct admit_offer *offer,
                  uint16_t sender_ids, admit_done_fn done, void *context);

/* Records an encoded status report and writes the reply. Returns false if no reply is to be sent. */
bool member_status_report(struct core *core, const struct identity *sender, const struct x509_path *cert,
                          const struct addr *from, struct bytes data, struct writer *reply);
/* Records that an authenticated peer refuses this cluster (proto/group/cluster_refusal.h). */
void member_status_refuses_cluster(struct core *core, const struct addr *from);
/* Records that a member does not support its group's policy. */
void member_status_quarantine(struct core *core, const struct identity *sender, const struct x509_path *cert,
                              struct bytes data);

#endif
