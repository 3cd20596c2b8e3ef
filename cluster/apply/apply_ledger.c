/* apply_ledger.c - starts the ledger (cluster/state/ks_ledger.h), merges receipts into it, and records that an
 * operator accepts a group's state. A receipt only ever takes access away. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/access/bar_edit.h"
#include "cluster/access/removals.h"
#include "cluster/access/revoke.h"
#include "cluster/apply/branch_change.h"
#include "cluster/apply/handlers.h"
#include "cluster/apply/ledger_trust.h"
#include "cluster/keys/apply.h"
#include "cluster/state/ks_branch.h"
#include "cluster/state/ks_ledger.h"
#include "cluster/state/ks_psk.h"

/* ---- The upgrade ---- */

/* Each server seeds its maps differently, so the order must depend only on the rows. */
static int oldest_first(const void *left, const void *right)
{
    const struct ks_barred *a = *(const struct ks_barred *const *)left;
    const struct ks_barred *b = *(const struct ks_barred *const *)right;
    if (a->since_ms != b->since_ms)
        return a->since_ms < b->since_ms ? -1 : 1;
    return row_key_order((struct bytes){a->data, a->key_len}, (struct bytes){b->data, b->key_len});
}

err_t apply_ledger_start(struct ks_apply *a)
{
    const struct map *barred = &a->state->barred;
    const struct ks_barred **rows = (const struct ks_barred **)calloc(barred->count + 1, sizeof(*rows));
    if (rows == NULL)
        return E_NO_MEMORY;
    for (size_t at = 0, i = 0; i < barred->count; i++)
        rows[i] = map_next(barred, &at);
    qsort((void *)rows, barred->count, sizeof(*rows), oldest_first);
    for (size_t i = 0; i < barred->count; i++) {
        struct barred_record bar;
        bar_table_decode(rows[i], &bar);
        const struct withdrawal entry = ks_ledger_entry_of_bar(&bar);
        if (!bars_is_mirrored(&bar))
            ks_ledger_insert(&a->state->ledger, &entry);
    }
    free((void *)rows);
    ks_ledger_advance(a, 0);
    return E_OK;
}

/* ---- Repeating a withdrawal ---- */

static err_t repeat_bar(struct ks_apply *a, uint32_t group_id, const struct withdrawal *entry)
{
    struct cmd_peer_barred c = {
        {group_id, entry->identity, "(restore)"}, entry->peer.addr, entry->mark, false};
    struct barred_record bar;
    if (entry->kind == WITHDRAWN_CERTIFICATE) { /* Another router may have its name and address by now. */
        char name[sizeof("certificate-0123456789abcdef")];
        snprintf(name, sizeof(name), "certificate-%016" PRIx64, entry->mark);
        c.addr = (struct addr){};
        const err_t err = identity_from_text(&c.bar.identity, ID_FQDN, name);
        return err == E_OK ? ks_apply_peer_barred(a, &c) : err;
    }
    if (removals_find_or_init(a->state, &entry->identity, 0, &bar) && barred_record_applies(&bar, group_id))
        return E_OK;
    if (bar_table_get(a->state, group_id, &entry->identity, &bar) && bars_is_for_gap(&bar))
        bar_table_delete(a, group_id, &entry->identity);
    return ks_apply_peer_barred(a, &c);
}

/* Excluded routers hold the backup's keys, and may hold this cluster's, so no member may be given those. */
static void discard_keys(struct ks_apply *a, struct ks_group *group)
{
    if (!group->record.has_kek)
        return;
    apply_record_reset(a->state, group, REQUEST_RESET_NOW, RESET_ROLLBACK);
    ks_write_group(a, group);
}

/* An anchor or a key of the policy has already been deleted by a revision (server/receipt/receipt_merge.c). */
static err_t repeat(struct ks_apply *a, const struct withdrawal *entry)
{
    enum withdrawal_kind kind = entry->kind;
    if (kind == WITHDRAWN_REPLACED)
        kind = entry->group_id == BAR_ALL_GROUPS ? WITHDRAWN_BRANCH : WITHDRAWN_MEMBER;
    const struct psk_record *key = ks_ledger_withdrawn_key(a->state, entry);
    err_t err = E_OK;
    if (key != NULL && !psk_is_policy(key))
        err = ks_apply_psk_delete(a, &(struct cmd_psk_delete){entry->peer});
    else if (kind == WITHDRAWN_BRANCH)
        err = branch_change_remove(a, entry);
    key = kind == WITHDRAWN_KEY && entry->identity.len != 0 ? ks_psk_for_peer(a->state, &entry->peer.addr)
                                                            : NULL;
    if (key != NULL && key->peer.bits < entry->peer.bits)
        kind = WITHDRAWN_MEMBER; /* The address must not fall back to a shared key. */
    for (size_t i = 0; i < a->state->group_count && err != E_NO_MEMORY; i++) {
        struct ks_group *group = a->state->groups[i];
        if (kind == WITHDRAWN_ENDED ||
            (entry->group_id != BAR_ALL_GROUPS && entry->group_id != group->record.id))
            continue;
        if (kind == WITHDRAWN_MEMBER || kind == WITHDRAWN_CERTIFICATE)
            err = repeat_bar(a, group->record.id, entry);
        discard_keys(a, group);
    }
    revoke_enforce(a);
    return err == E_NO_MEMORY ? err : E_OK;
}

/* ---- A gap: the receipt has forgotten withdrawals, so any router of the backup may be one of them ---- */

