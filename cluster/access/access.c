#include "cluster/access/access.h"

#include "cluster/access/bars.h"
#include "cluster/access/certificate.h"
#include "cluster/access/key_binding.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_psk.h"
#include "storage/record_part.h"

bool access_find_committed_key(const struct access_view *view, const struct prefix *peer,
                               struct access_key *out)
{
    const struct ks_state *state = view->state;
    const struct ks_psk *psk = ks_psk_find(state, peer);
    if (psk == NULL || psk->record.psk.len == 0)
        return false;
    bool is_changed = psk->changed_in == state->change_number;
    *out = (struct access_key){peer->bits, psk->record.names, is_changed && psk->was_added, is_changed};
    return true;
}

static void list_anchors(const struct ks_state *state, const struct anchor_record *out[static ANCHOR_MAX])
{
    for (size_t i = 0; i < state->anchor_count; i++)
        out[i] = &state->anchors[i]->record;
}

bool access_trusts_certificate(const struct ks_state *state, const struct x509_seen *certificate)
{
    const struct anchor_record *anchors[ANCHOR_MAX];
    list_anchors(state, anchors);
    return certificate_status(anchors, state->anchor_count, certificate->mark, &certificate->path,
                              state->level) == DENIAL_NONE;
}

struct access_view access_view_of(const struct ks_state *state, const struct ks_group *group)
{
    struct access_view view = {.state = state,
                               .group = group,
                               .config = &group->record.config,
                               .anchor_count = state->anchor_count,
                               .find_key = access_find_committed_key};
    list_anchors(state, view.anchors);
    return view;
}

/* ---- Authorization: may this identity join the group? ---- */

static bool is_name(const struct identity *identity)
{
    struct addr address;
    return identity_addr(identity, &address) != E_OK;
}

enum denial access_check_protocol(const struct group_config *config, struct member_protocol protocol)
{
    if (config->protocol == (protocol.gikev2 ? GROUP_PROTOCOL_GDOI : GROUP_PROTOCOL_GIKEV2))
        return protocol.gikev2 ? DENIAL_GIKEV2 : DENIAL_GDOI;
    return config->require_ppk && !protocol.has_ppk ? DENIAL_NO_PPK : DENIAL_NONE;
}

/* An identity that is an address must be the source address, or a peer could register as any other.
 * RFC 4945 3.1.1 requires the same of certificates. */
static enum denial check_source(const struct identity *identity, const struct addr *peer)
{
    struct addr claimed;
    return identity_addr(identity, &claimed) != E_OK || addr_equal(&claimed, peer) ? DENIAL_NONE
                                                                                   : DENIAL_SOURCE;
}

static enum denial check_branch(const struct access_view *view, const struct ks_claim *claim,
                                const struct branch_record *branch, enum access_check check)
{
    const struct x509_path *cert = claim->cert;
    uint32_t group_id = view->group->record.id;
    if (check == ACCESS_ENROL ? branch->credential != BRANCH_ENROLMENT || !branch_has_group(branch, group_id)
                              : !ks_branch_allows(view->state, branch, group_id, claim->proof))
        return DENIAL_BRANCH;
    bool is_router = cert != NULL && (cert->router_only ||
                                      (claim->identity->type == ID_DER_ASN1_DN && cert->host_in_subject));
    if (is_router && !view->config->router_certificates)
        return DENIAL_ROUTER_CERTIFICATE;
    return check_source(&branch->identity, claim->peer);
}

/* Returns false if the peer is not a branch. A certificate represents each branch that one of its names
 * identifies, whichever name it presents, and may join the groups that any of these branches lists. */
