#include "api/inventory/router_history.h"

#include "api/inventory/router_entries.h"
#include "api/inventory/router_name.h"

struct search {
    struct router_history history;
    struct identity latest; /* the identity of the latest registration */
    uint64_t latest_ms;
};

bool router_history_has_group(const struct router_history *history, uint32_t group_id)
{
    for (size_t i = 0; i < history->group_count; i++)
        if (history->groups[i] == group_id)
            return true;
    return false;
}

static void add_entry(void *context, const struct router_entry *entry)
{
    struct search *search = context;
    struct router_history *history = &search->history;
    struct identity name = *entry->claim.identity;
    for (size_t at = 0; !identity_alike(&name, &history->identity);)
        if (!router_name_next_alias(&entry->claim, &at, &name))
            return;
    if (!history->is_known || entry->time_ms > search->latest_ms) {
        search->latest = *entry->claim.identity;
        search->latest_ms = entry->time_ms;
        history->is_known = true;
        history->addr = *entry->claim.peer;
        history->proof = entry->claim.proof;
    }
    if (history->group_count < GROUP_MAX && !router_history_has_group(history, entry->group_id))
        history->groups[history->group_count++] = entry->group_id;
}

err_t router_history_read(struct store_txn *txn, const struct identity *identity, struct router_history *out)
{
    static const enum store_table tables[] = {TABLE_MEMBER, TABLE_HOLDER, TABLE_DEPARTURE};
    struct search search = {.history.identity = *identity};
    err_t err = E_OK;
    for (size_t i = 0; i < ARRAY_LEN(tables) && err == E_OK; i++)
        err = router_entries_each(txn, tables[i], 0, add_entry, &search);
    *out = search.history;
    return err;
}

err_t router_history_find_member(struct store_txn *txn, uint32_t group_id, const struct identity *identity,
                                 struct member_record *out)
{
    struct search search = {.history.identity = *identity};
    err_t err = ks_rows_get_member_record(txn, TABLE_MEMBER, member_row_key(group_id, identity), out);
    if (err != E_NOT_FOUND)
        return err;
    err = router_entries_each(txn, TABLE_MEMBER, group_id, add_entry, &search);
    return err != E_OK
               ? err
               : ks_rows_get_member_record(txn, TABLE_MEMBER, member_row_key(group_id, &search.latest), out);
}
