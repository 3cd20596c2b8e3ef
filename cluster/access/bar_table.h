/* bar_table.h - stores and indexes the rows of TABLE_BARRED. The rules are in bars.h.
 *
 * A row belongs to one group or, from REMOVALS_LEVEL on, to BAR_ALL_GROUPS. It is kept encoded, and is
 * indexed by its identity, its address and its certificate. */
#ifndef CLUSTER_ACCESS_BAR_TABLE_H
#define CLUSTER_ACCESS_BAR_TABLE_H

#include "cluster/state/ks_write.h"

/* Finds the row with exactly this key. out may be NULL. */
bool bar_table_get(const struct ks_state *state, uint32_t group_id, const struct identity *identity,
                   struct barred_record *out);
void bar_table_decode(const struct ks_barred *bar, struct barred_record *out);
size_t bar_table_count(const struct ks_state *state, uint32_t group_id);
/* Iterates over the rows of a group in no order, and reads the whole table. *at starts at 0. The caller may
 * delete the current row, but must not add or replace any. */
bool bar_table_next(const struct ks_state *state, uint32_t group_id, size_t *at, struct barred_record *out);

/* Selects the rows of a group by one field of 'like'. A name matches in any letter case. An unset address or
 * certificate matches nothing. */
struct bar_search {
    enum bar_field field;
    const struct barred_record *like;
    const struct bar_link *last; /* starts as NULL */
};
/* Returns the next match, in no order. Any change of the table ends the search. */
bool bar_table_search(const struct ks_state *state, struct bar_search *search, struct barred_record *out);

/* Adds or replaces a row. E_FULL, E_NO_MEMORY. */
err_t bar_table_put(const struct ks_apply *a, const struct barred_record *record);
/* Returns false if there is no such row. */
bool bar_table_delete(const struct ks_apply *a, uint32_t group_id, const struct identity *identity);

#endif