static err_t bar_for_gap(struct ks_apply *a, const struct ks_group *group, const struct identity *identity)
{
    struct barred_record bar = {.group_id = group->record.id,
                                .identity = ks_member_copy_identity(identity),
                                .since_ms = a->now_ms,
                                .by = BARRED_BY_GAP};
    if (bars_has_identity(a->state, bar.group_id, identity))
        return E_OK;
    if (!bar_edit_add_registration(a->state, &bar, group, identity) &&
        identity_addr(identity, &bar.addr) != E_OK)
        bar.addr = (struct addr){};
    return bar_table_put(a, &bar);
}

static err_t bar_unregistered(struct ks_apply *a, const struct ks_group *group)
{
    const struct ks_state *state = a->state;
    const struct absence_record *absence;
    const struct ks_branch *row;
    const struct ks_psk *psk;
    struct branch_record branch;
    err_t err = E_OK;
    for (size_t at = 0; err == E_OK && (absence = map_next(&group->absent, &at)) != NULL;)
        err = bar_for_gap(a, group, &absence->registration.identity);
    for (size_t at = 0; err == E_OK && (row = map_next(&state->branches, &at)) != NULL;)
        if (branch_record_decode(&branch, row->row) == E_OK && branch_has_group(&branch, group->record.id))
            err = bar_for_gap(a, group, &branch.identity);
    for (size_t at = 0; err == E_OK && (psk = map_next(&state->psks, &at)) != NULL;) {
        const struct identity address = identity_from_addr(&psk->record.peer.addr);
        if (psk->record.psk.len != 0 && psk->record.enrolment.group_id == group->record.id)
            err = bar_for_gap(a, group, &address);
    }
    return err;
}

/* The room is checked first, because the order of a map must not decide which bars fit. */
static err_t bar_everyone(struct ks_apply *a, struct ks_group *group)
{
    const struct ks_state *state = a->state;
    const struct ks_member *member;
    const size_t room = state->barred.max - state->barred.count;
    err_t err = E_OK;
    for (size_t at = 0;
         room >= group->members.count && err == E_OK && (member = map_next(&group->members, &at)) != NULL;)
        err = bar_for_gap(a, group, &member->record.identity);
    if (err == E_OK &&
        room >= group->members.count + group->absent.count + state->branches.count + state->psks.count)
        err = bar_unregistered(a, group);
    revoke_report(a, group, &(struct revoke_scope){.everyone = true});
    discard_keys(a, group);
    revoke_enforce(a);
    ks_ledger_group(a->state, group->record.id)->is_unconfirmed = true;
    return err;
}

/* ---- The commands ---- */

static err_t merge_withdrawals(struct ks_apply *a, const struct cmd_receipt_merged *c)
{
    struct ledger_record *ledger = &a->state->ledger;
    struct withdrawal entry;
    err_t err = E_OK;
    for (struct reader r = reader_over(c->withdrawals); err == E_OK && withdrawal_next(&r, &entry);) {
        if (!ks_ledger_lacks(ledger, &entry))
            continue;
        if (entry.kind == WITHDRAWN_CRL)
            ledger_trust_drop_earlier(ledger, &entry);
        else
            err = repeat(a, &entry);
        ks_ledger_insert(ledger, &entry);
    }
    if (ledger_trust_check_crls(a))
        for (size_t i = 0; i < a->state->group_count; i++)
            discard_keys(a, a->state->groups[i]);
    if (ledger_is_new_gap(ledger, c->forgotten_version)) {
        ledger->gap_version = c->forgotten_version;
        ledger->forgotten_version = MAX(ledger->forgotten_version, c->forgotten_version);
        for (size_t i = 0; i < a->state->group_count && err == E_OK; i++)
            err = bar_everyone(a, a->state->groups[i]);
    }
    ledger->merged_version = MAX(ledger->merged_version, c->version);
    return err;
}

err_t ks_apply_receipt_merged(struct ks_apply *a, const struct cmd_receipt_merged *c)
{
    const struct ledger_record *ledger = &a->state->ledger;
    if (ledger->restored_ms == 0)
        return E_STATE;
    ks_ledger_advance(a, c->version);
    a->state->is_merging_receipt = true;
    const err_t err = merge_withdrawals(a, c);
    a->state->is_merging_receipt = false;
    if (ks_state_group(a->state, c->group_id) == NULL)
        return err;
    struct ledger_group *group = ks_ledger_group(a->state, c->group_id);
    /* A receipt from before the backup, or before one that was merged, says nothing about later changes. */
    const bool confirms =
        c->version >= MAX(ledger->restored_version, group->merged_version) && !ledger_has_gap(ledger);
    if (group->contact_ms == 0)
        group->contact_ms = a->now_ms;
    group->handover_ms = a->now_ms; /* A removed router may have come long before the others. */
    group->merged_version = MAX(group->merged_version, c->version);
    group->mode_version = MAX(group->mode_version, c->mode_version);
    group->acl_version = MAX(group->acl_version, c->acl_version);
    group->is_unconfirmed = c->is_incomplete || (group->is_unconfirmed && !confirms);
    return err;
}

err_t ks_apply_group_accepted(struct ks_apply *a, const struct cmd_group_accepted *c)
{
    struct barred_record bar;
    if (apply_find_group(a, c->group_id) == NULL)
        return E_UNKNOWN_GROUP;
    struct ledger_group *group = ks_ledger_group(a->state, c->group_id);
    group->is_unconfirmed = false;
    group->left_encrypt_ms = 0;
    ks_ledger_advance(a, 0);
    if (c->readmit)
        ledger_trust_accept_crls(a);
    for (size_t at = 0; c->readmit && bar_table_next(a->state, c->group_id, &at, &bar);)
        if (bars_is_for_gap(&bar))
            bar_table_delete(a, c->group_id, &bar.identity);
    return E_OK;
}
