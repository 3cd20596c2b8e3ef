/* removals.h - the calls between the files that implement bars.h. */
#ifndef CLUSTER_ACCESS_REMOVALS_H
#define CLUSTER_ACCESS_REMOVALS_H

#include "cluster/access/bars.h"

/* Fills in the address and the certificate of a bar, unless it has them already. */
void bars_add_credentials(struct barred_record *bar, const struct addr *addr, uint64_t proof_mark);
/* Likewise, from the identity's latest registration whose keys are still in use. False if there is none. */
bool bars_add_registration(const struct ks_state *state, struct barred_record *bar,
                           const struct ks_group *group, const struct identity *identity);
/* Gives a bar without an address that of the single-address key which authorizes its name, if there is one. The
 * router could otherwise register under that address. */
void bars_add_named_key(const struct ks_state *state, struct barred_record *bar);
/* Reports the holders that a bar may match, in one group or in all (NULL). Only from REMOVALS_LEVEL on. */
void bars_enforce(struct ks_apply *a, struct ks_group *group, const struct barred_record *bar,
                  bool is_withdrawal);
/* Adds a bar without evicting the member. An existing bar stays, but a mirrored one becomes local. E_FULL,
 * E_NO_MEMORY. */
err_t bars_add_member(struct ks_apply *a, const struct ks_group *group,
                      const struct cmd_member_barred *c) MUST_USE;
/* Admits a removed branch to one group. E_NOT_FOUND: no removal keeps it out of that group. E_NO_MEMORY. */
err_t removals_exempt(struct ks_apply *a, uint32_t group_id, const struct identity *identity) MUST_USE;
/* Changes only the record. The group must exist. */
void removals_set_exempt(const struct ks_state *state, struct barred_record *removal, uint32_t group_id,
                         bool is_exempt);

#endif
