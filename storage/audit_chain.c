#include "storage/audit_chain.h"

#include <string.h>

#include "proto/crypto/prf.h"
#include "storage/record_fields.h"

void audit_archive_fields(struct codec *c, struct audit_archive *r)
{
    codec_constant(c, RECORD_VERSION);
    codec_u16(c, &r->days);
    codec_u16(c, &r->max_mib);
    codec_u64(c, &r->through);
    codec_u64(c, &r->bytes);
    codec_u64(c, &r->evicted);
    codec_bytes(c, r->base, sizeof(r->base));
    codec_bytes(c, r->digest, sizeof(r->digest));
    codec_require(c, r->days != 0 && r->max_mib != 0);
    if (codec_is_decoding(c) && reader_end(c->reader) != E_OK)
        c->reader->err = E_CORRUPT; /* Callers return this error unchanged. */
}

err_t audit_archive_read(struct store_txn *txn, struct audit_archive *out)
{
    struct row_key key = audit_row_key(0);
    struct bytes row;
    *out = (struct audit_archive){.days = AUDIT_DAYS_DEFAULT, .max_mib = AUDIT_MIB_DEFAULT};
    err_t err = store_get(txn, TABLE_AUDIT, (struct bytes){key.data, key.len}, &row);
    if (err == E_NOT_FOUND)
        return E_OK;
    return err == E_OK ? audit_archive_decode(out, row) : err;
}

err_t audit_archive_seal(const struct audit_archive *archive, uint8_t out[ACCESS_HASH_LEN])
{
    struct row_key through = audit_row_key(archive->through);
    struct bytes parts[] = {{through.data, through.len}, BYTES_OF(archive->base), BYTES_OF(archive->digest)};
    return hash_parts(HASH_SHA256, parts, ARRAY_LEN(parts), out);
}

err_t audit_row_hash(struct bytes row, uint8_t out[ACCESS_HASH_LEN])
{
    return hash_parts(HASH_SHA256, &row, 1, out);
}

err_t audit_digest_extend(uint8_t digest[ACCESS_HASH_LEN], const uint8_t row_hash[ACCESS_HASH_LEN])
{
    struct bytes parts[] = {{digest, ACCESS_HASH_LEN}, {row_hash, ACCESS_HASH_LEN}};
    return hash_parts(HASH_SHA256, parts, ARRAY_LEN(parts), digest);
}

struct walk {
    struct audit_report *report;
    struct audit_record record;
    uint8_t digest[ACCESS_HASH_LEN];
    err_t err;
};

static bool follows(const struct audit_report *report, const struct audit_record *record)
{
    if (report->count == 0)
        return true;
    if (record->number == report->last + 1)
        return memcmp(record->previous, report->hash, ACCESS_HASH_LEN) == 0;
    return record->number > report->last && record->number <= report->archive.through + 1;
}

static bool check_row(void *context, struct bytes key, struct bytes value)
{
    struct walk *walk = context;
    struct audit_report *report = walk->report;
    const struct audit_record *record = &walk->record;
    (void)key;
    if (audit_record_decode(&walk->record, value) != E_OK || record->number == 0)
        report->broken_at = report->last + 1;
    else if (!follows(report, record))
        report->broken_at = record->number;
    if (report->broken_at != 0)
        return false;
    if (report->count++ == 0) {
        report->first = record->number;
        report->first_ms = record->time_ms;
    }
    if (report->count == 1 || record->number != report->last + 1)
        report->complete_from = record->number;
    report->last = record->number;
    report->last_ms = record->time_ms;
    walk->err = audit_row_hash(value, report->hash);
    if (walk->err == E_OK && record->number <= report->archive.through)
        walk->err = audit_digest_extend(walk->digest, report->hash);
    return walk->err == E_OK;
}

/* walk->record is the newest record. */
static bool archive_is_intact(const struct walk *walk, const uint8_t seal[ACCESS_HASH_LEN])
{
    const struct audit_archive *archive = &walk->report->archive;
    if (!walk->record.sealed)
        return archive->through == 0;
    return walk->report->complete_from <= archive->through + 1 &&
           memcmp(walk->digest, archive->digest, ACCESS_HASH_LEN) == 0 &&
           memcmp(walk->record.seal, seal, ACCESS_HASH_LEN) == 0;
}

err_t audit_chain_verify(struct store_txn *txn, struct audit_report *out)
{
    struct walk walk = {.report = out};
    struct row_key start = audit_row_key(1);
    uint8_t seal[ACCESS_HASH_LEN];
    *out = (struct audit_report){0};
    err_t err = audit_archive_read(txn, &out->archive);
    memcpy(walk.digest, out->archive.base, ACCESS_HASH_LEN);
    if (err == E_OK)
        err = audit_archive_seal(&out->archive, seal);
    if (err == E_OK)
        err = store_each(txn, TABLE_AUDIT, (struct bytes){start.data, start.len}, check_row, &walk);
    if (err == E_OK)
        err = walk.err;
    if (err == E_OK && out->broken_at == 0 && !archive_is_intact(&walk, seal))
        out->broken_at = out->first != 0 ? out->first : 1;
    return err;
}
