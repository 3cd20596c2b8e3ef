/* cluster_raft.c - carries out the updates of the Raft core: log writes, messages and role changes. */
#include <string.h>

#include "base/event.h"
#include "cluster/node/node.h"
#include "proto/crypto/failure.h"

bool cluster_leads(const struct cluster *c)
{
    return c->started && !c->dead && raft_node_is_leader(c->node);
}

void cluster_cancel_requests(struct cluster *c)
{
    cluster_drop_proposals(c, E_CANCELED);
    cluster_forward_drop(c, E_CANCELED);
    cluster_lead_drop(c, E_CANCELED);
    removal_requests_drop(c, E_CANCELED);
}

void cluster_log_failure(const char *object, err_t err)
{
    if (err == E_CRYPTO)
        event(CRYPTO_FAILED, object, crypto_failure_text());
    else
        event(STORAGE_FAILED, object, err_text(err));
}

void cluster_fatal(struct cluster *c, err_t err, const char *reason)
{
    if (c->dead)
        return;
    c->dead = true;
    if (err == E_OLD_BUILD)
        cluster_level_tell_old(c);
    else if (err != E_STALE || (c->conditions & MUST_REJOIN) == 0) /* Otherwise the cause was logged. */
        cluster_log_failure(reason, err);
    c->failure = reason;
    cluster_conditions_set(c, CONDITION_BIT(STOPPING), true);
    cluster_cancel_requests(c);
    if (c->options.on_fatal != NULL)
        c->options.on_fatal(c->options.context, err, reason);
}

void cluster_role_note(struct cluster *c)
{
    const char *role = raft_node_role(c->node);
    if (strcmp(role, c->role) == 0 && c->started)
        return;
    c->role = role;
    event(RAFT_ROLE, role, (unsigned long long)raft_node_term(c->node));
    if (raft_node_is_leader(c->node)) {
        c->ready_index = raft_node_last(c->node);
        cluster_lead_begin(c);
        cluster_peers_forget_levels(c); /* it may have been another build then */
        return;
    }
    if (cluster_ready(c))
        cluster_conditions_set(c, CONDITION_BIT(STEPPED_DOWN), true);
    cluster_drop_proposals(c, E_NO_QUORUM);
}

void cluster_take(struct cluster *c, const struct raft_node_update *update)
{
    if (c->dead)
        return;
    cluster_disk_take(c, update);
    cluster_term_take(c, update);
    if (update->role_changed)
        cluster_role_note(c);
}
