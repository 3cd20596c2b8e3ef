/* ks_admit.h - who may have a group's keys: the group's list, what proves the member, and whom an operator has put out. Asked when a
 * member comes (any server), and once more when its registration is applied: what was withdrawn at an earlier index of the log
 * counts there, whichever server took the registration. Pure. */
#ifndef CLUSTER_APPLY_KS_ADMIT_H
#define CLUSTER_APPLY_KS_ADMIT_H

#include "cluster/state/ks_state.h"

/* Of somebody who has proven itself in phase 1. */
struct ks_claim {
    const struct identity *identity;
    const struct addr *peer; /* where it comes from */
    enum member_proof proof;
    uint64_t tag;                 /* ks_proof_tag when it proved itself */
    uint64_t mark;                /* of its certificate (struct x509_seen); 0: none */
    const struct x509_path *cert; /* NULL or zeroed: none */
    struct member_protocol protocol;
};

/* Returns why a group does not accept that protocol, or NULL. ks_admits reports it as E_NOT_AUTHORIZED. */
const char *ks_protocol_refusal(const struct group_config *config, struct member_protocol protocol);

struct ks_claim ks_claim_of(const struct member_record *member); /* borrows; without tag and mark */

/* What proves a member of that address now: its pre-shared key, or all trust anchors with their lists. Another key or list, another tag;
 * 0: nothing does. A phase-1 SA is worth what its tag is. */
uint64_t ks_proof_tag(const struct ks_state *state, enum member_proof proof, const struct addr *peer);
/* A certificate proves a name; a pre-shared key those that it was given, and no other: whoever claims another one is known by the address that it
 * comes from, and so has no place but its own. Returns the identity that counts. Below ADMIT_LEVEL that is the claimed one. */
struct identity ks_known_as(const struct ks_state *state, enum member_proof proof, const struct addr *peer,
                            const struct identity *claimed);
/* Is the name one of those, as psk_record has them? "*.example.net" stands for all below it. */
bool ks_names_have(const char *names, const struct identity *identity);
/* E_OK. E_STALE: a key is not given that name any more. E_BAD_ID, E_NOT_AUTHORIZED (its address): the list has it not, or an address that it does not come from. E_BARRED: put out by an
 * operator. E_AUTH: what proved it counts no more, it may prove itself again. */
err_t ks_admits(const struct ks_state *state, const struct ks_group *group,
                const struct ks_claim *claim) MUST_USE;
/* As ks_admits, of somebody who has the group's keys already: what proved it may have been replaced since, but not withdrawn. */
err_t ks_keeps(const struct ks_state *state, const struct ks_group *group,
               const struct ks_claim *claim) MUST_USE;
/* How many other members of the group are proven by the same pre-shared key as the one at that address: a thief of it can come back as
 * any of them. *range: whose key it is. */
size_t ks_key_sharers(const struct ks_state *state, const struct ks_group *group, const struct addr *peer,
                      struct prefix *range);

#endif
