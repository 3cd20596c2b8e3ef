/* history.h - decides whether the log can lack commands that were once committed, as it does after all
 * servers start from disk snapshots (docs/design/decisions/majority-rollback.md).
 *
 * A server is intact if it cannot have forgotten an entry: it has been ready since it started, or its log has
 * the entry that its mark (log_mark.h) names. Every commit reached a majority, so half of the voters, if they
 * are intact, vouch for the history. A new leader that lacks them commits ROLLBACK_SUSPECTED
 * (cluster/apply/rollback_guard.h) before any other command, and no server is ready until it has. */
#ifndef CLUSTER_ROLLBACK_HISTORY_H
#define CLUSTER_ROLLBACK_HISTORY_H

#include "cluster/node/peers.h"
#include "cluster/rollback/log_mark.h"

struct history {
    struct log_mark *mark;             /* NULL if the file could not be opened or is not configured */
    struct log_position marked, found; /* at startup: the mark, and the end of the log */
    struct log_position stored;        /* what this process last wrote to the mark */
    struct log_position applied;       /* the last applied entry */
    uint64_t found_ms;                 /* the cluster time of the last applied command from before startup */
    bool intact;
    bool proposed;                           /* ROLLBACK_SUSPECTED awaits its result. */
    struct cmd_rollback_suspected suspicion; /* its content */
    bool rolled_back;                        /* This process has committed it for a certain rollback. */
};

err_t history_open(struct cluster *c); /* once the log, the state and the clock are loaded */
/* Updates the mark, and accepts the history or proposes ROLLBACK_SUSPECTED. */
void history_step(struct cluster *c);
bool history_is_intact(const struct cluster *c);
bool history_is_settled(const struct cluster *c);          /* The server is not ready until this is true. */
void history_on_applied(struct cluster *c, uint64_t term); /* after each entry */

/* A server that was absent while the majority was rolled back has applied entries that the cluster has lost.
 * It retires its node ID when Raft or one of these checks finds that. */
void history_retire(struct cluster *c);
bool history_check_applied(struct cluster *c); /* false if the last applied entry has been replaced */
/* True if the latest heartbeat of that term's leader shows that it lacks an entry applied here. */
bool history_is_lost_by(const struct cluster *c, const struct peer *leader, uint64_t term);
void history_on_heartbeat(struct cluster *c, const struct peer *peer);

#endif
