/* bar_edit.h - adds and lifts bars. A bar also covers the address and the certificate of its identity, so
 * that the router cannot return under another name. */
#ifndef CLUSTER_ACCESS_BAR_EDIT_H
#define CLUSTER_ACCESS_BAR_EDIT_H

#include "cluster/access/bars.h"

/* Fills in the address and the certificate of a bar, unless it has them already. */
void bar_edit_add_credentials(struct barred_record *bar, const struct addr *addr, uint64_t proof_mark);
/* Likewise, from the identity's latest registration whose keys are still in use. False if there is none. */
bool bar_edit_add_registration(const struct ks_state *state, struct barred_record *bar,
                               const struct ks_group *group, const struct identity *identity);
/* If the bar has no address and a key for a single address authorizes its name, adds that address.
 * The router could otherwise register under that address. */
void bar_edit_add_named_key(const struct ks_state *state, struct barred_record *bar);
/* Passes the holders that a bar may match to revoke_report(), from REMOVALS_LEVEL on. NULL: all groups. */
void bar_edit_report(struct ks_apply *a, struct ks_group *group, const struct barred_record *bar,
                     bool is_withdrawal);
/* Adds a bar without evicting the member. An existing bar stays, but one that a peer or a receipt could lift
 * becomes the operator's. E_FULL, E_NO_MEMORY. */
err_t bar_edit_add_member(struct ks_apply *a, const struct ks_group *group,
                          const struct cmd_member_barred *c);
/* Deletes one group's bar on exactly this identity, and fills in the result. E_NOT_FOUND. */
err_t bar_edit_lift(struct ks_apply *a, uint32_t group_id, const struct identity *identity);

err_t ks_apply_member_barred(struct ks_apply *a, const struct cmd_member_barred *c);
/* Adds or lifts a mirrored bar. The peer in this name is the cluster that announced the bar. */
err_t ks_apply_peer_barred(struct ks_apply *a, const struct cmd_peer_barred *c);

#endif
