#include "cluster/state/ks_audit.h"

#include <string.h>

#include "cluster/state/ks_operation.h"
#include "cluster/state/ks_rows.h"

enum {
    EXPIRE_BATCH_MAX = 256, /* records deleted by one command, so that a lower limit cannot stall a server */
    DAY_MS = 86400000,
};

struct stored_record {
    struct audit_record record;
    struct bytes row; /* valid until the next write */
};

/* Finds the first record from number 'from' on. A nonzero 'about' selects the outcome of that request. */
static err_t find_record(const struct ks_apply *a, uint64_t from, uint64_t about, struct stored_record *out)
{
    err_t err = E_OK;
    struct ks_rows rows = ks_rows_from(a->txn, TABLE_AUDIT, audit_row_key(from), &err);
    while (ks_rows_next_audit_record(&rows, &out->record)) {
        out->row = rows.value;
        if (about == 0 || out->record.about == about)
            return E_OK;
    }
    return err != E_OK ? err : E_NOT_FOUND;
}

/* A request (AUDIT_ASKED) is classified by the record of its outcome. Without one, it counts as a change. */
static bool describes_change(const struct ks_apply *a, const struct audit_record *record)
{
    struct stored_record outcome = {.record = *record};
    if (record->kind == AUDIT_ASKED && find_record(a, record->number + 1, record->number, &outcome) != E_OK)
        return true;
    return outcome.record.sealed ? outcome.record.is_change : outcome.record.kind == AUDIT_DONE;
}

/* Archives the record if it describes a change, and otherwise deletes it. A row that was tampered with is
 * always archived, under the hash that it should have, so that it keeps failing verification. */
static err_t archive_or_delete(struct ks_apply *a, uint64_t number)
{
    struct audit_archive *archive = &a->state->audit.archive;
    struct stored_record old = {0}, next = {0};
    uint8_t hash[ACCESS_HASH_LEN];
    if (find_record(a, number, 0, &old) != E_OK || find_record(a, number + 1, 0, &next) != E_OK ||
        audit_row_hash(old.row, hash) != E_OK)
        return E_CORRUPT;
    archive->through = number;
    if (memcmp(hash, next.record.previous, ACCESS_HASH_LEN) == 0 && !describes_change(a, &old.record)) {
        ks_write_delete(a, TABLE_AUDIT, audit_row_key(number));
        return E_OK;
    }
    archive->bytes += old.row.len;
    return audit_digest_extend(archive->digest, next.record.previous);
}

/* Deletes the oldest archived records while they exceed the age limit or the size limit. */
static err_t expire_archive(struct ks_apply *a)
{
    struct ks_audit *audit = &a->state->audit;
    struct audit_archive *archive = &audit->archive;
    for (unsigned deleted = 0;; deleted++) {
        struct stored_record oldest = {0};
        err_t err = find_record(a, 1, 0, &oldest);
        if (err != E_OK)
            return err;
        audit->first = oldest.record.number;
        bool expired = oldest.record.time_ms + (uint64_t)archive->days * DAY_MS <
                       ks_state_calendar_ms(a->state, a->now_ms);
        bool full = archive->bytes > (uint64_t)archive->max_mib << 20;
        if (audit->first > archive->through || deleted == EXPIRE_BATCH_MAX || (!expired && !full))
            return E_OK;
        uint8_t hash[ACCESS_HASH_LEN];
        err = audit_row_hash(oldest.row, hash);
        if (err == E_OK)
            err = audit_digest_extend(archive->base, hash);
        if (err != E_OK)
            return err;
        archive->bytes -= oldest.row.len < archive->bytes ? oldest.row.len : archive->bytes;
        archive->evicted += !expired;
        ks_write_delete(a, TABLE_AUDIT, audit_row_key(audit->first));
    }
}

