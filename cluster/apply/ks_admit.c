#include "cluster/apply/ks_admit.h"

#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/access/bars.h"
#include "cluster/apply/ks_apply.h"
#include "proto/crypto/prf.h"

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

struct ks_claim ks_claim_of(const struct member_record *member)
{
    return (struct ks_claim){.identity = &member->identity,
                             .peer = &member->endpoint.addr,
                             .proof = member->proof,
                             .cert = member_cert_path(member),
                             .protocol = member->protocol};
}

const char *ks_protocol_refusal(const struct group_config *config, struct member_protocol protocol)
{
    if (config->protocol == (protocol.gikev2 ? GROUP_PROTOCOL_GDOI : GROUP_PROTOCOL_GIKEV2))
        return protocol.gikev2 ? "the group does not allow G-IKEv2" : "the group allows only G-IKEv2";
    return config->require_ppk && !protocol.has_ppk ? "the group requires a post-quantum pre-shared key"
                                                    : NULL;
}

/* An address as identity must be the one that the member comes from: with pre-shared keys it is what proves the key, else one member could
 * register as another whose key it has not, with certificates RFC 4945 3.1.1 wants it. A certificate with a name proves no address: the
 * group's list must have the name. */
static err_t is_listed(const struct ks_state *state, const struct ks_group *group,
                       const struct ks_claim *claim)
{
    static const struct addr nowhere;
    struct addr claimed;
    bool is_name = identity_addr(claim->identity, &claimed) != E_OK;
    struct branch_record branch;
    if (ks_protocol_refusal(&group->record.config, claim->protocol) != NULL)
        return E_NOT_AUTHORIZED;
    if (ks_branch_of(state, claim, &branch)) {
        bool as_router =
            claim->identity->type == ID_DER_ASN1_DN || (claim->cert != NULL && claim->cert->router_only);
        if (!ks_branch_allows(state, &branch, group->record.id, claim->proof) ||
            (as_router && !group->record.config.router_certificates))
            return E_BAD_ID;
        return is_name || addr_equal(&claimed, claim->peer) ? E_OK : E_NOT_AUTHORIZED;
    }
    if (is_name && claim->proof == PROOF_CERT)
        return ks_config_allows(&group->record.config, claim->identity, claim->cert, &nowhere) == E_OK
                   ? E_OK
                   : E_BAD_ID;
    err_t err = ks_config_allows(&group->record.config, claim->identity, claim->cert, claim->peer);
    if (err != E_OK || is_name)
        return err;
    return addr_equal(&claimed, claim->peer) ? E_OK : E_NOT_AUTHORIZED;
}

static bool may_claim(const struct ks_state *state, const struct ks_claim *claim)
{
    struct identity known = ks_known_as(state, claim->proof, claim->peer, claim->identity);
    return identity_equal(&known, claim->identity);
}

err_t ks_admits(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim)
{
    if (bars_match(state, group, claim))
        return E_BARRED;
    if (!may_claim(state, claim))
        return E_STALE;
    err_t err = is_listed(state, group, claim);
    if (err != E_OK)
        return err;
    return claim->tag == ks_proof_tag(state, claim->proof, claim->peer) ? E_OK : E_AUTH;
}

/* A key that was only replaced keeps its member: it needs the new one when it comes again. */
static bool is_proven(const struct ks_state *state, const struct ks_claim *claim)
{
    if (claim->proof == PROOF_CERT && state->level >= REVOCATION_LEVEL)
        return state->anchor_count != 0;
    return may_claim(state, claim) && (ks_state_psk(state, claim->peer) != NULL ||
                                       (claim->proof != PROOF_PSK && state->anchor_count != 0));
}

err_t ks_keeps(const struct ks_state *state, const struct ks_group *group, const struct ks_claim *claim)
{
    if (bars_match(state, group, claim))
        return E_BARRED;
    err_t err = is_listed(state, group, claim);
    return err != E_OK || is_proven(state, claim) ? err : E_AUTH;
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

/* ---- apply ---- */

err_t ks_apply_member_admitted(struct ks_apply *a, const struct cmd_member_admitted *c)
{
    const struct cmd_member_registered *r = &c->registered;
    const struct ks_group *group = ks_state_group(a->state, r->group_id);
    struct ks_claim claim = {&r->identity,  &r->endpoint.addr, c->proof,   c->proof_tag,
                             c->proof_mark, &c->path,          c->protocol};
    err_t err = group != NULL ? ks_admits(a->state, group, &claim) : E_UNKNOWN_GROUP;
    if (err != E_OK)
        return err;
    return ks_member_register(a, c);
}

err_t ks_apply_member_revoked(struct ks_apply *a, const struct cmd_member_revoked *c)
{
    struct ks_group *group = ks_group_at(a->state, c->group_id);
    const struct ks_member *member = group != NULL ? ks_group_member(group, &c->identity) : NULL;
    if (member == NULL)
        return E_NOT_FOUND;
    if (member->record.proof_mark != c->proof_mark)
        return E_STALE;
    a->result->group = group;
    a->result->group_id = c->group_id;
    IGNORE(ks_member_drop(a, group, &c->identity));
    apply_request_eviction(a, group);
    return E_OK;
}

bool ks_lost_access(const struct ks_state *state, const struct ks_group *group,
                    const struct member_record *member)
{
    struct ks_claim claim = ks_claim_of(member);
    return is_listed(state, group, &claim) != E_OK || !is_proven(state, &claim);
}

size_t ks_admit_sweep(struct ks_apply *a, struct ks_group *group)
{
    const struct ks_member *member;
    size_t lost = 0;
    if (a->state->level < ADMIT_LEVEL)
        return 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        if (ks_lost_access(a->state, group, &member->record))
            lost += ks_member_drop(a, group, &member->record.identity);
    if (lost > 0)
        apply_request_eviction(a, group);
    return lost;
}
