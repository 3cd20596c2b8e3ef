#include "cluster/state/ks_report_time.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/state/ks_rows.h"

enum { SLOT_LEN = 4, ROW_LEN = REPORT_ROW_SLOTS * SLOT_LEN };

static size_t offset_of(uint32_t slot)
{
    return ((size_t)slot - 1) * SLOT_LEN;
}

/* Rows are numbered from 0, with keys like those of groups. */
static struct row_key key_at(size_t offset)
{
    return group_row_key((uint32_t)(offset / ROW_LEN));
}

static uint32_t decode_slot(const uint8_t *data)
{
    struct reader r = reader_over((struct bytes){data, SLOT_LEN});
    return read_u32(&r);
}

uint32_t ks_report_time_s(const struct ks_state *state, uint32_t slot)
{
    const struct ks_report_times *times = &state->report_times;
    return slot != 0 && slot <= times->len / SLOT_LEN ? decode_slot(times->rows + offset_of(slot)) : 0;
}

uint64_t ks_report_time_contact_ms(const struct ks_state *state, const struct ks_member *member,
                                   uint64_t now_ms)
{
    const struct member_status *report = member->report;
    if (report == NULL)
        return member->record.last_ms;
    uint64_t heard_ms = MAX(report->heard_ms, 1000 * (uint64_t)ks_report_time_s(state, report->time_slot));
    uint64_t clock_ms = ks_state_report_clock_ms(state, now_ms);
    uint64_t age_ms = clock_ms - MIN(heard_ms, clock_ms);
    return MAX(member->record.last_ms, now_ms - MIN(age_ms, now_ms));
}

uint32_t ks_report_time_read_s(struct store_txn *txn, struct report_time_rows *cache, uint32_t slot)
{
    struct bytes row;
    if (slot == 0 || slot > REPORT_SLOT_MAX)
        return 0;
    const uint8_t **data = &cache->rows[offset_of(slot) / ROW_LEN];
    if (*data == NULL && ks_rows_get(txn, TABLE_REPORT_TIME, key_at(offset_of(slot)), &row) == E_OK &&
        row.len == ROW_LEN)
        *data = row.data;
    return *data != NULL ? decode_slot(*data + offset_of(slot) % ROW_LEN) : 0;
}

static void write_row_at(const struct ks_apply *a, size_t offset)
{
    struct writer row = writer_over(a->state->report_times.rows + offset - offset % ROW_LEN, ROW_LEN);
    row.len = ROW_LEN;
    ks_write_row(a, TABLE_REPORT_TIME, key_at(offset), &row);
}

static void set_slot(const struct ks_apply *a, uint32_t slot, uint32_t time_s)
{
    struct writer w = writer_over(a->state->report_times.rows + offset_of(slot), SLOT_LEN);
    write_u32(&w, time_s);
    a->state->report_times.latest_s = MAX(a->state->report_times.latest_s, time_s);
    write_row_at(a, offset_of(slot));
}

/* Returns the new row, in which all slots are free, or NULL if there is no memory. */
static uint8_t *append_row(struct ks_report_times *times)
{
    uint8_t *rows = realloc(times->rows, times->len + ROW_LEN);
    if (rows == NULL)
        return NULL;
    times->rows = rows;
    times->len += ROW_LEN;
    return memset(rows + times->len - ROW_LEN, 0, ROW_LEN);
}

/* A member takes the lowest free slot, so the choice depends only on the stored rows. */
err_t ks_report_time_assign(const struct ks_apply *a, const struct member_status *before,
                            struct member_status *status)
{
    struct ks_report_times *times = &a->state->report_times;
    uint64_t heard_s = status->heard_ms / 1000;
    status->time_slot = 0;
    if (a->state->level < REPORT_TIMES_LEVEL || status->interval_s == 0 || heard_s == 0 ||
        heard_s > UINT32_MAX) {
        ks_report_time_release(a, before);
        return E_OK;
    }
    while (ks_report_time_s(a->state, times->used_through + 1) != 0)
        times->used_through++;
    bool has_slot = before != NULL && ks_report_time_s(a->state, before->time_slot) != 0;
    uint32_t slot = has_slot ? before->time_slot : times->used_through + 1;
    if (slot > REPORT_SLOT_MAX)
        return E_OK;
    if (offset_of(slot) == times->len && append_row(times) == NULL)
        return E_NO_MEMORY;
    status->time_slot = slot;
    set_slot(a, slot, (uint32_t)heard_s);
    return E_OK;
}

void ks_report_time_release(const struct ks_apply *a, const struct member_status *status)
{
    struct ks_report_times *times = &a->state->report_times;
    if (status == NULL || ks_report_time_s(a->state, status->time_slot) == 0)
        return;
    set_slot(a, status->time_slot, 0);
    times->used_through = MIN(times->used_through, status->time_slot - 1);
}

err_t ks_apply_report_times(struct ks_apply *a, const struct cmd_report_times *c)
{
    struct reader r = reader_over(c->entries);
    while (reader_left(&r) >= SLOT_UPDATE_LEN) {
        struct slot_update time = slot_update_decode(&r);
        if (slot_update_advances(&time, ks_report_time_s(a->state, time.slot)))
            set_slot(a, time.slot, time.heard_s);
    }
    return E_OK;
}

err_t ks_report_time_load(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct ks_report_times *times = &state->report_times;
    if (value.len != ROW_LEN || !row_key_equal(key_at(times->len), key) ||
        times->len > offset_of(REPORT_SLOT_MAX))
        return E_CORRUPT;
    uint8_t *row = append_row(times);
    if (row == NULL)
        return E_NO_MEMORY;
    memcpy(row, value.data, ROW_LEN);
    return E_OK;
}

void ks_report_time_write_all(const struct ks_apply *a)
{
    for (size_t offset = 0; offset < a->state->report_times.len; offset += ROW_LEN)
        write_row_at(a, offset);
}