/* Enforces retention. From AUDIT_ARCHIVE_LEVEL on, the new record gets a seal: a hash of the archive. */
static err_t retain_and_seal(struct ks_apply *a, struct audit_record *record)
{
    struct ks_audit *audit = &a->state->audit;
    record->sealed = a->state->level >= AUDIT_ARCHIVE_LEVEL;
    if (!record->sealed) {
        if (record->number - audit->first >= AUDIT_MAX)
            ks_write_delete(a, TABLE_AUDIT, audit_row_key(audit->first++));
        return E_OK;
    }
    if (audit->archive.days == 0)
        audit->archive = (struct audit_archive){.days = AUDIT_DAYS_DEFAULT, .max_mib = AUDIT_MIB_DEFAULT};
    if (a->txn != NULL && record->number > AUDIT_MAX &&
        (archive_or_delete(a, record->number - AUDIT_MAX) != E_OK || expire_archive(a) != E_OK))
        return store_error(a->txn) != E_OK ? store_error(a->txn) : E_CORRUPT;
    ks_write_audit_archive(a, &audit->archive);
    return audit_archive_seal(&audit->archive, record->seal);
}

static err_t append(struct ks_apply *a, const struct cmd_audit *c, bool is_change)
{
    struct ks_audit *audit = &a->state->audit;
    struct audit_record record = c->record;
    uint8_t buf[AUDIT_ROW_MAX];
    err_t err = record.kind == AUDIT_ASKED ? ks_operation_check_repeat(a, &c->mark) : E_OK;
    if (err != E_OK)
        return err;
    record.number = audit->last + 1;
    record.time_ms = ks_state_calendar_ms(a->state, a->now_ms);
    record.is_change = is_change;
    memcpy(record.previous, audit->hash, ACCESS_HASH_LEN);
    if (audit->first == 0)
        audit->first = 1;
    err = retain_and_seal(a, &record);
    struct writer w = writer_over(buf, sizeof(buf));
    audit_record_encode(&w, &record);
    if (err == E_OK)
        err = writer_end(&w);
    if (err == E_OK)
        err = audit_row_hash(writer_bytes(&w), audit->hash);
    if (err != E_OK)
        return err;
    ks_write_row(a, TABLE_AUDIT, audit_row_key(record.number), &w);
    audit->last = record.number;
    a->result->revision = record.number;
    if (record.kind == AUDIT_ASKED)
        return ks_operation_begin(a, record.number, &c->mark);
    ks_operation_end(a, c);
    return E_OK;
}

err_t ks_apply_audit(struct ks_apply *a, const struct cmd_audit *c)
{
    return append(a, c, c->record.kind == AUDIT_DONE);
}

err_t ks_apply_audit_classified(struct ks_apply *a, const struct cmd_audit_classified *c)
{
    return append(a, &c->audit, c->is_change);
}

err_t ks_apply_audit_retention(struct ks_apply *a, const struct cmd_audit_retention *c)
{
    if (c->days == 0 || c->max_mib == 0)
        return E_RANGE;
    a->state->audit.archive.days = c->days;
    a->state->audit.archive.max_mib = c->max_mib;
    ks_write_audit_archive(a, &a->state->audit.archive);
    return E_OK;
}

err_t ks_audit_load(struct ks_state *state, struct bytes key, struct bytes value)
{
    struct ks_audit *audit = &state->audit;
    struct audit_record record;
    if (row_key_equal(audit_row_key(0), key))
        return audit_archive_decode(&audit->archive, value);
    if (audit_record_decode(&record, value) != E_OK)
        return E_CORRUPT;
    bool may_follow_gap = audit->last == 0 || record.number <= audit->archive.through + 1;
    if (!row_key_equal(audit_row_key(record.number), key) ||
        (!may_follow_gap && record.number != audit->last + 1))
        return E_CORRUPT;
    if (audit->first == 0)
        audit->first = record.number;
    audit->last = record.number;
    return record.number > audit->archive.through ? audit_row_hash(value, audit->hash) : E_OK;
}
