/* history.h - detects a rollback on a single voter, which has no peer to notice one and would reissue sender
 * IDs and sequence numbers. The server compares its log with a mark outside the data directory (log_mark.c).
 * If the mark is ahead, rollback is certain; if there is none from this boot, rollback is possible. In both
 * cases the server commits ROLLBACK_SUSPECTED (cluster/apply/rollback_guard.c) before it becomes ready. */
#ifndef CLUSTER_ROLLBACK_HISTORY_H
#define CLUSTER_ROLLBACK_HISTORY_H

#include "cluster/cluster.h"
#include "cluster/rollback/log_mark.h"

struct history {
    struct log_mark *mark;                   /* NULL if the file could not be opened or is not configured */
    struct log_position marked, found;       /* at startup: the mark, and the end of the log */
    struct cmd_rollback_suspected suspicion; /* the command to commit if the log may be incomplete */
    bool proposed;
    bool settled;     /* The log was complete, or ROLLBACK_SUSPECTED has been applied. */
    bool rolled_back; /* The mark was ahead of the log, so the rollback is certain. */
};

err_t history_open(struct cluster *c) MUST_USE;       /* once the log, the state and the clock are loaded */
bool history_propose(struct cluster *c);              /* on the leader; true if a command was queued */
void history_on_applied(struct cluster *c);           /* after ROLLBACK_SUSPECTED is applied */
void history_mark(struct cluster *c, uint64_t index); /* sets the mark; precedes that entry's replies */
bool history_is_settled(const struct cluster *c);     /* The server is not ready until this is true. */

#endif