static bool check_branches(const struct access_view *view, const struct ks_claim *claim,
                           enum access_check check, enum denial *out)
{
    const struct ks_state *state = view->state;
    struct branch_record branch;
    struct identity name;
    *out = DENIAL_BRANCH;
    bool found = ks_branch_of(state, claim, &branch);
    if (found)
        *out = check_branch(view, claim, &branch, check);
    if (claim->cert == NULL || state->branches.count == 0 || state->level < HOLDERS_LEVEL)
        return found;
    for (size_t at = 0; *out != DENIAL_NONE && x509_names_next(&claim->cert->names, &at, &name);) {
        if (ks_branch_find(state, &name, &branch)) {
            found = true;
            *out = check_branch(view, claim, &branch, check);
        }
    }
    return found;
}

/* A peer that a certificate identifies by name has proved no address, so no prefix in the list admits it. */
static enum denial check_member_list(const struct group_config *config, const struct ks_claim *claim)
{
    static const struct addr no_addr;
    bool by_name = claim->proof == PROOF_CERT && is_name(claim->identity);
    if (claim->cert != NULL && claim->cert->router_only && !config->router_certificates)
        return DENIAL_ROUTER_CERTIFICATE;
    err_t err = ks_group_list_allows(config, claim->identity, claim->cert, by_name ? &no_addr : claim->peer);
    return err == E_OK ? DENIAL_NONE : err == E_BAD_ID || by_name ? DENIAL_IDENTITY : DENIAL_ADDRESS;
}

static enum denial check_enrolment(const struct access_view *view, const struct ks_claim *claim)
{
    const struct ks_psk *key = key_binding_find(view->state, claim);
    if (key != NULL && key->record.binding.count > 0)
        return key_binding_has(&key->record.binding, view->group->record.id) ? DENIAL_NONE
                                                                             : DENIAL_OTHER_GROUP;
    /* A holder whose enrolled key was replaced or deleted is left to check_credential. */
    const bool had_own_key = claim->key.known && claim->key.bits == 8 * addr_len(claim->peer);
    const struct psk_record *own = had_own_key ? ks_psk_for_peer(view->state, claim->peer) : NULL;
    const bool was_enrolled = had_own_key && (own == NULL || own->enrolment.is_set);
    return view->config->enrolled_only && !was_enrolled ? DENIAL_NOT_ENROLLED : DENIAL_NONE;
}

static enum denial check_authorization(const struct access_view *view, const struct ks_claim *claim,
                                       enum access_check check)
{
    enum denial denial =
        check == ACCESS_ENROL ? DENIAL_NONE : access_check_protocol(view->config, claim->protocol);
    if (denial == DENIAL_NONE && !check_branches(view, claim, check, &denial)) {
        denial = check_member_list(view->config, claim);
        if (denial == DENIAL_NONE && check != ACCESS_ENROL)
            denial = check_enrolment(view, claim);
    }
    return denial != DENIAL_NONE ? denial : check_source(claim->identity, claim->peer);
}

bool access_may_narrow(const struct group_config *from, const struct group_config *to)
{
    size_t kept = 0;
    if (from->branches_only != to->branches_only || from->router_certificates != to->router_certificates ||
        from->protocol != to->protocol || from->require_ppk != to->require_ppk ||
        from->enrolled_only != to->enrolled_only || (from->rule_count == 0 && to->rule_count != 0))
        return true;
    for (size_t i = 0; i < to->rule_count && kept < from->rule_count; i++)
        kept += member_rule_equal(&from->rules[kept], &to->rules[i]);
    return kept != from->rule_count;
}

bool access_only_grants(const struct group_config *from, const struct group_config *to)
{
    if (to->router_certificates < from->router_certificates || to->require_ppk > from->require_ppk ||
        to->enrolled_only > from->enrolled_only ||
        (to->protocol != from->protocol && to->protocol != GROUP_PROTOCOL_BOTH))
        return false;
    if (to->rule_count == 0 && !to->branches_only)
        return true;
    bool kept = from->rule_count != 0 || from->branches_only;
    /* Each search starts after the previous match, so a list in the same order takes one pass. */
    for (size_t i = 0, at = 0; i < from->rule_count && kept; i++) {
        kept = false;
        for (size_t tried = 0; tried < to->rule_count && !kept; tried++)
            kept = member_rule_equal(&from->rules[i], &to->rules[at++ % to->rule_count]);
    }
    return kept;
}

