#include "cluster/services/compat/older_leader.h"

#include <string.h>

#include "cluster/services/services.h"

enum { REQUEST_INTERVAL_MS = 500 };

static void on_forwarded(void *context, const struct apply_result *result)
{
    struct removal_request *request = context;
    request->forwarded = false;
    if (result->err == E_NO_QUORUM)
        request->term = 0; /* The command was lost, so removal_request_step sends the request again. */
    else
        pending_finish_removal(request, result->err == E_NOT_FOUND ? E_OK : result->err);
}

/* Forwards one removal at a time, and repeats the quorum check as late as possible. */
static void forward_command(struct cluster *c, struct removal_request *request)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++)
        if (c->pending.removals[i].forwarded)
            return;
    if (raft_node_is_changing(c->raft))
        return;
    if (!membership_keeps_quorum(c, node_raft_id(request->id), MEMBER_NONE)) {
        pending_finish_removal(request, E_NO_QUORUM);
        return;
    }
    struct command command = unrecorded_removal_command(c, request->id);
    request->forwarded = cluster_propose(c, &command, on_forwarded, request) == E_OK;
}

/* Returns a key server that could lead and check the removal, or NULL. */
static const struct node_record *find_newer_voter(const struct cluster *c, const uint8_t except[NODE_ID_LEN])
{
    for (const struct node_record *row = c->state.nodes; row < c->state.nodes + c->state.node_count; row++) {
        const struct peer *peer = peers_find(c, row->id);
        bool is_newer = node_is_self(c, row->id)
                            ? c->build->level >= MEMBERSHIP_LEVEL
                            : peer != NULL && peers_is_alive(c, peer) && peer->level >= MEMBERSHIP_LEVEL;
        if (is_newer && row->role == NODE_VOTER && memcmp(row->id, except, NODE_ID_LEN) != 0 &&
            raft_node_member(c->raft, node_raft_id(row->id)) == MEMBER_VOTER)
            return row;
    }
    return NULL;
}

void older_leader_request_removal(struct cluster *c, const struct peer *leader,
                                  struct removal_request *request)
{
    const struct node_record *newer = find_newer_voter(c, request->id);
    if (newer == NULL) {
        forward_command(c, request);
    } else if (node_mono_ms(c) >= request->next_ask_ms) {
        request->next_ask_ms = node_mono_ms(c) + REQUEST_INTERVAL_MS;
        leadership_send(c, leader, LEAD_REQUEST, newer->id);
    }
}
