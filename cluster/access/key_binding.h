/* key_binding.h - limits an enrolled key to its groups, from BOUND_KEYS_LEVEL on.
 *
 * A key is bound when its token is used, because issuing another token must not change what the old key may do.
 * The member list still applies to a bound key. A branch record replaces both. */
#ifndef CLUSTER_ACCESS_KEY_BINDING_H
#define CLUSTER_ACCESS_KEY_BINDING_H

#include "cluster/state/ks_claim.h"
#include "cluster/state/ks_write.h"

/* Returns the enrolled key that the peer uses. NULL if it has another credential, or an earlier enrolled key. */
struct ks_psk *key_binding_find(const struct ks_state *state, const struct ks_claim *claim);
/* Binds the existing keys when the level rises. Every holder keeps its group, and a key that has never been used
 * gets the group of its token. */
void key_binding_upgrade(const struct ks_apply *a);
/* Binds the keys of a deleted group to the new group that continues it, as after a renumbering. */
void key_binding_inherit(const struct ks_apply *a, uint32_t from_id, uint32_t to_id);

#endif
