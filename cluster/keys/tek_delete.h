/* tek_delete.h - which TEKs a rekey deletes. Except in an immediate group reset, a TEK is deleted only while
 * no member sends with it, and for one of three reasons:
 *
 *   - It is marked delete_early.
 *   - It is pending and the rekey's TEK overtakes it.
 *   - Its slot is needed (tek_limit.h). The oldest goes first. A group reset can also take the slot of a
 *     pending renewal. */
#ifndef CLUSTER_KEYS_TEK_DELETE_H
#define CLUSTER_KEYS_TEK_DELETE_H

#include "cluster/keys/rekey_due.h"
#include "cluster/keys/timeline.h"

/* Lists the SPIs that the rekey deletes, and returns their number. activate_ms is that of its new TEK. */
size_t tek_delete_list(const struct timeline *t, const struct rekey_due *due, uint64_t activate_ms,
                       uint32_t out[GROUP_TEK_MAX]);
/* True if the rekey, which has no new TEK, would delete anything. */
bool tek_delete_any(const struct timeline *t, const struct rekey_due *due);
/* Returns the time from which no member sends with the TEK and all can read its deletion, or NEVER. */
uint64_t tek_delete_unused_ms(const struct timeline *t, const struct timeline_tek *tek);
/* Returns when the first live TEK that is marked delete_early becomes unused, or NEVER. */
uint64_t tek_delete_due_ms(const struct timeline *t);
/* True if the next upstream TEK overtakes this one: it is local, and its activation is so far off that all
 * members will have received its deletion. */
bool tek_delete_yields_to_upstream(const struct timeline *t, const struct timeline_tek *tek);

#endif
