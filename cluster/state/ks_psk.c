#include "cluster/state/ks_psk.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct prefix ks_psk_prefix(const struct addr *addr, unsigned bits)
{
    struct prefix prefix = {.addr = *addr, .bits = (uint8_t)bits};
    for (size_t i = bits / 8; i < addr_len(addr); i++)
        prefix.addr.bytes[i] &= i == bits / 8 ? (uint8_t)(0xff00U >> bits % 8) : 0;
    return prefix;
}

struct ks_psk *ks_psk_find(const struct ks_state *state, const struct prefix *peer)
{
    struct row_key key = psk_row_key(peer);
    return map_find(&state->psks, row_key_bytes(&key));
}

err_t ks_psk_find_or_add(struct ks_state *state, const struct prefix *peer, struct ks_psk **out)
{
    *out = ks_psk_find(state, peer);
    if (*out != NULL)
        return E_OK;
    struct row_key key = psk_row_key(peer);
    struct ks_psk *psk = calloc(1, sizeof(*psk));
    if (psk == NULL)
        return E_NO_MEMORY;
    assert(key.len <= sizeof(psk->key));
    memcpy(psk->key, key.data, key.len);
    psk->key_len = (uint8_t)key.len;
    psk->record.peer = *peer;
    psk->psk_changes_before = state->psk_changes;
    err_t err = map_insert(&state->psks, (struct bytes){psk->key, psk->key_len}, psk);
    if (err == E_OK)
        *out = psk;
    else
        free(psk);
    return err;
}

/* This takes one lookup for each prefix length, so at most 129, whatever the number of keys. */
const struct psk_record *ks_psk_for_peer(const struct ks_state *state, const struct addr *peer)
{
    unsigned len = (unsigned)addr_len(peer) * 8;
    if (len == 0 || state->psks.count == 0)
        return NULL;
    for (unsigned bits = len + 1; bits-- > 0;) {
        struct prefix prefix = ks_psk_prefix(peer, bits);
        const struct ks_psk *psk = ks_psk_find(state, &prefix);
        if (psk != NULL && psk->record.psk.len != 0)
            return &psk->record;
    }
    return NULL;
}

bool ks_psk_next_name(const char **names, struct bytes *out)
{
    *names += strspn(*names, " ");
    *out = (struct bytes){(const uint8_t *)*names, strcspn(*names, " ")};
    *names += out->len;
    return out->len > 0;
}

bool ks_psk_names_cover(const char *names, const struct identity *identity)
{
    for (struct bytes name; identity->type == ID_FQDN && ks_psk_next_name(&names, &name);)
        if (name_covers(name, (struct bytes){identity->data, identity->len}))
            return true;
    return false;
}

bool ks_psk_is_used_by(const struct ks_state *state, const struct psk_record *psk, const struct ks_member *m)
{
    return m->record.proof != PROOF_CERT && psk != NULL && prefix_has(&psk->peer, &m->record.endpoint.addr) &&
           ks_psk_for_peer(state, &m->record.endpoint.addr) == psk;
}

size_t ks_psk_count_sharers(const struct ks_state *state, const struct ks_group *group,
                            const struct addr *peer, struct prefix *range)
{
    const struct psk_record *psk = ks_psk_for_peer(state, peer);
    const struct ks_member *member;
    size_t sharers = 0;
    *range = psk != NULL ? psk->peer : (struct prefix){0};
    if (psk == NULL || range->bits == 8 * addr_len(peer))
        return 0;
    for (size_t at = 0; (member = map_next(&group->members, &at)) != NULL;)
        sharers += !addr_equal(&member->record.endpoint.addr, peer) && ks_psk_is_used_by(state, psk, member);
    return sharers;
}

const struct psk_record *ks_psk_enrolled(const struct ks_state *state, const struct addr *member)
{
    struct prefix peer = {.addr = *member, .bits = (uint8_t)(addr_len(member) * 8)};
    const struct ks_psk *psk = ks_psk_find(state, &peer);
    return psk != NULL && psk->record.enrolment.is_set ? &psk->record : NULL;
}

const struct psk_record *ks_psk_next_of_router(const struct ks_state *state, uint64_t router_id, size_t *at)
{
    const struct ks_psk *psk;
    while (router_id != 0 && (psk = map_next(&state->psks, at)) != NULL)
        if (psk->record.router_id == router_id)
            return &psk->record;
    return NULL;
}

err_t ks_psk_check_token(const struct enrolment *token, const uint8_t request_mac[ENROL_MAC_LEN],
                         uint64_t now_ms)
{
    if (token->used)
        return memcmp(token->used_by, request_mac, ENROL_MAC_LEN) == 0 ? E_EXISTS : E_REPLAY;
    return token->expires_ms <= now_ms ? E_EXPIRED : E_OK;
}

static struct bytes psk_context(const struct ks_state *state, const struct prefix *peer,
                                uint8_t out[WRAP_CONTEXT_MAX])
{
    struct row_key key = psk_row_key(peer);
    return ks_state_wrap_context(state, 0, WRAP_PSK, row_key_bytes(&key), out);
}

err_t ks_psk_seal(const struct ks_state *state, const struct wrap_key *wrap, const struct rng *rng,
                  const struct prefix *peer, struct bytes psk, struct psk_record *out)
{
    uint8_t context[WRAP_CONTEXT_MAX];
    *out = (struct psk_record){.peer = *peer};
    return keywrap_seal(wrap, rng, psk_context(state, peer, context), psk, &out->psk);
}

err_t ks_psk_open(const struct ks_state *state, const struct wrap_key *wrap, const struct psk_record *record,
                  struct secret *out)
{
    uint8_t context[WRAP_CONTEXT_MAX];
    return keywrap_open(wrap, psk_context(state, &record->peer, context), &record->psk, out);
}
