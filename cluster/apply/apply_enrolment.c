/* apply_enrolment.c - issues and redeems the one-time tokens with which members fetch pre-shared keys. */
#include <string.h>

#include "cluster/access/removals.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/branch_change.h"
#include "cluster/apply/handlers.h"
#include "cluster/state/ks_psk.h"

/* A key from an earlier enrolment stays valid until the new token is used. */
err_t ks_apply_enrol_set(struct ks_apply *a, const struct cmd_enrol_set *c)
{
    struct ks_psk *psk;
    size_t len = addr_len(&c->peer.addr);
    if (len == 0 || c->peer.bits != len * 8)
        return E_RANGE;
    if (ks_state_group(a->state, c->enrolment.group_id) == NULL)
        return E_UNKNOWN_GROUP;
    if (ks_psk_enrolled(a->state, &c->peer.addr) == NULL && !bars_have_room(a->state, 1))
        return E_FULL; /* Each enrolment reserves a bar, so that the router can always be removed. */
    const struct identity branch = identity_from_addr(&c->peer.addr);
    bool readmits = a->state->level >= REMOVALS_LEVEL && removals_cover(a->state, &branch);
    if (readmits && c->keeps_removal)
        return E_NOT_AUTHORIZED;
    if (readmits && a->state->branches.count == BRANCH_MAX)
        return E_FULL;
    err_t err = ks_psk_find_or_add(a->state, &c->peer, &psk);
    if (err != E_OK)
        return err;
    if (psk->record.psk.len != 0 && !psk->record.enrolment.is_set)
        return E_EXISTS; /* The address has a key that did not come from an enrolment. */
    psk->record.enrolment = c->enrolment;
    psk->record.enrolment.is_set = true;
    psk->record.enrolment.used = false;
    a->result->changed = true;
    ks_write_psk(a, psk);
    return readmits ? branch_change_readmit(a, &branch, c->enrolment.group_id) : E_OK;
}

/* The new key belongs to the token's group alone, so the address loses the other groups of the key that it replaces. */
static void bind_key(struct ks_apply *a, struct psk_record *key)
{
    const uint32_t group_id = key->enrolment.group_id;
    const struct identity identity = identity_from_addr(&key->peer.addr);
    const bool is_branch = ks_branch_find(a->state, &identity, &(struct branch_record){});
    for (size_t i = 0; i < key->binding.count && !is_branch; i++)
        if (key->binding.groups[i] != group_id && ks_state_group(a->state, key->binding.groups[i]) != NULL)
            revoke_report(a, ks_state_mutable_group(a->state, key->binding.groups[i]),
                          &(struct revoke_scope){});
    key->binding = (struct key_binding){.count = 1, .groups = {group_id}};
}

/* A router normally has one agent in a group, so another key for that group is that of an address which it has
 * left. The sibling has just been proved to be in use. */
static void unlink_previous_address(struct ks_apply *a, const struct psk_record *key,
                                    const struct psk_record *sibling)
{
    const struct psk_record *other;
    for (size_t at = 0; (other = ks_psk_next_of_router(a->state, key->router_id, &at)) != NULL;) {
        if (other == key || other == sibling || !key_binding_has(&other->binding, key->enrolment.group_id))
            continue;
        struct ks_psk *previous = ks_psk_find(a->state, &other->peer);
        previous->record.router_id = 0;
        ks_write_psk(a, previous);
    }
}

/* The new key may be on a replacement router, so it does not inherit the old key's router. */
static void link_key(struct ks_apply *a, struct psk_record *key, const struct addr *address)
{
    const struct prefix host = {*address, (uint8_t)(8 * addr_len(address))};
    struct ks_psk *sibling = address->family != 0 ? ks_psk_find(a->state, &host) : NULL;
    key->router_id = 0;
    if (sibling == NULL || sibling->record.binding.count == 0)
        return;
    struct reader random = reader_over(BYTES_OF(key->enrolment.id));
    if (sibling->record.router_id == 0)
        sibling->record.router_id = read_u64(&random) | 1;
    key->router_id = sibling->record.router_id;
    ks_write_psk(a, sibling);
    unlink_previous_address(a, key, &sibling->record);
}

err_t ks_apply_enrol_used(struct ks_apply *a, const struct cmd_enrol_used *c)
{
    struct ks_psk *psk = ks_psk_find(a->state, &c->peer);
    struct enrolment *token = psk != NULL ? &psk->record.enrolment : NULL;
    if (token == NULL || !token->is_set || memcmp(token->id, c->token_id, ENROL_ID_LEN) != 0)
        return E_AUTH;
    err_t err = ks_psk_check_token(token, c->request_mac, a->now_ms);
    if (err == E_EXISTS)
        return E_OK; /* The same request was granted before. */
    if (err != E_OK)
        return err;
    struct psk_record enrolled = psk->record;
    enrolled.psk = c->psk;
    revoke_report_key(a, psk, &enrolled);
    psk->record.psk = c->psk;
    psk->record.is_second = false;
    if (a->state->level >= BOUND_KEYS_LEVEL) {
        bind_key(a, &psk->record);
        link_key(a, &psk->record, &c->sibling);
    }
    token->used = true;
    memcpy(token->used_by, c->request_mac, ENROL_MAC_LEN);
    a->result->changed = true;
    ks_write_psk(a, psk);
    return E_OK;
}
