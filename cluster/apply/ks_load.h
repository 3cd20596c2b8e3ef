/* ks_load.h - rebuilds the state in memory from the tables, in the order of storage/tables.def.
 *
 * Rows may come from a damaged disk, a snapshot or a backup. Loading fails with E_CORRUPT if a row does not
 * decode, names a missing group or member, exceeds the bound of its table or, except for a branch, has the
 * wrong key. Indexes and running sums are not stored; the loaders rebuild them. */
#ifndef CLUSTER_APPLY_KS_LOAD_H
#define CLUSTER_APPLY_KS_LOAD_H

#include "cluster/state/ks_state.h"

/* Fills a newly initialized state. E_CORRUPT, E_NO_MEMORY. E_OLD_BUILD: state->level exceeds the build's. */
err_t ks_load_state(struct ks_state *state, struct store_txn *txn);
/* Replaces a loaded or zeroed state in the same way, with a new hash seed and its own transaction. */
err_t ks_load_store(struct ks_state *state, struct store *store, const struct level_build *build,
                    const struct rng *rng);

#endif
