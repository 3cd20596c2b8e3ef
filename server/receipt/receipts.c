#include "server/receipt/receipts.h"

#include <stdlib.h>
#include <string.h>

#include "base/ignore.h"
#include "cluster/access/bars.h"
#include "cluster/keys/timeline.h"
#include "cluster/state/ks_claim.h"
#include "server/receipt/receipt_merge.h"

/* How long members without a current receipt wait for one that has it. It is shorter than an agent's timeout. */
enum { WITNESS_WAIT_MS = 14000 };

/* ---- Issuing ---- */

/* The holder of a replaced credential keeps its IKE SA for a while, under the identity of its successor. */
static bool has_current_credential(const struct ks_state *state, const struct ks_member *member,
                                   const struct group_peer *peer)
{
    if (peer->proof == PROOF_CERT)
        return member->record.proof_mark == peer->certificate.mark;
    return peer->proof_tag == ks_claim_tag(state, peer->proof, &peer->endpoint.addr);
}

bool receipts_issue(struct receipt *out, struct core *core, const struct group_peer *peer,
                    const struct identity *wanted, uint64_t held_version)
{
    const struct ks_state *state = core_state(core);
    const struct ks_group *group = ks_state_requested_group(state, wanted);
    const struct ks_member *member = group != NULL ? ks_group_member(group, &peer->identity) : NULL;
    if (state->level < RECEIPTS_LEVEL || held_version == state->ledger.version || member == NULL)
        return false;
    /* A member that has not registered since the restore may hold a receipt that has not been merged. */
    return member->record.last_ms > state->ledger.restored_ms &&
           has_current_credential(state, member, peer) &&
           receipt_body_seal(out, core, group, &peer->identity) == E_OK;
}

/* ---- Checking ---- */

static bool is_from_replaced_cluster(const struct ks_state *state, struct bytes receipt)
{
    const struct receipt_header own = receipt_current_header(state);
    struct receipt_header header;
    return receipt_header_decode(&header, receipt) &&
           memcmp(header.origin, own.origin, sizeof(own.origin)) == 0 &&
           memcmp(header.issuer, own.issuer, sizeof(own.issuer)) != 0;
}

static bool lift_gap_bar(struct core *core, uint32_t group_id, const struct identity *identity)
{
    struct barred_record bar;
    if (!bar_table_get(core_state(core), group_id, identity, &bar) || !bars_is_for_gap(&bar))
        return false;
    const struct command command = {.type = CMD_PEER_BARRED,
                                    .time_ms = core_cluster_now(core),
                                    .u.peer_barred = {{group_id, *identity, BARRED_BY_GAP}, .lifts = true}};
    IGNORE(core_propose(core, &command, core_ignore_result, NULL)); /* The retransmission tries again. */
    return true;
}

/* A receipt that was issued after the forgotten withdrawals shows that its holder was not among them. The gap has
 * barred it as a member, and perhaps as a branch under another name. Returns true if any bar is being lifted. */
static bool lift_gap_bars(struct core *core, const struct group_peer *peer, uint32_t group_id)
{
    const struct ks_claim claim = {.identity = &peer->identity,
                                   .peer = &peer->endpoint.addr,
                                   .proof = peer->proof,
                                   .cert = &peer->certificate.path};
    struct identity name = ks_claim_alias(&claim);
    bool is_lifting = lift_gap_bar(core, group_id, &peer->identity);
    if (!identity_equal(&name, &peer->identity))
        is_lifting |= lift_gap_bar(core, group_id, &name);
    for (size_t at = 0; x509_names_next(&claim.cert->names, &at, &name);)
        is_lifting |= lift_gap_bar(core, group_id, &name);
    return is_lifting;
}

/* What a member's own merged receipt for this group shows. */
struct witness {
    uint64_t version; /* 0: it has none */
    bool is_after_gap, is_after_crl;
};

/* A higher version would not do: it may be from another restore, which knew nothing of that withdrawal. */
static bool was_issued_after(const struct receipt_body *body, uint64_t withdrawal_version)
{
    struct withdrawal entry;
    for (struct reader r = reader_over(body->withdrawals); withdrawal_next(&r, &entry);)
        if (entry.version == withdrawal_version)
            return true;
    return body->forgotten_version >= withdrawal_version;
}

static bool must_wait(struct core *core, const struct group_peer *peer, const struct ks_group *group,
                      struct witness own)
{
    const struct ledger_record *ledger = &core_state(core)->ledger;
    const struct ledger_group known = ledger_group_of(ledger, group->record.id);
    if (known.is_unconfirmed && known.contact_ms == 0) {
        receipt_merge_first_contact(core, group->record.id);
        return true;
    }
    if (ledger->gap_version != 0 && own.is_after_gap && lift_gap_bars(core, peer, group->record.id))
        return true;
    if (own.version < ledger->restored_version && known.contact_ms != 0 &&
        core_cluster_now(core) < known.contact_ms + WITNESS_WAIT_MS)
        return true;
    return timeline_has_request(group, REQUEST_RESET_NOW) &&
           (group->keys.reset_causes & 1U << RESET_ROLLBACK) != 0; /* The keys are about to be discarded. */
}

/* Returns false if the receipt must be merged first. One that does not open counts as none. */
static bool read_receipt(struct core *core, const struct group_peer *peer, const struct ks_group *group,
                         struct bytes receipt, struct witness *out)
{
    const struct ledger_record *ledger = &core_state(core)->ledger;
    struct receipt_body *body = malloc(sizeof(*body));
    if (body == NULL)
        return false;
    const bool is_valid = receipt_body_open(body, core, receipt) == E_OK;
    if (is_valid && receipt_merge_is_needed(core_state(core), body)) {
        receipt_merge_start(core, body);
        return false;
    }
    if (is_valid && group != NULL && identity_equal(&body->group, &group->record.config.identity) &&
        identity_alike(&body->member, &peer->identity))
        *out = (struct witness){body->version, was_issued_after(body, ledger->gap_version),
                                was_issued_after(body, ledger->crl_version)};
    free(body);
    return true;
}

enum receipt_verdict receipts_check(struct core *core, struct group_peer *peer, const struct identity *wanted,
                                    struct bytes receipt)
{
    const struct ks_state *state = core_state(core);
    if (state->ledger.restored_ms == 0)
        return RECEIPT_PROCEED;
    const bool is_moving = is_from_replaced_cluster(state, receipt);
    if (is_moving && receipt.len == RECEIPT_HEADER_LEN)
        return RECEIPT_REQUEST;
    if (state->level < RECEIPTS_LEVEL) /* An older backup is about to be raised to this level. */
        return is_moving ? RECEIPT_WAIT : RECEIPT_PROCEED;
    const struct ks_group *group = ks_state_requested_group(state, wanted);
    struct witness own = {};
    if (core->is_merging_receipt || (is_moving && !read_receipt(core, peer, group, receipt, &own)))
        return RECEIPT_WAIT;
    if (group == NULL)
        return RECEIPT_PROCEED;
    peer->crl_version = own.is_after_crl ? state->ledger.crl_version : 0;
    const struct ks_member *member = ks_group_member(group, &peer->identity);
    if (!is_moving && member != NULL && member->record.last_ms > state->ledger.restored_ms)
        own.version = state->ledger.restored_version; /* It has been served before, so it need not wait. */
    if (must_wait(core, peer, group, own))
        return RECEIPT_WAIT;
    return is_moving ? RECEIPT_HANDOVER : RECEIPT_PROCEED;
}
