/* recovery.h - creates a new cluster from the data directory of any stopped server.
 *
 * Start reading cluster/recovery here. recovery.c reads the old state, has restore.c write a new cluster from
 * it as from a backup, and has data_swap.c replace the old data with it. A signed notice then fences the old
 * servers: it stops them permanently (cluster/join/fence.h). All functions block, and need the directory's
 * lock. See docs/design/decisions/restore.md. */
#ifndef CLUSTER_RECOVERY_RECOVERY_H
#define CLUSTER_RECOVERY_RECOVERY_H

#include "cluster/recovery/restore.h"
#include "cluster/state/ks_state.h"

struct recovery;

struct recovery_summary {
    const struct ks_state *state; /* after the last log entry */
    const uint8_t *node_id;
    uint64_t term, index; /* of that entry */
    bool removed;         /* The server had been removed or fenced. */
    bool can_fence;       /* Its certificate and key are available to sign the fence notice. */
};

/* Reads the directory and replays the whole log, because any entry may have been committed by the lost
 * servers. Changes no more than a normal start does. The options are borrowed, and need a clock.
 * E_NO_CLUSTER: the directory holds no cluster state. Other errors are those of cluster_open. */
err_t recovery_open(struct recovery **out, const struct restore_options *options,
                    struct recovery_summary *summary);
/* Writes the new cluster and makes the switch final. Call recovery_free and then data_swap_finish.
 * The errors are those of cluster_restore. */
err_t recovery_commit(struct recovery *recovery, struct restore_report *report);
void recovery_free(struct recovery *recovery);

#endif
