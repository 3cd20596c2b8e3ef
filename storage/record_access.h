/* record_access.h - the rows of API tokens and of the audit log. */
#ifndef STORAGE_RECORD_ACCESS_H
#define STORAGE_RECORD_ACCESS_H

#include "storage/record.h"

enum {
    ACCESS_HASH_LEN = 32,   /* SHA-256 */
    ACCESS_ID_LEN = 16,     /* The first bytes of a token's hash are its row key. */
    ACCESS_TOKEN_MAX = 128, /* Expired tokens are deleted when space is needed. */
    ACCESS_NAME_MAX = 64,   /* bytes with NUL */
    ACCESS_ROW_MAX = 256,   /* bytes */
    AUDIT_MAX = 8192,       /* the newest records, which are kept whatever their kind (audit_chain.h) */
    AUDIT_WHAT_MAX = 256,   /* bytes with NUL */
    AUDIT_TEXT_MAX = 512,   /* bytes with NUL */
    AUDIT_ROW_MAX = 1280,   /* bytes */
};

/* What a user of the API may do. The numbers are stored. */
enum access_role {
    ROLE_NOBODY = 0,
    ROLE_VIEWER = 1,         /* reads everything except the audit log */
    ROLE_AUDITOR = 2,        /* also reads the audit log */
    ROLE_OPERATOR = 3,       /* reads, and manages groups, members and key servers */
    ROLE_CRYPTO_OFFICER = 4, /* may do everything, including managing credentials and API tokens */
};
const char *access_role_name(enum access_role role); /* "crypto-officer" */
bool access_role_parse(enum access_role *out, const char *text);

struct access_token {
    char name[ACCESS_NAME_MAX];
    enum access_role role;
    uint8_t hash[ACCESS_HASH_LEN]; /* of the token, which is 32 random bytes and so needs no salt */
    uint64_t created_ms;           /* cluster time */
    uint64_t expires_ms;
    char by[ACCESS_NAME_MAX]; /* the user who created it */
};
void access_record_encode(struct writer *w, const struct access_token *t);
err_t access_record_decode(struct access_token *out, struct bytes row);

enum audit_kind {
    AUDIT_ASKED = 1, /* a request for a change, recorded before it begins */
    AUDIT_DONE = 2,  /* the outcome of the request in record 'about' */
    AUDIT_FAILED = 3,
    AUDIT_REFUSED = 4, /* unauthenticated, or with insufficient permissions */
};
const char *audit_kind_name(enum audit_kind kind); /* "asked" */

struct audit_record {
    uint64_t number; /* 1, 2, ...; apply sets this and the next two fields */
    uint64_t time_ms;
    uint8_t previous[ACCESS_HASH_LEN]; /* SHA-256 of the preceding row; zeros in the first */
    enum audit_kind kind;
    uint64_t about;               /* in DONE and FAILED: the number of the request */
    uint8_t node_id[NODE_ID_LEN]; /* the key server that received the request */
    char who[ACCESS_NAME_MAX];    /* empty: unauthenticated */
    enum access_role role;
    struct addr from;              /* family 0: the local socket */
    uint64_t revision;             /* of the policy at that time */
    char what[AUDIT_WHAT_MAX];     /* "POST /v1/groups/G1/rekey" */
    char text[AUDIT_TEXT_MAX];     /* details of the request or of its outcome */
    bool sealed;                   /* From AUDIT_ARCHIVE_LEVEL on, the row has the next two fields. */
    bool is_change;                /* the outcome of a request that changed something, or may have */
    uint8_t seal[ACCESS_HASH_LEN]; /* audit_archive_seal() when the record was written */
};
void audit_record_encode(struct writer *w, const struct audit_record *a);
err_t audit_record_decode(struct audit_record *out, struct bytes row);
struct row_key audit_row_key(uint64_t number);

#endif
