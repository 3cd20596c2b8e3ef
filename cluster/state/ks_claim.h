/* ks_claim.h - the identity of a peer, and the key or certificate that authenticated it. */
#ifndef CLUSTER_STATE_KS_CLAIM_H
#define CLUSTER_STATE_KS_CLAIM_H

#include "cluster/state/ks_state.h"

/* An authenticated peer. All pointers are borrowed. */
struct ks_claim {
    const struct identity *identity;
    const struct addr *peer;      /* its source address */
    enum member_proof proof;      /* the type of its credential */
    uint64_t tag;                 /* ks_claim_tag when it authenticated; needed only to register */
    uint64_t mark;                /* identifies its certificate in a CRL (struct x509_seen); 0: none */
    const struct x509_path *cert; /* NULL or zeroed: none */
    struct member_protocol protocol;
    struct key_ref key; /* the pre-shared key that it registered with; set only for holders */
};

struct ks_claim ks_claim_of(const struct member_record *member);
struct ks_claim ks_claim_of_holder(const struct holder_record *holder);
/* True if a holder claims a name under the key of a prefix, so that its address may pass to another router. */
bool ks_claim_has_pool_address(const struct ks_claim *claim);
/* Returns the peer's second identity: its address if it has a pre-shared key, or the host name in the subject
 * of its certificate. The result is empty if there is neither. */
struct identity ks_claim_alias(const struct ks_claim *claim);

/* Returns a digest of what authenticates a peer at this address now: its pre-shared key, or all trust anchors
 * with their CRLs. It is 0 if nothing does. An IKE SA can fetch keys only while its tag is current. */
uint64_t ks_claim_tag(const struct ks_state *state, enum member_proof credential_type,
                      const struct addr *peer);
/* Refers to the pre-shared key that authenticates this address now. It is unknown for other credentials. */
struct key_ref ks_claim_current_key(const struct ks_state *state, enum member_proof credential_type,
                                    const struct addr *peer);
/* Returns the identity that a credential authorizes. From ADMIT_LEVEL on, a pre-shared key authorizes only
 * the names that are listed with it, and a peer that claims another name is identified by its address. */
struct identity ks_claim_identity(const struct ks_state *state, enum member_proof credential_type,
                                  const struct addr *peer, const struct identity *claimed);

#endif
