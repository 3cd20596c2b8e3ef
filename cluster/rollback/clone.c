#include "cluster/rollback/clone.h"

#include <string.h>

#include "base/event.h"
#include "base/text/hex.h"
#include "cluster/rollback/rollback.h"

enum { CLONE_CONFIRM_MS = 3000 }; /* After a mere restart, peers accept a server within this time. */

void clone_on_rejected(struct cluster *c, const struct peer *peer, enum transport_reason reason)
{
    struct clone_guard *guard = &c->rollback->clone;
    char id[2 * SHOWN_LEN + 1], original[ADDR_TEXT_MAX] = "?", own[ADDR_TEXT_MAX];
    const struct node_record *row = node_own_row(c);
    struct addr own_addr = own_address_endpoint(c).addr;
    uint64_t now_ms = node_mono_ms(c);
    /* REASON_TWIN reports a duplicate node ID. It is ignored from a connected peer, which has accepted this
     * process: older releases also send it when two servers dial each other at once. */
    if (reason != REASON_TWIN || node_is_shutting_down(c) || guard->confirmed || peer->connected)
        return;
    if (CLUSTER_IS(c, CLONED)) {
        /* A process that was never ready gives up, or it would replace the original when that restarts. */
        guard->confirmed = now_ms - guard->rejected_ms >= CLONE_CONFIRM_MS && !c->was_ready;
        if (guard->confirmed)
            raft_transport_leave(c->transport); /* An empty peer list would report removals to the peers. */
        return;
    }
    guard->rejected_ms = now_ms;
    memcpy(guard->rejected_by, peer->id, NODE_ID_LEN);
    raft_node_silence(c->raft, true);
    if (row != NULL)
        addr_format(&row->cluster.addr, original);
    event(KS_TWIN, hex_text(id, c->node_id, SHOWN_LEN), original,
          c->options.name[0] != '\0' && !c->options.name_is_local ? "this host"
                                                                  : addr_format(&own_addr, own));
    conditions_set(c, CONDITION_BIT(CLONED), true);
}

/* If the rejecting peer now accepts this process, the supposed original was this server before a restart. */
void clone_on_accepted(struct cluster *c, const struct peer *peer)
{
    if (!CLUSTER_IS(c, CLONED) || c->rollback->clone.confirmed ||
        memcmp(c->rollback->clone.rejected_by, peer->id, NODE_ID_LEN) != 0)
        return;
    conditions_set(c, CONDITION_BIT(CLONED), false);
    raft_node_silence(c->raft, CLUSTER_IS(c, ROLLED_BACK));
}
