#include "cluster/services/removal_request.h"

#include <string.h>

#include "cluster/node/node.h"
#include "cluster/services/services.h"

enum { ASK_INTERVAL_MS = 500 };

err_t cluster_node_remove(struct cluster *c, const uint8_t id[NODE_ID_LEN], cluster_done_fn done,
                          void *context)
{
    err_t err = membership_check_removal(c, id);
    if (err != E_OK)
        return err;
    if (node_is_shutting_down(c) || !cluster_ready(c))
        return E_STATE;
    if (!membership_keeps_quorum(c, node_raft_id(id), MEMBER_NONE))
        return E_NO_QUORUM;
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->pending.removals[i];
        if (request->in_use)
            continue;
        *request = (struct removal_request){.in_use = true, .done = done, .context = context};
        request->deadline_ms = node_mono_ms(c) + FORWARD_LIMIT_MS + membership_probe_ms(c);
        memcpy(request->id, id, NODE_ID_LEN);
        return E_OK;
    }
    return E_AGAIN;
}

static void on_forwarded(void *context, const struct apply_result *result)
{
    struct removal_request *request = context;
    request->forwarded = false;
    if (result->err == E_NO_QUORUM)
        request->term = 0; /* The command was lost. */
    else
        pending_finish_removal(request, result->err == E_NOT_FOUND ? E_OK : result->err);
}

/* An older leader knows only the command, and checks nothing, so the check is repeated as late as possible. */
static void forward_to_older_leader(struct cluster *c, struct removal_request *request)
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
    struct command command = {.type = CMD_NODE_REMOVE, .time_ms = cluster_now_ms(c)};
    memcpy(command.u.node_remove.id, request->id, NODE_ID_LEN);
    command.u.node_remove.absent_since_ms = unrecorded_absent_since(c, request->id);
    request->forwarded = cluster_propose(c, &command, on_forwarded, request) == E_OK;
}

/* Returns a key server that could lead and check the removal, or NULL. */
static const struct node_record *find_newer_voter(const struct cluster *c, const uint8_t except[NODE_ID_LEN])
{
    for (const struct node_record *row = c->state.nodes; row < c->state.nodes + c->state.node_count; row++) {
        const struct peer *peer = peers_find_by_raft_id(c, node_raft_id(row->id));
        bool is_newer = node_is_self(c, row->id)
                            ? c->build->level >= MEMBERSHIP_LEVEL
                            : peer != NULL && peers_is_alive(c, peer) && peer->level >= MEMBERSHIP_LEVEL;
        if (is_newer && row->role == NODE_VOTER && memcmp(row->id, except, NODE_ID_LEN) != 0 &&
            raft_node_member(c->raft, node_raft_id(row->id)) == MEMBER_VOTER)
            return row;
    }
    return NULL;
}

/* It would carry out the requests of two servers at once, so it gets the command only if no other can lead. */
static void ask_older_leader(struct cluster *c, const struct peer *leader, struct removal_request *request)
{
    const struct node_record *newer = find_newer_voter(c, request->id);
    if (newer == NULL) {
        forward_to_older_leader(c, request);
    } else if (node_mono_ms(c) >= request->next_ask_ms) {
        request->next_ask_ms = node_mono_ms(c) + ASK_INTERVAL_MS;
        leadership_request_transfer(c, leader, newer->id);
    }
}

static void enqueue(struct cluster *c, const uint8_t requester[NODE_ID_LEN], uint64_t number,
                    const uint8_t id[NODE_ID_LEN])
{
    struct removal removal = {.source = REMOVAL_BY_REQUEST, .number = number};
    memcpy(removal.id, id, NODE_ID_LEN);
    memcpy(removal.requester, requester, NODE_ID_LEN);
    membership_enqueue(c, &removal);
}

static void transmit(struct cluster *c, struct removal_request *request)
{
    const struct peer *leader = peers_leader(c);
    err_t err = membership_check_removal(c, request->id);
    if (err != E_OK) {
        pending_finish_removal(request, err);
        return;
    }
    if (c->services->removal_number ==
        0) /* A restarted server does not reuse the numbers of its predecessor. */
        c->services->removal_number = cluster_now_ms(c);
    request->number = ++c->services->removal_number;
    if (node_is_leader(c)) {
        enqueue(c, c->node_id, request->number, request->id);
        request->term = raft_node_term(c->raft);
    } else if (leader != NULL && leader->level >= MEMBERSHIP_LEVEL) {
        if (removal_message_request(c, leader, request) == E_OK)
            request->term = raft_node_term(c->raft);
    } else if (leader != NULL && leader->level != 0) {
        ask_older_leader(c, leader, request);
    }
}

/* Called when a peer has dropped this server. It gets no more entries, so it never sees its row disappear. */
void removal_request_on_dropped(struct cluster *c)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->pending.removals[i];
        request->dropped |= request->in_use && node_is_self(c, request->id);
    }
}

void removal_request_step(struct cluster *c)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->pending.removals[i];
        if (!request->in_use || request->forwarded)
            continue;
        if (request->dropped || ks_state_node(&c->state, request->id) == NULL)
            pending_finish_removal(request, E_OK);
        else if (node_mono_ms(c) >= request->deadline_ms)
            pending_finish_removal(request, E_TIMEOUT);
        else if (request->term != raft_node_term(c->raft) && cluster_ready(c))
            transmit(c, request);
    }
}

void removal_request_on_message(struct cluster *c, const struct peer *from, struct bytes body)
{
    struct removal removal;
    if (removal_message_receive(c, from, body, &removal))
        membership_enqueue(c, &removal);
}
