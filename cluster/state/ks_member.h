/* ks_member.h - a registered member in memory.
 *
 * Most identities are addresses, so an entry allocates only the used bytes of its identity, followed by its
 * row key. Neither an entry nor its identity may therefore be copied by assignment. */
#ifndef CLUSTER_STATE_KS_MEMBER_H
#define CLUSTER_STATE_KS_MEMBER_H

#include <sys/queue.h>

#include "cluster/state/denial.h"
#include "storage/record.h"

struct ks_member {
    LIST_ENTRY(ks_member) bucket; /* of ks_group.by_credential */
    const uint8_t *key;           /* its member_row_key */
    uint16_t key_len;
    bool psk_deleted;   /* scratch space of cluster/conversion/level3_policy.c */
    bool is_former;     /* For ks_member_fn: it was no longer registered, but still held keys. */
    enum denial denial; /* For ks_member_fn: why it is evicted; DENIAL_NONE if it is only dropped. */
    uint64_t checksum, report_checksum; /* of its member row and its report row, as last written */
    struct member_status *report;       /* its latest status report, on the heap; NULL: none */
    struct member_record record;
};

/* Copies the record, except for its quarantine and certificate path. Returns NULL without memory. */
struct ks_member *ks_member_new(const struct member_record *record);
void ks_member_free(struct ks_member *member);                            /* accepts NULL */
struct bytes ks_member_key(const struct ks_member *member);               /* borrows */
struct identity ks_member_copy_identity(const struct identity *identity); /* reads only the used bytes */

/* The setters copy their argument, and change nothing on E_NO_MEMORY. */
err_t ks_member_set_path(struct ks_member *member, const struct x509_path *path);
err_t ks_member_set_report(struct ks_member *member, const struct member_status *report);
/* A quarantine records that the member does not support the group's policy. */
err_t ks_member_quarantine(struct ks_member *member, uint64_t since_ms, const char *reason);
void ks_member_end_quarantine(struct ks_member *member);

#endif
