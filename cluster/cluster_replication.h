/* cluster_replication.h - reads the replicated state and proposes changes to it.
 *
 * Any ready server may propose a command. The command has no effect until a majority of the voters has it on
 * disk. Each server then applies it, with the same result. replication/replication.h describes the steps. */
#ifndef CLUSTER_CLUSTER_REPLICATION_H
#define CLUSTER_CLUSTER_REPLICATION_H

#include "cluster/state/ks_state.h"

enum {
    PROPOSAL_MAX = 4 * BATCH_MAX, /* pending commands on the leader */
    FORWARD_MAX = 512,            /* pending commands on a follower */
    FORWARD_LIMIT_MS = 5000,      /* A follower waits this long for its command to be applied. */
};

struct cluster;

typedef void (*cluster_done_fn)(void *context, const struct apply_result *result);

/* Queues a copy of the command. After an error, nothing is queued and done does not run:
 *   E_STATE, E_NOT_PRIMARY   This server is not ready, or has no connection over which to forward.
 *   E_FULL, E_NO_MEMORY      Too many commands are pending.
 *   E_LIMIT                  The command is too long.
 *   E_UNSUPPORTED            The command requires a higher cluster level.
 *
 * After E_OK, done (if not NULL) runs exactly once, later. result->err is then one of these:
 *   E_OK          The command is committed, and this server has applied it.
 *   E_NO_QUORUM   The outcome is unknown, because leadership was lost or the wait timed out.
 *   E_CANCELED    The outcome is unknown, because this server stopped, failed or found its disk rolled back.
 *   other         The command is committed, but applying it failed with that error on every server.
 * If the outcome is unknown, result->group and result->member are NULL, and the command may still take effect
 * later. cluster_options.on_applied reports it like any other, unless it arrives within a snapshot. */
err_t cluster_propose(struct cluster *cluster, const struct command *command, cluster_done_fn done,
                      void *context);

const struct ks_state *cluster_state(const struct cluster *cluster);
const struct wrap_key *cluster_wrap_key(const struct cluster *cluster); /* wraps the secrets in the state */
struct store *cluster_store(const struct cluster *cluster);             /* for read transactions */
const uint8_t *cluster_node_id(const struct cluster *cluster);          /* NODE_ID_LEN bytes */
/* Returns the cluster time (node/cluster_clock.h), which is never before that of an applied command. */
uint64_t cluster_now_ms(const struct cluster *cluster);
uint64_t cluster_calendar_ms(const struct cluster *cluster); /* for dates (node/calendar.h) */

/* Records that a member has just repeated its stored status, and commits that later. Returns false if the
 * report must be proposed instead, because the member has no time slot or this server's state may be outdated. */
bool cluster_repeat_report(struct cluster *cluster, const struct member_status *status);
/* Returns the time of a slot's last report, committed or not, given its stored time. Any thread may call it. */
uint32_t cluster_report_time_s(const struct cluster *cluster, uint32_t slot, uint32_t stored_s);

/* A registration without quorum is unrecorded until it is committed later. This must return true before one
 * is served. The first call starts to save a marker file, and the result is false until that is durable. */
bool cluster_unrecorded_begin(struct cluster *cluster);
/* Call this once those registrations are committed. If some cannot be, loss_reason is static text that says
 * why; otherwise it is NULL. */
void cluster_unrecorded_end(struct cluster *cluster, const char *loss_reason);

#endif
