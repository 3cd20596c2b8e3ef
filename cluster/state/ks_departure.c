#include "cluster/state/ks_departure.h"

#include <string.h>

#include "cluster/state/ks_rows.h"

/* Rows are keyed by number, like those of the audit log. Row 0 holds since_ms instead of a departure. */
void ks_departure_set_complete_since(struct ks_apply *a, uint64_t since_ms)
{
    uint8_t buf[16];
    struct writer w = writer_over(buf, sizeof(buf));
    a->state->departures.since_ms = since_ms;
    departure_since_encode(&w, since_ms);
    ks_write_row(a, TABLE_DEPARTURE, audit_row_key(0), &w);
}

/* If the list is full, its oldest row is deleted, and since_ms advances to the time of that departure. */
static void append(struct ks_apply *a, const struct ks_group *group, const struct identity *identity,
                   struct departure_record *record)
{
    struct ks_departures *departures = &a->state->departures;
    uint8_t buf[DEPARTURE_ROW_MAX];
    struct writer w = writer_over(buf, sizeof(buf));
    record->group_id = group->record.id;
    record->keys_end_ms = ks_group_teks_end_ms(&group->record);
    memcpy(record->group, group->record.config.name, sizeof(record->group));
    record->identity = ks_member_copy_identity(identity);
    departure_record_encode(&w, record);
    struct row_key key = audit_row_key(++departures->last);
    ks_write_row(a, TABLE_DEPARTURE, key, &w);
    if (departures->first == 0)
        departures->first = 1;
    if (departures->last - departures->first < DEPARTURE_MAX)
        return;
    key = audit_row_key(departures->first++);
    struct departure_record oldest;
    if (a->txn != NULL && ks_rows_get_departure_record(a->txn, TABLE_DEPARTURE, key, &oldest) == E_OK &&
        oldest.left_ms >= departures->since_ms)
        ks_departure_set_complete_since(a, oldest.left_ms);
    ks_write_delete(a, TABLE_DEPARTURE, key);
}

void ks_departure_add_member(struct ks_apply *a, const struct ks_group *group, const struct ks_member *member)
{
    const struct member_record *m = &member->record;
    if (a->state->level >= DEPARTURES_LEVEL)
        append(a, group, &m->identity,
               &(struct departure_record){.addr = m->endpoint.addr,
                                          .first_ms = m->first_ms,
                                          .last_ms = m->last_ms,
                                          .left_ms = a->now_ms});
}

void ks_departure_add_holder(struct ks_apply *a, const struct ks_group *group,
                             const struct holder_record *holder)
{
    if (ks_group_teks_end_ms(&group->record) > holder->from_ms)
        append(a, group, &holder->identity,
               &(struct departure_record){.addr = holder->addr,
                                          .first_ms = holder->first_ms,
                                          .last_ms = holder->last_ms,
                                          .left_ms = holder->left_ms,
                                          .from_ms = holder->from_ms});
}

err_t ks_departure_load(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct ks_departures *departures = &state->departures;
    if (row_key_equal(audit_row_key(0), key))
        return departure_since_decode(&departures->since_ms, value) == E_OK ? E_OK : E_CORRUPT;
    struct reader r = reader_over(key);
    uint64_t number = read_u64(&r);
    if (reader_end(&r) != E_OK || (departures->last != 0 && number != departures->last + 1))
        return E_CORRUPT;
    if (departures->first == 0)
        departures->first = number;
    departures->last = number;
    return E_OK;
}
