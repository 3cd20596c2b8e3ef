/* coverage.h - the exact difference between the packets that two ACLs encrypt. Pure. */
#ifndef PROTO_GROUP_COVERAGE_H
#define PROTO_GROUP_COVERAGE_H

#include "proto/group/policy.h"

/* At most POLICY_SELECTOR_MAX entries. A packet is encrypted if the first entry that matches it is a permit. */
struct coverage_acl {
    const struct selector *entries;
    size_t count;
};

/* The packets that match the selector and none of the exceptions. A region is never empty, but regions can overlap. */
struct coverage_region {
    struct selector match;
    const struct selector *exceptions;
    size_t exception_count;
};

struct coverage_walk {
    bool (*visit)(void *context, const struct coverage_region *region); /* false ends the walk */
    void *context;
    int64_t budget; /* remaining selector comparisons; a walk ends soon after they are used up */
};

/* Both functions return false if the walk ended early. The regions visited until then are still correct. */

/* Visits the packets that a encrypts and b does not. */
bool coverage_subtract(struct coverage_acl a, struct coverage_acl b, struct coverage_walk *walk);
/* Visits unicast packets that 'after' encrypts although it does not encrypt their replies. Regions that no changed
 * entry touches are omitted. */
bool coverage_one_way(struct coverage_acl after, struct coverage_acl before, struct coverage_walk *walk);

/* Whether 'wide' encrypts every packet that 'narrow' does. False if that takes too long to prove. */
bool coverage_includes(struct coverage_acl wide, struct coverage_acl narrow);
/* Writes an ACL that encrypts exactly the packets that a or b does; it is a itself if that suffices. Returns its
 * length, or 0 if it needs too many entries. */
size_t coverage_union(struct selector out[POLICY_SELECTOR_MAX], struct coverage_acl a, struct coverage_acl b);

#endif
