/* record_ledger.h - the changes that a restore must not undo (cluster/state/ks_ledger.h).
 *
 * Every change gives the ledger a higher version. Versions follow key time, which a restore continues, so those of
 * a restored cluster can be compared with those of the cluster that it replaced. */
#ifndef STORAGE_RECORD_LEDGER_H
#define STORAGE_RECORD_LEDGER_H

#include "storage/record.h"

enum { LEDGER_WITHDRAWAL_MAX = 64 }; /* Removing a branch that has its own key takes two. */

/* The numbers are stored and sent. */
enum withdrawal_kind {
    WITHDRAWN_ENDED = 0,       /* The router has been readmitted. */
    WITHDRAWN_BRANCH = 1,      /* It was removed from all groups. */
    WITHDRAWN_MEMBER = 2,      /* It was barred from one group, or lost its authorization there. */
    WITHDRAWN_KEY = 3,         /* The pre-shared key for 'peer' was deleted or replaced. See 'identity'. */
    WITHDRAWN_CERTIFICATE = 4, /* The certificate with 'mark' is no longer accepted. */
    WITHDRAWN_GROUP_KEYS = 5,  /* The group was reset to exclude holders that it cannot name. */
    WITHDRAWN_ANCHOR = 6,      /* The CA whose ID is 'mark' is no longer a trust anchor. */
    WITHDRAWN_CRL = 7,         /* The CRLs of the anchor named 'identity' list more, such as 'mark'. */
    WITHDRAWN_REPLACED = 8,    /* As 1 or 2, but its address has a new key, so no registration ends this. */
};

struct withdrawal {
    enum withdrawal_kind kind;
    uint32_t group_id; /* or BAR_ALL_GROUPS */
    uint64_t version;
    uint64_t mark;            /* of its certificate; 0: none */
    struct prefix peer;       /* of its pre-shared key; family 0: none */
    struct identity identity; /* may be empty; that of a key is set if one address has a new key of its own */
};
void withdrawal_encode(struct writer *w, const struct withdrawal *entry);
/* Reads the next one of a list. Returns false at its end, or after an error. */
bool withdrawal_next(struct reader *r, struct withdrawal *out);

struct ledger_group {
    uint32_t group_id;
    /* When an operator last weakened its mode and its ACL. A receipt that is not newer cannot strengthen them. */
    uint64_t mode_version, acl_version;
    uint64_t merged_version;  /* of the group's newest receipt that was merged since the restore */
    uint64_t contact_ms;      /* when a member first asked to register after the restore; 0: not yet */
    uint64_t handover_ms;     /* the same, or when a receipt was last merged */
    uint64_t left_encrypt_ms; /* 0: it encrypts, never did, or an operator has accepted its mode */
    bool is_unconfirmed;      /* It was restored, and may still lack later changes. */
};

struct ledger_record {
    uint64_t version;
    uint64_t forgotten_version; /* of the newest withdrawal that is no longer listed */
    /* The next fields are zero unless the cluster was restored or recovered. */
    uint64_t restored_ms;              /* the time of the restored state */
    uint64_t restored_version;         /* and its version */
    uint64_t merged_version;           /* of the newest receipt that was merged, or restored_version */
    uint64_t gap_version;              /* Withdrawals up to this version may be missing. */
    uint64_t crl_version;              /* of the newest WITHDRAWN_CRL whose CRL is not loaded; 0: none */
    uint64_t crl_ms;                   /* when that became known */
    uint8_t origin_id[CLUSTER_ID_LEN]; /* of the cluster from which all restores descend */
    struct wrapped key;                /* of the receipts */

    size_t group_count, withdrawal_count;
    struct ledger_group groups[GROUP_MAX];
    struct withdrawal withdrawals[LEDGER_WITHDRAWAL_MAX]; /* oldest first */
};
void ledger_record_encode(struct writer *w, const struct ledger_record *r);
err_t ledger_record_decode(struct ledger_record *out, struct bytes row);
struct row_key ledger_row_key(void); /* in TABLE_META */

/* Returns the group's entry, or one that is all zero. */
struct ledger_group ledger_group_of(const struct ledger_record *ledger, uint32_t group_id);
/* Whether the receipts that were merged since the latest restore had forgotten withdrawals that it lacks. */
bool ledger_has_gap(const struct ledger_record *ledger);
/* Whether a receipt with this forgotten version shows a gap that is not known yet. */
bool ledger_is_new_gap(const struct ledger_record *ledger, uint64_t forgotten_version);

#endif
