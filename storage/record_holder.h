/* record_holder.h - the parties that hold a group's keys without being its members (cluster/keys/holders.h). */
#ifndef STORAGE_RECORD_HOLDER_H
#define STORAGE_RECORD_HOLDER_H

#include "storage/record.h"

enum {
    HOLDER_MAX = GROUP_MEMBER_MAX, /* former members of one group, so that all can renew their credentials */
    HOLDER_ID_LEN = 12,
    HOLDER_KEY_LEN = 4 + HOLDER_ID_LEN,
    HOLDER_ROW_MAX = 1024 + X509_NAMES_LEN_MAX,
};

/* A registration that no member entry describes any more. Times are cluster time. */
struct holder_record {
    uint32_t group_id;
    uint8_t id[HOLDER_ID_LEN];  /* With group_id, the row key. */
    uint64_t first_ms, last_ms; /* of its registrations */
    uint64_t left_ms;           /* when its entry was dropped or overwritten */
    uint64_t from_ms;           /* The history of former members covers it until this time. */
    uint64_t proof_mark;
    const struct x509_path *path; /* NULL without a certificate */
    enum member_proof proof;
    struct member_protocol protocol;
    struct key_ref key;
    struct addr addr;
    struct identity identity; /* last, so that the state can allocate only its used bytes */
};
void holder_record_encode(struct writer *w, const struct holder_record *r);
err_t holder_record_decode(struct holder_record *out, struct bytes row); /* leaves out->path NULL */
/* If the row has a certificate path, it is decoded into *path, which out then borrows. */
err_t holder_record_decode_path(struct holder_record *out, struct x509_path *path, struct bytes row);
struct row_key holder_row_key(const struct holder_record *r);

enum credential_age { CREDENTIAL_CURRENT, CREDENTIAL_REPLACED, CREDENTIAL_EXPIRED };
/* cert_until_s is 0 without a certificate. */
enum credential_age credential_age(struct key_ref key, uint64_t cert_until_s, uint64_t calendar_s);

/* What is known about all holders of a group. A group reset clears it. */
struct holders_record {
    uint32_t group_id;
    bool unknown;          /* Parties that are not recorded may hold the keys. */
    bool overflowed;       /* There were more than HOLDER_MAX former members, so none are recorded. */
    uint64_t withdrawn_ms; /* the latest withdrawal of any kind; 0: none */
    bool seqs_unknown;     /* They may also have seen sequence numbers that are not recorded. */
    bool only_suspected;   /* They are unknown, but nothing shows that an unrecorded party has the KEK. */
    bool
        may_have_replaced_key; /* A secret was replaced while they were unknown; from OLD_CREDENTIALS_LEVEL on. */
};
void holders_record_encode(struct writer *w, const struct holders_record *r);
err_t holders_record_decode(struct holders_record *out, struct bytes row);

#endif
