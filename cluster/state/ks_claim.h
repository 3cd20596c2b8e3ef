/* credential.h - who a peer is, and which key or certificate authenticated it. Pure. */
#ifndef CLUSTER_ACCESS_CREDENTIAL_H
#define CLUSTER_ACCESS_CREDENTIAL_H

#include "cluster/state/ks_state.h"

/* An authenticated peer. All pointers are borrowed. */
struct ks_claim {
    const struct identity *identity;
    const struct addr *peer; /* its source address */
    enum member_proof proof;
    uint64_t tag;                 /* ks_proof_tag when it authenticated; needed only to register */
    uint64_t mark;                /* of its certificate (struct x509_seen); 0: none */
    const struct x509_path *cert; /* NULL or zeroed: none */
    struct member_protocol protocol;
    struct key_ref key; /* of a recorded holder */
};

struct ks_claim ks_claim_of(const struct member_record *member);
struct ks_claim ks_claim_of_holder(const struct holder_record *holder);

/* Returns a digest of what authenticates a peer at this address now: its pre-shared key, or all trust anchors
 * with their CRLs. It is 0 if nothing does. An IKE SA can fetch keys only while its tag is current. */
uint64_t ks_proof_tag(const struct ks_state *state, enum member_proof proof, const struct addr *peer);
/* Refers to the pre-shared key that authenticates this address now. It is unknown for other credentials. */
struct key_ref ks_current_key(const struct ks_state *state, enum member_proof proof, const struct addr *peer);
/* Returns the identity that a credential authorizes. A pre-shared key authorizes only the names that are listed
 * with it, and a peer that claims another name is identified by its address. Below ADMIT_LEVEL, any name counts. */
struct identity ks_known_as(const struct ks_state *state, enum member_proof proof, const struct addr *peer,
                            const struct identity *claimed);
/* Whether psk_record.names covers the identity. */
bool ks_names_have(const char *names, const struct identity *identity);
/* Counts the other members that use the same pre-shared key as the peer, which could return as any of them.
 * *range receives the prefix of that key. */
size_t ks_key_sharers(const struct ks_state *state, const struct ks_group *group, const struct addr *peer,
                      struct prefix *range);

#endif
