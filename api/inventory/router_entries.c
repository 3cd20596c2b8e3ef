#include "api/inventory/router_entries.h"

#include "storage/record_absence.h"
#include "storage/record_departure.h"

struct decoded {
    struct x509_path path;
    union {
        struct member_record member;
        struct absence_record absence;
        struct departure_record departure;
        struct barred_record bar;
    };
};

static err_t decode(struct router_entry *out, struct decoded *d, enum store_table table, struct bytes row)
{
    /* A departure does not record the certificate, so any host name in a subject is accepted. */
    static const struct x509_path unknown_cert = {.host_in_subject = true};
    struct holder_record *holder = &d->absence.registration;
    err_t err;
    if (table == TABLE_MEMBER) {
        err = member_record_decode_path(&d->member, &d->path, row);
        *out = (struct router_entry){table, d->member.group_id, ks_claim_of(&d->member), d->member.last_ms,
                                     &d->member};
    } else if (table == TABLE_DEPARTURE) {
        err = departure_record_decode(&d->departure, row);
        const struct ks_claim claim = {&d->departure.identity, &d->departure.addr, .cert = &unknown_cert};
        *out = (struct router_entry){table, d->departure.group_id, claim, d->departure.last_ms, NULL};
    } else if (table == TABLE_BARRED) {
        err = barred_record_decode(&d->bar, row);
        const struct ks_claim claim = {&d->bar.identity, .peer = &d->bar.addr};
        *out = (struct router_entry){table, d->bar.group_id, claim, d->bar.since_ms, NULL};
    } else {
        err = table == TABLE_ABSENCE ? absence_record_decode_path(&d->absence, &d->path, row)
                                     : holder_record_decode_path(holder, &d->path, row);
        *out =
            (struct router_entry){table, holder->group_id, ks_claim_of_holder(holder), holder->last_ms, NULL};
    }
    return err;
}

static struct ks_rows select_rows(struct store_txn *txn, enum store_table table, uint32_t group_id,
                                  err_t *err)
{
    if (table == TABLE_DEPARTURE)
        return ks_rows_from(txn, table, audit_row_key(1), err); /* Row 0 is not a member. */
    return group_id == 0 || table == TABLE_BARRED ? ks_rows_all(txn, table, err)
                                                  : ks_rows_of_group(txn, table, group_id, NULL, err);
}

err_t router_entries_each(struct store_txn *txn, enum store_table table, uint32_t group_id,
                          router_entry_fn visit, void *context)
{
    struct decoded decoded = {0};
    struct router_entry entry;
    err_t err = E_OK;
    struct ks_rows rows = select_rows(txn, table, group_id, &err);
    while (ks_rows_next(&rows) && ks_rows_check(&rows, decode(&entry, &decoded, table, rows.value))) {
        bool is_removal = table == TABLE_BARRED && entry.group_id == BAR_ALL_GROUPS;
        if (group_id == 0 || entry.group_id == group_id ||
            (is_removal && barred_record_applies(&decoded.bar, group_id)))
            visit(context, &entry);
    }
    return err;
}
