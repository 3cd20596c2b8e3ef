/* audit_chain.h - the layout of the audit log in TABLE_AUDIT, and its verification.
 *
 * The newest AUDIT_MAX records are all present, and each holds the hash of its predecessor. Older records are
 * kept only if they describe a change; these form the archive. Because the archive has gaps, it is covered
 * by a running digest instead, and every new record holds a seal of that digest. The hash of the newest
 * record therefore authenticates the whole log. Row 0 describes the archive, from cluster level 3 on. */
#ifndef STORAGE_AUDIT_CHAIN_H
#define STORAGE_AUDIT_CHAIN_H

#include "storage/record_access.h"
#include "storage/store.h"

enum {
    AUDIT_DAYS_DEFAULT = 400,
    AUDIT_MIB_DEFAULT = 64,
};

struct audit_archive {
    uint16_t days, max_mib;          /* retention limits */
    uint64_t through;                /* records up to this number are archived or deleted */
    uint64_t bytes;                  /* of the archived rows */
    uint64_t evicted;                /* records deleted early because of max_mib */
    uint8_t base[ACCESS_HASH_LEN];   /* digest of the archived records that were deleted since */
    uint8_t digest[ACCESS_HASH_LEN]; /* base, extended by every archived record */
};

void audit_archive_encode(struct writer *w, const struct audit_archive *archive);
err_t audit_archive_decode(struct audit_archive *out, struct bytes row);
/* Yields an empty archive with the default limits if row 0 does not exist. */
err_t audit_archive_read(struct store_txn *txn, struct audit_archive *out);
err_t audit_archive_seal(const struct audit_archive *archive, uint8_t out[ACCESS_HASH_LEN]);

err_t audit_row_hash(struct bytes row, uint8_t out[ACCESS_HASH_LEN]);
err_t audit_digest_extend(uint8_t digest[ACCESS_HASH_LEN], const uint8_t row_hash[ACCESS_HASH_LEN]);

struct audit_report {
    uint64_t count, first, last; /* the records checked */
    uint64_t first_ms, last_ms;
    uint64_t complete_from; /* before this record, only changes are retained */
    uint64_t broken_at;     /* the damage is at or after this record, or in its predecessor; 0: intact */
    uint8_t hash[ACCESS_HASH_LEN]; /* of the last record */
    struct audit_archive archive;
};

err_t audit_chain_verify(struct store_txn *txn, struct audit_report *out);

#endif
