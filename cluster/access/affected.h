/* affected.h - finds the holders whose access a change may affect, so that a small change need not read a
 * large group. Visiting too many is harmless. Apply and dry runs both use it. */
#ifndef CLUSTER_ACCESS_AFFECTED_H
#define CLUSTER_ACCESS_AFFECTED_H

#include "cluster/state/ks_claim.h"

enum {
    AFFECTED_RANGE_MAX = 8,
    AFFECTED_HOST_MAX = 16384, /* Beyond either bound, everyone is affected. */
};

/* A zeroed struct affects nobody. */
struct affected {
    bool everyone, certificates;              /* all holders; all holders of a certificate */
    struct prefix ranges[AFFECTED_RANGE_MAX]; /* of pre-shared keys for more than one address */
    size_t range_count;
    struct addr *hosts; /* single addresses; on the heap */
    size_t host_count, host_capacity;
    bool needs_sort;
    size_t identity_count, name_count; /* identities, and those of them that are not addresses */
    struct identity identity;          /* the first of those identities */
    uint64_t mark;                     /* of a certificate; 0: none */
};
void affected_close(struct affected *affected);

/* The holders of a pre-shared key within the range. */
void affected_add_range(struct affected *affected, const struct prefix *range);
/* The holders that have this name or address, be it as their identity or in their certificate. */
void affected_add_identity(struct affected *affected, const struct identity *identity);
void affected_add_certificate(struct affected *affected, uint64_t mark);

/* Exactly one of member and former is set. A holder_fn may delete that entry, but no other. */
struct holder {
    struct ks_member *member;
    struct ks_holder *former;
    struct ks_claim claim;
};
typedef void (*holder_fn)(void *context, const struct holder *holder);
/* Visits each affected member and former member of the group once; all of them if everyone is true. */
void affected_visit(struct affected *affected, const struct ks_group *group, bool everyone, holder_fn visit,
                    void *context);
/* Whether the change may affect this peer. Valid only after affected_visit, which sorts the addresses. */
bool affected_covers(const struct affected *affected, const struct ks_claim *claim);

#endif
