/* record_branch.h - a branch: a member that is provisioned before it registers. */
#ifndef STORAGE_RECORD_BRANCH_H
#define STORAGE_RECORD_BRANCH_H

#include "storage/record.h"

enum {
    BRANCH_MAX = 131072,
    BRANCH_SITE_MAX = 128,   /* bytes */
    BRANCH_LABELS_MAX = 512, /* bytes of all labels, encoded */
    BRANCH_ROW_MAX = 1280,
    BRANCH_EDIT_MAX = BRANCH_ROW_MAX + 512,
};

/* The numbers are stored. */
enum branch_credential { BRANCH_ENROLMENT, BRANCH_PSK, BRANCH_CERTIFICATE };
const char *branch_credential_name(enum branch_credential credential);

struct branch_record {
    struct identity identity; /* an address or a domain name */
    enum branch_credential credential;
    uint64_t modified_ms; /* increases with every change, and so serves as the version */
    size_t group_count;
    uint32_t groups[GROUP_MAX]; /* IDs, ascending */
    struct bytes site;          /* borrowed */
    struct bytes labels;        /* borrowed: "key=value\n" for each, sorted by key */
};

/* The modified_ms of branch is the version that the edit replaces, or 0 for a new branch. */
struct branch_edit {
    struct branch_record branch;
    bool remove;
    struct wrapped psk; /* empty: unchanged */
    bool readmit;       /* Ends an earlier removal. Not with remove, and only from REMOVALS_LEVEL on. */
};

/* Accepts an address or a domain name. */
bool branch_identity_parse(struct identity *out, const char *text);
struct row_key branch_row_key(const struct identity *identity); /* ignores the case of a name */
/* A hash of the row key that is the same on every server. It serves diagnosis only, never authorization. */
uint64_t branch_tag(const struct identity *identity);
int branch_order(const struct identity *a, const struct identity *b);
bool branch_has_group(const struct branch_record *branch, uint32_t group_id);
/* Whether both have the same credential type and groups. */
bool branch_same_access(const struct branch_record *a, const struct branch_record *b);
/* The peer range of the branch's own key. False if its identity is a name. */
bool branch_host(const struct branch_record *branch, struct prefix *out);

void branch_record_encode(struct writer *w, const struct branch_record *branch);
err_t branch_record_decode(struct branch_record *out, struct bytes row);
void branch_edit_encode(struct writer *w, const struct branch_edit *edit);
void branch_edit_decode(struct reader *r, struct branch_edit *out);

#endif
