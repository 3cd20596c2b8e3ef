#include "cluster/access/second_credential.h"

#include <stdio.h>

#include "cluster/keys/member_index.h"
#include "cluster/state/ks_psk.h"

const struct psk_record *second_credential_find(const struct access_view *view, const struct ks_claim *claim)
{
    const struct psk_record *key =
        claim->proof == PROOF_CERT ? ks_psk_for_peer(view->state, claim->peer) : NULL;
    if (key == NULL)
        return NULL;
    const struct identity address = identity_from_addr(claim->peer);
    const struct ks_claim with_key = {&address, claim->peer, PROOF_PSK, .protocol = claim->protocol,
                                      .key = {.known = true, .bits = key->peer.bits}};
    enum denial denial = access_decide(view, &with_key, ACCESS_HOLD);
    /* A member list that lacks the address may have one of the names that the key authorizes. */
    bool may_use_name = key->names[0] != '\0' && (denial == DENIAL_ADDRESS || denial == DENIAL_IDENTITY);
    return denial == DENIAL_NONE || may_use_name ? key : NULL;
}

void second_credential_mark(struct ks_apply *a, const struct ks_group *group, const struct ks_claim *claim)
{
    const struct ks_state *state = a->state;
    if (claim->proof != PROOF_CERT || state->level < SECOND_CREDENTIAL_LEVEL)
        return;
    const struct prefix host = {*claim->peer, (uint8_t)(8 * addr_len(claim->peer))};
    struct ks_psk *psk = ks_psk_find(state, &host);
    for (size_t i = 0; psk != NULL && !psk->record.is_second && i < state->group_count; i++) {
        const struct access_view view = access_view_of(state, state->groups[i]);
        /* A router may run another agent that uses the key in another group. */
        bool is_intended = view.group != group && member_index_next_at(view.group, claim->peer, NULL) != NULL;
        if (!is_intended && second_credential_find(&view, claim) == &psk->record) {
            psk->record.is_second = true;
            ks_write_psk(a, psk);
        }
    }
}

const char *second_credential_format(const struct psk_record *key, const struct addr *router,
                                     char out[SECOND_CREDENTIAL_TEXT_MAX])
{
    char address[ADDR_TEXT_MAX], range[PREFIX_TEXT_MAX];
    snprintf(out, SECOND_CREDENTIAL_TEXT_MAX, "%s can still register with the pre-shared key for %s; %s",
             addr_format(router, address), prefix_format(&key->peer, range),
             key->enrolment.is_set ? "delete it with ksctl enrol revoke"
             : key->of_branch      ? "remove that branch or change its credential"
                                   : "delete it from the policy");
    return out;
}
