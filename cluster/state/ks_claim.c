#include "cluster/state/ks_claim.h"

#include <string.h>

#include "cluster/state/ks_psk.h"
#include "proto/wire/subject_text.h"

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

bool ks_claim_has_pool_address(const struct ks_claim *claim)
{
    return claim->proof == PROOF_PSK && claim->key.known && claim->key.bits < 8 * addr_len(claim->peer) &&
           identity_addr(claim->identity, &(struct addr){0}) != E_OK;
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

struct identity ks_claim_alias(const struct ks_claim *claim)
{
    const struct identity *identity = claim->identity;
    struct identity alias = {.type = ID_FQDN};
    struct bytes host;
    if (claim->proof == PROOF_PSK)
        return identity_from_addr(claim->peer);
    if (identity->type == ID_DER_ASN1_DN && claim->cert != NULL && claim->cert->host_in_subject &&
        subject_host((struct bytes){identity->data, identity->len}, &host)) {
        alias.len = (uint8_t)host.len;
        memcpy(alias.data, host.data, host.len);
    }
    return alias;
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

uint64_t ks_claim_tag(const struct ks_state *state, enum member_proof credential_type,
                      const struct addr *peer)
{
    struct bytes parts[3 * ANCHOR_MAX];
    size_t count = 0;
    if (credential_type == PROOF_PSK) {
        const struct psk_record *psk = ks_psk_for_peer(state, peer);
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
        if (anchor->chain.len != 0)
            parts[count++] = BYTES_OF(state->anchors[i]->chain_digest);
    }
    return credential_type == PROOF_CERT && count > 0 ? tag_of(parts, count) : 0;
}

struct key_ref ks_claim_current_key(const struct ks_state *state, enum member_proof credential_type,
                                    const struct addr *peer)
{
    const struct psk_record *psk = credential_type == PROOF_PSK ? ks_psk_for_peer(state, peer) : NULL;
    return psk != NULL ? (struct key_ref){.known = true, .bits = psk->peer.bits} : (struct key_ref){0};
}

struct identity ks_claim_identity(const struct ks_state *state, enum member_proof credential_type,
                                  const struct addr *peer, const struct identity *claimed)
{
    struct addr address;
    if (state->level >= ADMIT_LEVEL && credential_type == PROOF_PSK &&
        identity_addr(claimed, &address) != E_OK) {
        const struct psk_record *psk = ks_psk_for_peer(state, peer);
        if (psk == NULL || !ks_psk_names_cover(psk->names, claimed))
            return identity_from_addr(peer);
    }
    return ks_member_copy_identity(claimed);
}
