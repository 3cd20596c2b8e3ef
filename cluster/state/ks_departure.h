/* ks_departure.h - the list of members that have left a group, from which the API reports who held keys in
 * the past. No command needs its many rows, so only the range of row numbers is in memory. */
#ifndef CLUSTER_STATE_KS_DEPARTURE_H
#define CLUSTER_STATE_KS_DEPARTURE_H

#include "cluster/state/ks_write.h"

/* Records a member that is being removed. Does nothing below DEPARTURES_LEVEL. */
void ks_departure_add_member(struct ks_apply *a, const struct ks_group *group,
                             const struct ks_member *member);
/* Records that a former member has held keys until now. */
void ks_departure_add_holder(struct ks_apply *a, const struct ks_group *group,
                             const struct holder_record *holder);
void ks_departure_set_complete_since(struct ks_apply *a, uint64_t since_ms);
err_t ks_departure_load(struct ks_state *state, struct bytes key, struct bytes value);

#endif
