/* rollback_guard.h - prevents the reuse of numbers and keys that the servers may have issued before their
 * disks were rolled back (docs/design/decisions/majority-rollback.md).
 *
 * Two members with one sender ID would send the same nonces under one key. IDs are assigned in sequence, so
 * more are skipped than the server could have assigned in the unrecorded period. If too few remain, they are
 * marked as lost, and cluster/keys/sender_ids.h replaces the keys without interrupting traffic. If the
 * rollback is certain, members may hold keys that the state lacks, so all keys are replaced. */
#ifndef CLUSTER_APPLY_ROLLBACK_GUARD_H
#define CLUSTER_APPLY_ROLLBACK_GUARD_H

#include "cluster/state/ks_write.h"

enum {
    ROLLBACK_SIDS_PER_S = 64,    /* bound on the rate at which one group assigns sender IDs */
    ROLLBACK_SEQ_JUMP = 1 << 20, /* bound on the unrecorded rekeys of one group */
};

/* Makes a new KEK due, because the state is outdated. A group with sender IDs also deletes all its keys at
 * once. The caller writes the group's rows. */
void rollback_guard_replace_keys(const struct ks_state *state, struct ks_group *group);

err_t ks_apply_rollback_suspected(struct ks_apply *a, const struct cmd_rollback_suspected *c);
/* Requests a group reset, which reunites the members. The reset ends the suspicion, so a member that lies can
 * cause only one. */
err_t ks_apply_rekey_forgotten(struct ks_apply *a, const struct cmd_rekey_forgotten *c);

#endif
