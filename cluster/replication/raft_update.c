#include "cluster/replication/raft_update.h"

#include <string.h>

#include "base/event.h"
#include "cluster/node/node.h"
#include "cluster/replication/replication.h"

void raft_update_role(struct cluster *c)
{
    const char *role = raft_node_role(c->raft);
    if (c->replication->role != NULL && strcmp(role, c->replication->role) == 0)
        return;
    c->replication->role = role;
    event(RAFT_ROLE, role, (unsigned long long)raft_node_term(c->raft));
    if (raft_node_is_leader(c->raft)) {
        c->term_start_index = raft_node_last(c->raft);
        c->replication->leader_since_ms = node_mono_ms(c);
        peers_forget_levels(c); /* A peer may have changed its build since it last reported. */
        return;
    }
    if (cluster_ready(c))
        conditions_set(c, CONDITION_BIT(STEPPED_DOWN), true);
    pending_fail_proposals(c, E_NO_QUORUM); /* The next leader may still commit them. */
}

void raft_update_process(struct cluster *c, const struct raft_node_update *update)
{
    struct log_writer *log = &c->replication->log;
    if (node_has_failed(c))
        return;
    if (update->first_index != 0) /* The Raft core enforces the ring's bound. */
        log->ring[(log->head + log->count++) % RAFT_PENDING_MAX] =
            (struct log_write){update->first_index, update->entry_count};
    if (update->install) {
        c->replication->snapshots.received = *update;
        c->replication->snapshots.installing = true;
    }
    term_gate_on_update(c, update);
    if (update->role_changed)
        raft_update_role(c);
}

void raft_update_process_or_fail(struct cluster *c, err_t err, const struct raft_node_update *update)
{
    if (err == E_OK)
        raft_update_process(c, update);
    else
        fatal_stop(c, err, "internal Raft error");
}