/* ---- Credentials: has the key or certificate of a holder been withdrawn? ---- */

/* Finds the key that authenticates the address, which is the one with the longest prefix. */
static bool find_current_key(const struct access_view *view, const struct addr *peer, struct access_key *out)
{
    for (unsigned bits = 8 * (unsigned)addr_len(peer) + 1; bits-- > 0;) {
        struct prefix prefix = ks_psk_prefix(peer, bits);
        if (view->find_key(view, &prefix, out))
            return true;
    }
    return false;
}

/* Finds the key with which the holder registered. If the change deletes it, a key that the same change adds
 * for the address replaces it. An older key that happens to cover the address does not. If the added key is
 * wider than the deleted one, revoke.c also resets the group. */
static bool find_holder_key(const struct access_view *view, const struct ks_claim *claim,
                            struct access_key *out)
{
    struct prefix own = ks_psk_prefix(claim->peer, claim->key.bits);
    if (view->find_key(view, &own, out))
        return !out->is_added; /* Otherwise the change has deleted it and created another. */
    return find_current_key(view, claim->peer, out) && out->is_added;
}

struct key_ref access_key_after(const struct access_view *view, const struct ks_claim *claim)
{
    struct access_key own, current;
    if (!claim->key.known || !find_holder_key(view, claim, &own) ||
        !find_current_key(view, claim->peer, &current))
        return claim->key;
    bool replaced = claim->key.replaced || own.has_new_secret || current.bits != own.bits;
    return (struct key_ref){.known = true, .replaced = replaced, .bits = own.bits};
}

static enum denial check_certificate(const struct access_view *view, const struct ks_claim *claim)
{
    if (view->anchor_count == 0)
        return DENIAL_CERTIFICATE_UNTRUSTED;
    if (view->state->level < HOLDERS_LEVEL && view->proposal == NULL)
        return DENIAL_NONE; /* The primary checks CAs and CRLs instead (server/group/revocation.c). */
    return certificate_status(view->anchors, view->anchor_count, claim->mark, claim->cert,
                              view->state->level);
}

static enum denial check_credential(const struct access_view *view, const struct ks_claim *claim)
{
    struct access_key key;
    if (claim->proof == PROOF_CERT && view->state->level >= REVOCATION_LEVEL)
        return check_certificate(view, claim);
    /* If the key was not recorded, any credential that could authenticate the holder is accepted. */
    if (!(claim->key.known ? find_holder_key(view, claim, &key) : find_current_key(view, claim->peer, &key)))
        return claim->proof != PROOF_PSK && view->anchor_count != 0 ? DENIAL_NONE : DENIAL_KEY_DELETED;
    bool lost_name = view->state->level >= ADMIT_LEVEL && claim->proof == PROOF_PSK &&
                     is_name(claim->identity) && !ks_psk_names_cover(key.names, claim->identity);
    return lost_name ? DENIAL_NAME_WITHDRAWN : DENIAL_NONE;
}

/* ---- The decision ---- */

enum denial access_decide(const struct access_view *view, const struct ks_claim *claim,
                          enum access_check check)
{
    const struct ks_state *state = view->state;
    if ((check == ACCESS_REGISTER || check == ACCESS_HOLD) && bars_match(state, view->group, claim))
        return DENIAL_BARRED;
    if (check == ACCESS_REGISTER) {
        struct identity known = ks_claim_identity(state, claim->proof, claim->peer, claim->identity);
        if (!identity_equal(&known, claim->identity))
            return DENIAL_NAME_CHANGED;
    }
    enum denial denial = check_authorization(view, claim, check);
    if (denial != DENIAL_NONE || check == ACCESS_ENROL)
        return denial;
    if (check == ACCESS_REGISTER)
        return claim->tag == ks_claim_tag(state, claim->proof, claim->peer) ? DENIAL_NONE
                                                                            : DENIAL_CREDENTIAL_CHANGED;
    return check_credential(view, claim);
}
