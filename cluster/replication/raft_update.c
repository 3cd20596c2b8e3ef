#include "cluster/replication/raft_update.h"

#include <string.h>

#include "base/event.h"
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
    struct raft_updates *updates = &c->replication->updates;
    if (node_has_failed(c))
        return;
    if (update->first_index != 0) /* The Raft core enforces the ring's bound. */
        updates->writes[(updates->oldest_write + updates->write_count++) % RAFT_PENDING_MAX] =
            (struct log_write){update->first_index, update->entry_count};
    if (update->install) {
        updates->received = *update;
        updates->installing = true;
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

static err_t complete_oldest_write(struct cluster *c, struct raft_node_update *update)
{
    struct raft_updates *updates = &c->replication->updates;
    updates->oldest_write = (updates->oldest_write + 1) % RAFT_PENDING_MAX;
    updates->write_count--;
    return raft_node_persisted(c->raft, node_mono_ms(c), update);
}

void raft_update_on_written(struct cluster *c)
{
    struct raft_node_update update;
    raft_update_process_or_fail(c, complete_oldest_write(c, &update), &update);
}

void raft_update_on_installed(struct cluster *c, err_t err)
{
    struct raft_node_update update;
    /* Queued writes belong to the replaced log. Raft expects a report for each, but ignores it. */
    while (err == E_OK && c->replication->updates.write_count > 0)
        err = complete_oldest_write(c, &update);
    if (err == E_OK)
        err = raft_node_installed(c->raft, node_mono_ms(c), &update);
    c->replication->updates.installing = false;
    if (err == E_OK)
        raft_update_process(c, &update);
    else
        fatal_stop(c, err, "cannot install a snapshot");
}
