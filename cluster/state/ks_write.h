/* ks_write.h - changing the replicated state. Only code that applies commands or loads tables may use this.
 *
 * The state exists twice: as struct ks_state in memory, which commands read, and as rows in the store
 * (storage/tables.def), which restarts, snapshots and the API read. A command changes memory first, then
 * writes every row that it affected. A write error fails the transaction, so callers need not check. */
#ifndef CLUSTER_STATE_KS_WRITE_H
#define CLUSTER_STATE_KS_WRITE_H

#include "cluster/state/ks_state.h"

/* The command that is being applied. Its handler is named ks_apply_FIELD after its line in command.def, in
 * whichever module declares it, and returns the reason for rejecting the command, if any. Three errors stop
 * the server instead: E_NO_MEMORY, E_CORRUPT, and E_OLD_BUILD once the level exceeds this build's. */
struct ks_apply {
    struct ks_state *state;
    struct store_txn *txn; /* NULL: only memory changes */
    uint64_t now_ms;       /* cluster time as of this command, never read from a clock (I3) */
    struct apply_result *result;
    ks_member_fn removed; /* called with 'context' for each member that the command drops; may be NULL */
    void *context;
    struct access_changes *changes; /* the changes of access reported so far (cluster/access/revoke.h) */
    err_t fatal;                    /* stops the server, for code that cannot return the error */
};

/* These insert or remove element 'at' of a sorted array, and update its count. A freed slot is zeroed. */
#define KS_ARRAY_INSERT(array, count, at, value)                                                             \
    (memmove(&(array)[(at) + 1], &(array)[at], ((count)++ - (at)) * sizeof(__typeof__(*(array)))),           \
     (array)[at] = (value))
#define KS_ARRAY_REMOVE(array, count, at)                                                                    \
    (memmove(&(array)[at], &(array)[(at) + 1], (--(count) - (at)) * sizeof(__typeof__(*(array)))),           \
     memset(&(array)[count], 0, sizeof(__typeof__(*(array)))))

/* ks_write_NAME() writes one record of storage/tables.def. */
#define ROW(name, table, type, ...) void ks_write_##name(const struct ks_apply *a, const type *r);
#include "storage/tables.def"

/* Writes a row that the caller has encoded. */
void ks_write_row(const struct ks_apply *a, enum store_table table, struct row_key key,
                  const struct writer *w);
/* Deletes a row. Deleting a member also deletes its status report. */
void ks_write_delete(const struct ks_apply *a, enum store_table table, struct row_key key);

void ks_write_level(const struct ks_apply *a);   /* Level 1 has no row. */
void ks_write_signing(const struct ks_apply *a); /* the current key, and the previous one if it is kept */
void ks_write_ca(const struct ks_apply *a);      /* the CA, and its rotation if there has been one */
void ks_write_group(const struct ks_apply *a, const struct ks_group *group); /* but not its members */
void ks_write_part(const struct ks_apply *a, const struct ks_part *part);

/* These also update the running sums (ks_state_hash.c) and indexes, even without a transaction. */
void ks_write_member(const struct ks_apply *a, struct ks_group *group, struct ks_member *member);
void ks_write_report(const struct ks_apply *a, struct ks_group *group, struct ks_member *member);
void ks_write_psk(const struct ks_apply *a, struct ks_psk *psk);
void ks_write_delete_psk(const struct ks_apply *a, struct ks_psk *psk); /* The caller frees the entry. */
uint64_t ks_write_checksum(struct bytes row);

#endif
