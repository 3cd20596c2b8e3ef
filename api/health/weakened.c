/* weakened.c - reports groups that may protect less than their operator believes: after a restore, and after they
 * have left encrypt mode. Both states are in the ledger (cluster/state/ks_ledger.h). */
#include <stdlib.h>

#include "api/health/health_internal.h"
#include "cluster/state/ks_rows.h"
#include "storage/group_setting.h"

static void add_problems(struct health *health, struct health_group *group,
                         const struct ledger_record *ledger)
{
    const struct ledger_group known = ledger_group_of(ledger, group->record->id);
    if (known.is_unconfirmed) {
        struct health_verdict verdict = {.evidence_ms = health->now_ms};
        verdict_set(
            &verdict, CAUSE_RESTORE_UNCONFIRMED, "%s",
            ledger_has_gap(ledger)
                ? "receipts list only the latest withdrawals since the backup, so the backup's routers "
                  "are barred until they present a recent receipt"
                : "no current receipt has been merged, so it may have the backup's mode and ACL");
        health_tally(health, group, &(struct health_subject){}, &verdict);
    }
    for (size_t i = 0; i < ledger->withdrawal_count; i++) {
        const struct withdrawal *entry = &ledger->withdrawals[i];
        if (entry->kind != WITHDRAWN_CRL || entry->version != ledger->crl_version)
            continue;
        struct health_verdict verdict = {.since_ms = ledger->crl_ms, .evidence_ms = health->now_ms};
        verdict_set(&verdict, CAUSE_RESTORE_CRL_OUTDATED,
                    "a receipt shows that trust anchor %.*s had a newer CRL", (int)entry->identity.len,
                    (const char *)entry->identity.data);
        health_tally(health, group, &(struct health_subject){}, &verdict);
    }
    if (known.left_encrypt_ms != 0 && group->record->config.mode != GROUP_MODE_ENCRYPT) {
        struct health_verdict verdict = {.since_ms = known.left_encrypt_ms, .evidence_ms = health->now_ms};
        verdict_set(&verdict, CAUSE_ENCRYPTION_OFF, "its mode was lowered from encrypt to %s",
                    setting_word("mode", group->record->config.mode));
        health_tally(health, group, &(struct health_subject){}, &verdict);
    }
}

void weakened_add_problems(struct health *health, struct health_group *group)
{
    struct ledger_record *ledger = health->txn != NULL ? malloc(sizeof(*ledger)) : NULL;
    if (ledger != NULL &&
        ks_rows_get_ledger_record(health->txn, TABLE_META, ledger_row_key(), ledger) == E_OK)
        add_problems(health, group, ledger);
    free(ledger);
}
