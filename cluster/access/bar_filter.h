/* bar_filter.h - spares most registrations a search of the barred members. */
#ifndef CLUSTER_ACCESS_BAR_FILTER_H
#define CLUSTER_ACCESS_BAR_FILTER_H

#include "cluster/apply/ks_admit.h"

/* Must follow the insertion of a bar, and any change of its address or certificate. */
void ks_bar_filter_add(struct ks_state *state, const struct barred_record *bar);
/* False only if no bar has the peer's address, certificate, identity or alias. */
bool ks_bar_filter_may_match(const struct ks_state *state, const struct ks_claim *claim,
                             const struct identity *alias);

#endif
