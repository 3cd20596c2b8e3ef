#include "cluster/access/credential.h"

#include <string.h>

#include "cluster/state/ks_write.h"
#include "proto/crypto/prf.h"

struct ks_claim ks_claim_of(const struct member_record *member)
{
    return (struct ks_claim){.identity = &member->identity,
                             .peer = &member->endpoint.addr,
                             .proof = member->proof,
                             .mark = member->proof_mark,
                             .cert = member_cert_path(member),
                             .protocol = member->protocol,
                             .key = member->key};
}

struct ks_claim ks_claim_of_holder(const struct holder_record *holder)
{
    return (struct ks_claim){.identity = &holder->identity,
                             .peer = &holder->addr,
                             .proof = holder->proof,
                             .mark = holder->proof_mark,
                             .cert = holder->path,
                             .protocol = holder->protocol,
                             .key = holder->key};
}

static uint64_t tag_of(const struct bytes *parts, size_t count)
{
    uint8_t digest[32];
    if (hash_parts(HASH_SHA256, parts, count, digest) != E_OK)
        return 0;
    struct reader r = reader_over(BYTES_OF(digest));
    uint64_t tag = read_u64(&r);
    return tag != 0 ? tag : 1;
}

uint64_t ks_proof_tag(const struct ks_state *state, enum member_proof proof, const struct addr *peer)
{
    struct bytes parts[2 * ANCHOR_MAX];
    size_t count = 0;
    if (proof == PROOF_PSK) {
        const struct psk_record *psk = ks_state_psk(state, peer);
        if (psk == NULL)
            return 0;
        struct row_key key = psk_row_key(&psk->peer);
        parts[count++] = row_key_bytes(&key);
        parts[count++] = (struct bytes){psk->psk.data, psk->psk.len};
        return tag_of(parts, count);
    }
    for (size_t i = 0; i < state->anchor_count; i++) {
        const struct anchor_record *anchor = &state->anchors[i]->record;
        parts[count++] = BYTES_OF(anchor->fingerprint);
        parts[count++] = BYTES_OF(anchor->crl_digest);
    }
    return proof == PROOF_CERT && count > 0 ? tag_of(parts, count) : 0;
}

struct key_ref ks_current_key(const struct ks_state *state, enum member_proof proof, const struct addr *peer)
{
    const struct psk_record *psk = proof == PROOF_PSK ? ks_state_psk(state, peer) : NULL;
    return psk != NULL ? (struct key_ref){.known = true, .bits = psk->peer.bits} : (struct key_ref){0};
}

bool ks_names_have(const char *names, const struct identity *identity)
{
    if (identity->type != ID_FQDN)
        return false;
    while (*names != '\0') {
        size_t len = strcspn(names, " ");
        if (len > 0 && name_covers((struct bytes){(const uint8_t *)names, len},
                                   (struct bytes){identity->data, identity->len}))
            return true;
        names += len + (names[len] == ' ' ? 1 : 0);
    }
    return false;
}

struct identity ks_known_as(const struct ks_state *state, enum member_proof proof, const struct addr *peer,
                            const struct identity *claimed)
{
    struct addr address;
    if (state->level >= ADMIT_LEVEL && proof == PROOF_PSK && identity_addr(claimed, &address) != E_OK) {
        const struct psk_record *psk = ks_state_psk(state, peer);
        if (psk == NULL || !ks_names_have(psk->names, claimed))
            return identity_from_addr(peer);
    }
    /* A member allocates only the used bytes of its identity, so it cannot be copied whole. */
    struct identity copy = {.type = claimed->type, .len = claimed->len};
    memcpy(copy.data, claimed->data, claimed->len);
    return copy;
}

size_t ks_key_sharers(const struct ks_state *state, const struct ks_group *group, const struct addr *peer,
                      struct prefix *range)
{
    const struct psk_record *psk = ks_state_psk(state, peer);
    const struct ks_member *member;
    size_t sharers = 0;
    *range = (struct prefix){0};
    if (psk == NULL)
        return 0;
    *range = psk->peer;
    if (range->bits == 8 * addr_len(peer))
        return 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;) {
        const struct addr *theirs = &member->record.endpoint.addr;
        sharers += !addr_equal(theirs, peer) && member->record.proof != PROOF_CERT &&
                   prefix_has(range, theirs) && ks_state_psk(state, theirs) == psk;
    }
    return sharers;
}
