/* record_revision.h - the history of the policy: revisions, the staged parts of a policy change, and each
 * server's policy file. Decoded byte views borrow from the row. */
#ifndef STORAGE_RECORD_REVISION_H
#define STORAGE_RECORD_REVISION_H

#include "storage/record.h"

enum {
    POLICY_CHANGE_ID_LEN = 16,
    POLICY_DIGEST_LEN = 32,
    POLICY_AUTHOR_MAX = 64,         /* bytes with NUL */
    POLICY_SUMMARY_MAX = 2048,      /* bytes */
    POLICY_FINGERPRINT_LEN = 12,    /* bytes of one fingerprint in a policy_file */
    POLICY_FINGERPRINT_MAX = 20000, /* fingerprints in a policy_file */
    POLICY_BLOB_MAX = 96 * 1024,    /* bytes of one part of a change; only a CRL index spans several */
    POLICY_PART_MAX = 128,          /* parts of one change */
    POLICY_UNDO_MAX = POLICY_PART_MAX * POLICY_BLOB_MAX,
};

/* The origin of a policy change. The numbers are stored. */
enum revision_origin {
    POLICY_INITIAL = 0, /* the policy from before the first revision */
    POLICY_BY_RELOAD = 1,
    POLICY_BY_START = 2,
    POLICY_BY_KSCTL = 3,
    POLICY_BY_REST = 4,
    POLICY_BY_ROLLBACK = 5,
    POLICY_BY_UPSTREAM = 6, /* the ACL that a group adopts from external key servers */
    POLICY_BY_RESTORE = 7,  /* what a restored cluster learns from a receipt */
};
const char *revision_origin_name(enum revision_origin origin); /* "reload" */
bool revision_origin_is_api(enum revision_origin origin);

/* The configured type of the key that signs rekeys. */
struct signing_kind {
    enum sign_alg alg; /* SIGN_NONE: not configured */
    uint16_t bits;     /* of RSA; else 0 */
};
void signing_kind_encode(struct writer *w, const struct signing_kind *kind);
void signing_kind_decode(struct reader *r, struct signing_kind *out);
bool signing_kind_equal(const struct signing_kind *a, const struct signing_kind *b);

/* The members that a change evicts by deleting a group, editing a member list or withdrawing a key. */
struct eviction_counts {
    uint32_t by_group;
    uint32_t by_list;
    uint32_t by_key;
};

struct revision_record {
    uint64_t number; /* 1, 2, ... */
    uint64_t time_ms;
    uint8_t change_id[POLICY_CHANGE_ID_LEN];
    uint8_t node_id[NODE_ID_LEN]; /* the server that proposed it */
    enum revision_origin origin;
    char author[POLICY_AUTHOR_MAX];
    uint8_t digest[POLICY_DIGEST_LEN]; /* of the whole policy, keyed; zero if it lists many keys */
    struct eviction_counts evictions;
    struct bytes summary; /* a description of the change, without a NUL */
    struct bytes undo;    /* encoded commands that restore the previous revision */
    bool keeps_access;    /* It is known to withdraw nobody's access. */
};

/* The policy in a server's configuration file when it was last loaded. */
struct policy_file {
    uint8_t node_id[NODE_ID_LEN];
    uint64_t loaded_ms;
    uint64_t revision;                 /* that it corresponds to, or conflicts with */
    bool refused;                      /* The file conflicts with that revision and was not applied. */
    uint8_t digest[POLICY_DIGEST_LEN]; /* of the file's policy, keyed */
    struct bytes fingerprints;         /* a digest of each element; empty if there are too many */
};

void revision_record_encode(struct writer *w, const struct revision_record *r);
err_t revision_record_decode(struct revision_record *out, struct bytes row);
void policy_file_record_encode(struct writer *w, const struct policy_file *f);
err_t policy_file_record_decode(struct policy_file *out, struct bytes row);

struct row_key revision_row_key(uint64_t number); /* Row 0 holds the revision counter. */
struct row_key policy_part_row_key(const uint8_t change_id[POLICY_CHANGE_ID_LEN], uint16_t index);

#endif
