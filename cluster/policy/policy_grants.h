/* policy_grants.h - finds the grants in a difference: the edits that may admit further peers. */
#ifndef CLUSTER_POLICY_POLICY_GRANTS_H
#define CLUSTER_POLICY_POLICY_GRANTS_H

#include "cluster/policy/policy_diff.h"

enum grant_kind {
    GRANT_SECRET, /* A key is added or has another secret. */
    GRANT_NAME,   /* A key authorizes a further name. */
    /* A key no longer authorizes a name. A router that claims the name is then known by its address, to which
     * a bar on the name does not apply. */
    GRANT_ADDRESS,
    GRANT_ENCLOSING_KEY, /* A key is removed, so the key of an enclosing prefix applies instead. */
    GRANT_ANCHOR,        /* A trust anchor is added or has another certificate. */
    GRANT_GROUP,         /* A group is added. */
    GRANT_MEMBER,        /* A restricted group gains an entry in its member list. */
    /* A group lifts a restriction. Each name says which peers it now admits. Loops rely on this order. */
    GRANT_UNLISTED,
    GRANT_NON_BRANCHES,
    GRANT_ROUTER_CERTIFICATES,
    GRANT_NON_ENROLLED,
    GRANT_WITHOUT_PPK,
    GRANT_GDOI,
    GRANT_GIKEV2,
};

struct policy_grant {
    enum grant_kind kind;
    const struct policy_edit *edit;
    struct bytes name;                  /* for GRANT_NAME and GRANT_ADDRESS */
    const struct policy_psk *enclosing; /* for GRANT_ENCLOSING_KEY */
};

struct policy_grants {
    struct policy_grant *items; /* The caller frees the array, which borrows from the difference. */
    size_t count;
};

/* Lists the grants of keys first, then those of anchors and of groups. E_NO_MEMORY. */
err_t policy_grants_list(const struct policy_diff *diff, struct policy_grants *out);
/* Whether a change of a group lifts this restriction. kind is GRANT_UNLISTED or a later one. */
bool policy_grants_lifts_restriction(enum grant_kind kind, const struct group_config *from,
                                     const struct group_config *to);

#endif
