/* model.h - who is authorized, according to the requests that the operators saw succeed.
 * It is written from the promise "Revoked means out" and uses nothing of the product. Pure. */
#ifndef TESTS_SIM_PRODUCT_REVOCATION_MODEL_H
#define TESTS_SIM_PRODUCT_REVOCATION_MODEL_H

#include <stdbool.h>
#include <stdint.h>

/* Each site has two identities: its address, numbered as the site, and its name, numbered SITES higher.
 * The wide range covers all sites, and the narrow one the first NARROW_SITES. */
enum { SITES = 5, NARROW_SITES = 2, IDENTITIES = 2 * SITES, GROUPS = 2, CAS = 2 };
enum { LIST_NARROW_RANGE = 1 << IDENTITIES };

/* The policy is an array of items, each 0 if absent. */
enum item {
    ITEM_HOST_KEY,                           /* + site: the number of a secret */
    ITEM_NARROW_KEY = ITEM_HOST_KEY + SITES, /* likewise */
    ITEM_WIDE_KEY,                           /* likewise */
    ITEM_ANCHOR,                             /* + CA: 1 */
    ITEM_CRL = ITEM_ANCHOR + CAS,            /* + CA: a bit for each revoked certificate */
    ITEM_NUMBER = ITEM_CRL + CAS,            /* + group: its identity */
    ITEM_LIST = ITEM_NUMBER + GROUPS,        /* + group: a bit for each identity, and LIST_NARROW_RANGE */
    ITEM_BRANCHES_ONLY = ITEM_LIST + GROUPS, /* + group: 1 */
    ITEM_MODE = ITEM_BRANCHES_ONLY + GROUPS, /* + group: an enum mode */
    ITEM_ACL = ITEM_MODE + GROUPS,           /* + group: a bit for each network that was added to its ACL */
    ITEMS = ITEM_ACL + GROUPS,
    OWN_KEY = ITEMS, /* not in the policy: the key of a branch, or an enrolled key */
};

enum mode { MODE_ENCRYPT, MODE_PASSIVE, MODE_RECEIVE_ONLY, MODES };

struct model_policy {
    uint64_t items[ITEMS];
};

enum branch_kind { NO_BRANCH, BY_ENROLMENT, BY_PSK, BY_CERTIFICATE };

struct model_branch {
    enum branch_kind kind;
    unsigned groups; /* by bit */
};

struct model {
    struct model_policy policy;
    uint64_t once_revoked; /* certificates in any CRL that was ever loaded, by bit */
    unsigned linked;       /* identities that a certificate in use has together with their site's other one */
    unsigned own_keys[SITES];
    bool enrolled[SITES];    /* The own key came from an enrolment. */
    int enrolled_for[SITES]; /* the group of its token */
    struct model_branch branches[IDENTITIES];
    unsigned removed[GROUPS]; /* identities, by "branch remove" */
    unsigned barred[GROUPS];  /* identities, by "members remove" */
};

struct credential {
    int site;
    unsigned identities; /* all that it proves, by bit */
    int presented;       /* the identity that its holder registers with */
    unsigned secret;     /* 0: it is a certificate */
    int key_item;        /* where the secret was configured */
    int certificate, ca;
    uint64_t path; /* the certificate and its intermediate CA, as bits of a CRL */
    uint64_t expires_ms;
    bool keeps_address; /* It is used at the site's address, even if it proves only a name. */
};

static inline bool credential_is_at_site(const struct credential *credential)
{
    return credential->keeps_address || (credential->identities >> credential->site & 1) != 0;
}

/* Such a router has a name and the wide range's key, and leases an address that no other key covers. */
static inline bool credential_is_for_pool(const struct credential *credential)
{
    return credential->secret != 0 && credential->presented >= SITES;
}

static inline bool credential_is_single_address_key(const struct credential *c)
{
    return c->secret != 0 && (c->key_item == OWN_KEY || c->key_item < ITEM_NARROW_KEY);
}

/* A stricter standing is lower. */
enum standing {
    WITHDRAWN,
    REPLACED,    /* or expired */
    UNSPECIFIED, /* The promise allows either outcome. */
    AUTHORIZED,
};

enum standing model_standing(const struct model *model, const struct credential *credential, int group,
                             uint64_t now_ms);
/* The same, regardless of any group. */
enum standing model_credential_standing(const struct model *model, const struct credential *credential,
                                        uint64_t now_ms);
/* Returns the item or OWN_KEY that authenticates the site's address, or -1. */
int model_key_item(const struct model *model, int site);
unsigned model_secret(const struct model *model, int key_item, int site);
/* True if the change deleted the credential's key without adding one for its address that is at least as narrow. */
bool model_deletes_key(const struct model *before, const struct model *after,
                       const struct credential *credential);

void model_set_policy(struct model *model, const struct model_policy *policy);
void model_undo(struct model *model, const struct model_policy *before, const struct model_policy *after);
/* secret is 0 if the request has none. */
void model_put_branch(struct model *model, int identity, struct model_branch branch, unsigned secret,
                      bool readmit);
void model_remove_branch(struct model *model, int identity);
unsigned model_removed(const struct model *model); /* the identities that are removed from any group */
void model_readmit(struct model *model, int identity);

#endif
