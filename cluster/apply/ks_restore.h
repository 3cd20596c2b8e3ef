/* ks_restore.h - converts the state in a backup into that of a new cluster
 * (docs/design/decisions/restore.md).
 *
 * Groups, members, credentials and the keys in use are kept, and wrapped again for the new cluster's ID and
 * data key. Key servers, the CA, tokens, the history, the runway and unfinished rekeys are discarded. Nothing
 * that the old cluster issued after the backup is issued again:
 *
 *   - Sequence numbers and key generations advance by RESTORE_SEQ_JUMP, so members accept the next rekey.
 *   - The cluster ID selects a sixteenth of the TEK SPIs (key_material.h), and the new ID selects another.
 *   - Sender IDs restart, and are used only with TEKs that are created after the restore.
 *   - Every group is due for a new KEK and TEK (rollback_guard.h). */
#ifndef CLUSTER_APPLY_KS_RESTORE_H
#define CLUSTER_APPLY_KS_RESTORE_H

#include "base/rng.h"
#include "cluster/state/ks_state.h"

enum {
    RESTORE_SEQ_JUMP = 1 << 24,    /* bound on a group's rekeys since the backup: one a second for 194 days */
    RESTORE_EPOCH_JUMP = 1 << 16,  /* bound on the elections since the backup */
    RESTORE_REVISION_JUMP = 10000, /* bound on the policy revisions since the backup */
};

/* Unwraps the secrets with old_key and wraps them with new_key. Fails like keywrap_open, or with E_LIMIT if
 * earlier restores have used up the sequence numbers of a group. The state is unusable after an error. */
err_t ks_restore(struct ks_state *state, const struct wrap_key *old_key, const struct wrap_key *new_key,
                 const struct rng *rng);
/* Advances the sequence numbers of a restored state by an amount that follows the wall clock, so that a
 * second restore of the same data does not repeat the numbers of the first. */
void ks_restore_stagger(struct ks_state *state, uint64_t wall_s);
/* Writes all rows of a restored state into an empty store. An error fails the transaction. */
void ks_restore_rows(struct ks_state *state, struct store_txn *txn);

#endif
