#include "cluster/apply/ledger_trust.h"

#include <string.h>
#include <sys/param.h>

#include "cluster/access/certificate.h"
#include "cluster/state/ks_ledger.h"

static bool is_crl_of(const struct withdrawal *entry, const struct anchor_record *anchor)
{
    return entry->kind == WITHDRAWN_CRL &&
           bytes_equal((struct bytes){entry->identity.data, entry->identity.len},
                       bytes_of_text(anchor->name));
}

static bool is_missing_crl(const struct ks_state *state, const struct withdrawal *entry)
{
    for (size_t i = 0; i < state->anchor_count; i++)
        if (is_crl_of(entry, &state->anchors[i]->record))
            return !certificate_is_listed(&state->anchors[i]->record, entry->mark, NULL);
    return false;
}

static bool is_trusted_elsewhere(const struct ks_state *state, const struct anchor_record *anchor)
{
    for (size_t i = 0; i < state->anchor_count; i++)
        if (&state->anchors[i]->record != anchor &&
            state->anchors[i]->record.facts.ca_id == anchor->facts.ca_id)
            return true;
    return false;
}

static void note_anchor(struct ks_apply *a, const struct anchor_record *old, const struct anchor_record *next)
{
    struct ledger_record *ledger = &a->state->ledger;
    if (old != NULL && old->facts.ca_id != 0 && (next == NULL || next->facts.ca_id != old->facts.ca_id) &&
        !is_trusted_elsewhere(a->state, old))
        ks_ledger_add(a, (struct withdrawal){.kind = WITHDRAWN_ANCHOR, .mark = old->facts.ca_id});
    for (size_t i = 0; next != NULL && i < ledger->withdrawal_count; i++) {
        struct withdrawal *entry = &ledger->withdrawals[i];
        if (entry->kind == WITHDRAWN_ANCHOR && entry->mark == next->facts.ca_id) {
            entry->kind = WITHDRAWN_ENDED;
            ks_ledger_advance(a, 0);
        }
    }
}

/* An entry goes when a newer one replaces it, or when the CA drops its certificate, which has then expired. One
 * that neither list has comes from a receipt, and stays. */
static void note_crls(struct ks_apply *a, const struct anchor_record *old, const struct anchor_record *next)
{
    struct ledger_record *ledger = &a->state->ledger;
    struct withdrawal added = {.kind = WITHDRAWN_CRL, .mark = certificate_newly_listed(old, next)};
    for (size_t i = ledger->withdrawal_count; i-- > 0;) {
        const struct withdrawal *entry = &ledger->withdrawals[i];
        if (!is_crl_of(entry, next))
            continue;
        if (certificate_is_listed(next, entry->mark, NULL)
                ? added.mark != 0
                : old != NULL && certificate_is_listed(old, entry->mark, NULL)) {
            KS_ARRAY_REMOVE(ledger->withdrawals, ledger->withdrawal_count, i);
            ks_ledger_advance(a, 0);
        }
    }
    if (added.mark != 0 && identity_from_text(&added.identity, ID_KEY_ID, next->name) == E_OK)
        ks_ledger_add(a, added);
}

void ledger_trust_note(struct ks_apply *a, const struct anchor_record *old, const struct anchor_record *next)
{
    if (a->state->level < RECEIPTS_LEVEL)
        return;
    note_anchor(a, old, next);
    if (next != NULL)
        note_crls(a, old, next);
}

bool ledger_trust_check_crls(struct ks_apply *a)
{
    struct ledger_record *ledger = &a->state->ledger;
    uint64_t version = 0;
    for (size_t i = 0; ledger->restored_ms != 0 && i < ledger->withdrawal_count; i++) {
        const struct withdrawal *entry = &ledger->withdrawals[i];
        if (is_missing_crl(a->state, entry))
            version = MAX(version, entry->version);
    }
    const bool is_newer = version > ledger->crl_version;
    if (version != ledger->crl_version)
        ks_ledger_advance(a, 0);
    if (is_newer)
        ledger->crl_ms = a->now_ms;
    ledger->crl_version = version;
    return is_newer;
}

void ledger_trust_drop_earlier(struct ledger_record *ledger, const struct withdrawal *entry)
{
    for (size_t i = ledger->withdrawal_count; i-- > 0;) {
        const struct withdrawal *known = &ledger->withdrawals[i];
        if (known->kind == WITHDRAWN_CRL && known->version < entry->version &&
            identity_equal(&known->identity, &entry->identity))
            KS_ARRAY_REMOVE(ledger->withdrawals, ledger->withdrawal_count, i);
    }
}

void ledger_trust_accept_crls(struct ks_apply *a)
{
    struct ledger_record *ledger = &a->state->ledger;
    for (size_t i = 0; i < ledger->withdrawal_count; i++)
        if (is_missing_crl(a->state, &ledger->withdrawals[i]))
            ledger->withdrawals[i].kind = WITHDRAWN_ENDED;
    ledger_trust_check_crls(a);
}
