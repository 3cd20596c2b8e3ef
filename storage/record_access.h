/* record_access.h - rows about people and programs that use the REST API: the tokens that prove them, and what they did. All of them are of
 * the cluster's level 2. Encodings as in record.h. */
#ifndef STORAGE_RECORD_ACCESS_H
#define STORAGE_RECORD_ACCESS_H

#include "storage/record.h"

enum {
    ACCESS_HASH_LEN = 32,   /* SHA-256 */
    ACCESS_ID_LEN = 16,     /* the first octets of a token's hash name its row */
    ACCESS_TOKEN_MAX = 128, /* tokens of the cluster; expired ones leave when room is needed */
    ACCESS_NAME_MAX = 64,   /* bytes with NUL */
    ACCESS_ROW_MAX = 256,   /* octets of a token's row */
    AUDIT_MAX = 8192,       /* the newest records, which are kept whatever their kind (audit_chain.h) */
    AUDIT_WHAT_MAX = 256,   /* bytes with NUL */
    AUDIT_TEXT_MAX = 512,   /* likewise */
    AUDIT_ROW_MAX = 1280,   /* octets */
};

/* What a user of the API may do. Numbers are on disk. */
enum access_role {
    ROLE_NOBODY = 0,
    ROLE_VIEWER = 1,         /* reads all but the audit trail */
    ROLE_AUDITOR = 2,        /* and that, too */
    ROLE_OPERATOR = 3,       /* reads, and acts on groups, members and key servers */
    ROLE_CRYPTO_OFFICER = 4, /* everything: also what gives or takes keys, and who may use the API */
};
const char *access_role_name(enum access_role role); /* "crypto-officer" */
bool access_role_parse(enum access_role *out, const char *text);

struct access_token {
    char name[ACCESS_NAME_MAX];
    enum access_role role;
    uint8_t
        hash[ACCESS_HASH_LEN]; /* of the token, which is 32 drawn octets: nobody guesses what gives this */
    uint64_t created_ms;       /* cluster time */
    uint64_t expires_ms;
    char by[ACCESS_NAME_MAX]; /* who made it */
};
void access_record_encode(struct writer *w, const struct access_token *t);
err_t access_record_decode(struct access_token *out, struct bytes row) MUST_USE;

enum audit_kind {
    AUDIT_ASKED = 1, /* somebody wants something changed; it is begun behind this record */
    AUDIT_DONE = 2,  /* what became of the request of the record 'about' */
    AUDIT_FAILED = 3,
    AUDIT_REFUSED = 4, /* nobody proven, or not of the role that it takes */
};
const char *audit_kind_name(enum audit_kind kind); /* "asked" */

struct audit_record {
    uint64_t number; /* 1, 2, ...: given by apply, as the next two */
    uint64_t time_ms;
    uint8_t previous[ACCESS_HASH_LEN]; /* SHA-256 of the row before; zeros: of none */
    enum audit_kind kind;
    uint64_t about;               /* DONE, FAILED: that number */
    uint8_t node_id[NODE_ID_LEN]; /* the key server that was asked */
    char who[ACCESS_NAME_MAX];    /* empty: nobody proven */
    enum access_role role;
    struct addr from;              /* family 0: this machine, by the socket */
    uint64_t revision;             /* of the policy, then */
    char what[AUDIT_WHAT_MAX];     /* "POST /v1/groups/G1/rekey" */
    char text[AUDIT_TEXT_MAX];     /* what came along, or what became of it */
    bool sealed;                   /* written at level 3 or above: the row includes the next two fields */
    bool is_change;                /* the outcome of a request that changed something, or may have */
    uint8_t seal[ACCESS_HASH_LEN]; /* audit_archive_seal() when the record was written */
};
void audit_record_encode(struct writer *w, const struct audit_record *a);
err_t audit_record_decode(struct audit_record *out, struct bytes row) MUST_USE;
struct row_key audit_row_key(uint64_t number);

#endif
