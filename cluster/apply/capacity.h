/* capacity.h - whether a group has a free member slot and sender IDs for a registration.
 *
 * One key for many addresses, or one certificate with many names, must not be able to exclude other members.
 * The last part of the capacity is therefore reserved for credentials that no member uses yet. */
#ifndef CLUSTER_APPLY_CAPACITY_H
#define CLUSTER_APPLY_CAPACITY_H

#include "cluster/state/ks_write.h"

struct capacity_grant {
    /* The entry that the registration replaces, or NULL if it needs a new slot. With a pre-shared key, this
     * may be a member at the same address that has another identity. */
    const struct ks_member *previous;
    uint32_t first_sid;
    uint16_t sid_count;
    uint16_t draws; /* the member's registrations for sender IDs since the last group reset */
};

/* Allocates the sender IDs, but changes no member. If capacity is lacking, sets a->result->refusal and
 * returns the error that denial.h lists for it. E_STALE: no IDs can be assigned until the next rekey. */
err_t capacity_allocate(struct ks_apply *a, struct ks_group *group, const struct cmd_member_admitted *c,
                        struct capacity_grant *out);
/* Must follow every change of a member's address or credential. */
void capacity_member_changed(const struct ks_state *state, struct ks_group *group,
                             const struct ks_member *member);

#endif
