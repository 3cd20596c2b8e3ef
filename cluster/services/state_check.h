/* state_check.h - verifies that all key servers hold the same state.
 *
 * Once a minute, the leader commits CMD_STATE_MARK. Each server hashes its state when it applies that
 * command, and sends this state mark in its heartbeats. A server has diverged if more servers share another
 * hash than its own. It then serves no keys and cannot be primary until a later mark agrees. A file records
 * the divergence, so that a restart without quorum does not serve that state (CONDITION_WAS_DIVERGED). */
#ifndef CLUSTER_SERVICES_STATE_CHECK_H
#define CLUSTER_SERVICES_STATE_CHECK_H

#include "cluster/cluster_status.h"

struct state_check {
    struct state_mark own; /* this server's latest mark */
    uint64_t due_ms;       /* when the leader proposes the next mark */
    uint64_t divergences;  /* how often a peer's mark has differed */
    bool unpublished;      /* The mark in 'own' has not been sent or compared yet. */
};

void state_check_open(struct cluster *c);
void state_check_compare(struct cluster *c); /* decides from the peers' marks if this server has diverged */
void state_check_on_applied(struct cluster *c); /* after CMD_STATE_MARK */
/* Publishes and compares only the last mark of a log entry, because its marks all have the same index. */
void state_check_on_entry_done(struct cluster *c);
void state_check_tick(struct cluster *c, uint64_t now_ms);

#endif
