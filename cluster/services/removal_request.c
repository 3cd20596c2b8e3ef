/* removal_request.c - asks the leader to remove a server, and reports the outcome to the caller.
 *
 * A request is sent once per term, so a leader that has refused it never carries it out later. It succeeds when
 * the server's row is gone. Messages: version u8, verdict u8, term u64, number u64, node ID. */
#include <string.h>

#include "base/ignore.h"
#include "cluster/node/node.h"

enum { MESSAGE_VERSION = 1, MESSAGE_LEN = 2 + 8 + 8 + NODE_ID_LEN, ASK_INTERVAL_MS = 500 };

/* The values are part of the message format. */
enum removal_verdict {
    VERDICT_REQUESTED,
    VERDICT_HAS_ROLE,
    VERDICT_NO_QUORUM,
    VERDICT_LAST_SERVER,
    VERDICT_COUNT
};

static const err_t verdict_errors[VERDICT_COUNT] = {
    [VERDICT_HAS_ROLE] = E_STATE, [VERDICT_NO_QUORUM] = E_NO_QUORUM, [VERDICT_LAST_SERVER] = E_MISSING};

static err_t send_message(struct cluster *c, const uint8_t to[NODE_ID_LEN], enum removal_verdict verdict,
                          uint64_t number, const uint8_t id[NODE_ID_LEN])
{
    uint8_t buf[MESSAGE_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    write_u8(&w, MESSAGE_VERSION);
    write_u8(&w, (uint8_t)verdict);
    write_u64(&w, raft_node_term(c->node));
    write_u64(&w, number);
    write_bytes(&w, (struct bytes){id, NODE_ID_LEN});
    return raft_transport_send(c->transport, to, MSG_REMOVAL, writer_bytes(&w));
}

static void finish(struct removal_request *request, err_t err)
{
    struct removal_request finished = *request;
    *request = (struct removal_request){0};
    if (finished.done != NULL)
        finished.done(finished.context, &(struct apply_result){.err = err});
}

err_t cluster_node_remove(struct cluster *c, const uint8_t id[NODE_ID_LEN], cluster_done_fn done,
                          void *context)
{
    err_t err = membership_check_removal(c, id);
    if (err != E_OK)
        return err;
    if (c->dead || c->stopping || !cluster_ready(c))
        return E_STATE;
    if (!membership_keeps_quorum(c, node_raft_id(id), MEMBER_NONE))
        return E_NO_QUORUM;
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->removals.list[i];
        if (request->cluster != NULL)
            continue;
        *request = (struct removal_request){.cluster = c, .done = done, .context = context};
        request->deadline_ms = cluster_mono_ms(c) + FORWARD_LIMIT_MS + membership_probe_ms(c);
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
        finish(request, result->err == E_NOT_FOUND ? E_OK : result->err);
}

/* An older leader knows only the command, and checks nothing, so the check is repeated as late as possible. */
static void forward_to_older_leader(struct cluster *c, struct removal_request *request)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++)
        if (c->removals.list[i].forwarded)
            return;
    if (raft_node_is_changing(c->node))
        return;
    if (!membership_keeps_quorum(c, node_raft_id(request->id), MEMBER_NONE)) {
        finish(request, E_NO_QUORUM);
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
        const struct peer *peer = cluster_peer_by_raft(c, node_raft_id(row->id));
        bool is_newer = cluster_is_self(c, row->id)
                            ? c->levels.build->level >= MEMBERSHIP_LEVEL
                            : peer != NULL && cluster_peer_fresh(c, peer) && peer->level >= MEMBERSHIP_LEVEL;
        if (is_newer && row->role == NODE_VOTER && memcmp(row->id, except, NODE_ID_LEN) != 0 &&
            raft_node_member(c->node, node_raft_id(row->id)) == MEMBER_VOTER)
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
    } else if (cluster_mono_ms(c) >= request->next_ask_ms) {
        request->next_ask_ms = cluster_mono_ms(c) + ASK_INTERVAL_MS;
        cluster_lead_ask(c, leader, newer->id);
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
    const struct peer *leader = cluster_peer_by_raft(c, raft_node_leader(c->node));
    err_t err = membership_check_removal(c, request->id);
    if (err != E_OK) {
        finish(request, err);
        return;
    }
    if (c->removals.number == 0) /* A restarted server does not reuse the numbers of its predecessor. */
        c->removals.number = cluster_now_ms(c);
    request->number = ++c->removals.number;
    if (cluster_leads(c)) {
        enqueue(c, c->node_id, request->number, request->id);
        request->term = raft_node_term(c->node);
    } else if (leader != NULL && leader->level >= MEMBERSHIP_LEVEL) {
        if (send_message(c, leader->id, VERDICT_REQUESTED, request->number, request->id) == E_OK)
            request->term = raft_node_term(c->node);
    } else if (leader != NULL && leader->level != 0) {
        ask_older_leader(c, leader, request);
    }
}

/* Called when a peer has dropped this server. It gets no more entries, so it never sees its row disappear. */
void removal_requests_on_dropped(struct cluster *c)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->removals.list[i];
        request->dropped |= request->cluster != NULL && cluster_is_self(c, request->id);
    }
}

void removal_requests_step(struct cluster *c)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->removals.list[i];
        if (request->cluster == NULL || request->forwarded)
            continue;
        if (request->dropped || ks_state_node(&c->state, request->id) == NULL)
            finish(request, E_OK);
        else if (cluster_mono_ms(c) >= request->deadline_ms)
            finish(request, E_TIMEOUT);
        else if (request->term != raft_node_term(c->node) && cluster_ready(c))
            transmit(c, request);
    }
}

void removal_requests_drop(struct cluster *c, err_t err)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++)
        if (c->removals.list[i].cluster != NULL && !c->removals.list[i].forwarded)
            finish(&c->removals.list[i], err);
}

static void on_refusal(struct cluster *c, uint64_t number, err_t err)
{
    for (size_t i = 0; i < REMOVAL_REQUEST_MAX; i++) {
        struct removal_request *request = &c->removals.list[i];
        if (request->cluster != NULL && !request->forwarded && request->number == number)
            finish(request, err);
    }
}

void removal_request_refuse(struct cluster *c, const struct removal *removal, err_t err)
{
    if (cluster_is_self(c, removal->requester)) {
        on_refusal(c, removal->number, err);
        return;
    }
    for (enum removal_verdict verdict = VERDICT_HAS_ROLE; verdict < VERDICT_COUNT; verdict++)
        if (verdict_errors[verdict] == err) /* Without this message, the request times out. */
            IGNORE(send_message(c, removal->requester, verdict, removal->number, removal->id));
}

void removal_request_on_message(struct cluster *c, const struct peer *from, struct bytes body)
{
    struct reader r = reader_over(body);
    reader_require(&r, read_u8(&r) == MESSAGE_VERSION);
    uint8_t verdict = read_u8(&r);
    uint64_t term = read_u64(&r);
    uint64_t number = read_u64(&r);
    struct bytes id = read_bytes(&r, NODE_ID_LEN);
    if (reader_end(&r) != E_OK || verdict >= VERDICT_COUNT || term != raft_node_term(c->node))
        return;
    if (verdict != VERDICT_REQUESTED && from->raft_id == raft_node_leader(c->node))
        on_refusal(c, number, verdict_errors[verdict]);
    else if (verdict == VERDICT_REQUESTED && cluster_leads(c) && ks_state_node(&c->state, from->id) != NULL)
        enqueue(c, from->id, number, id.data);
}
