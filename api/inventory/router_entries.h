/* router_entries.h - reads the members, absences, key holders, departures and bars in one common form. */
#ifndef API_INVENTORY_ROUTER_ENTRIES_H
#define API_INVENTORY_ROUTER_ENTRIES_H

#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_rows.h"

/* Its pointers are valid only during the callback. */
struct router_entry {
    enum store_table table;
    uint32_t group_id; /* BAR_ALL_GROUPS for a removal */
    struct ks_claim claim;
    uint64_t time_ms;                   /* of its latest registration, or of the bar */
    const struct member_record *member; /* NULL unless the table is TABLE_MEMBER */
};

typedef void (*router_entry_fn)(void *context, const struct router_entry *entry);

/* Visits the rows of one of those tables that apply to a group, or all rows if group_id is 0. Returns E_CORRUPT
 * and the errors of store.h. */
err_t router_entries_each(struct store_txn *txn, enum store_table table, uint32_t group_id,
                          router_entry_fn visit, void *context);

#endif
