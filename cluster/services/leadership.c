#include "cluster/services/leadership.h"

#include <string.h>

#include "cluster/node/location.h"
#include "cluster/node/node.h"
#include "cluster/replication/raft_update.h"
#include "cluster/replication/replication.h"
#include "cluster/services/services.h"

enum {
    LEAD_VERSION = 1,
    LEAD_ASK = 1,  /* to the leader: hand over to that server */
    LEAD_HOLD = 2, /* to the one that is to lead: an operator wants it so */
    LEAD_LEN = 2 + NODE_ID_LEN,
    FOLLOW_AFTER_MS = 1000, /* leadership that is that young stays: the primary may be about to change */
    FOLLOW_AGAIN_MS = 5000, /* after a hand-over that came to nothing */
    FOLLOW_BEHIND_MAX = 64, /* entries that a primary may lack and still be given leadership */
    LOST_FIRST_MS = 20,     /* until the best of the others stands for election, so that all have noticed */
    LOST_STEP_MS = 60,      /* and each next one of them */
};

bool leadership_is_healthy(const struct cluster *c)
{
    return c->has_data_key && !c->latency.stalled && !CLUSTER_IS(c, DIVERGED) &&
           (c->options.is_healthy == NULL || c->options.is_healthy(c->options.context));
}

/* ---- what this server knows of all ---- */

size_t leadership_candidates(const struct cluster *c, uint64_t now_ms, struct coop_sign out[KS_NODE_MAX + 1])
{
    size_t count = 1;
    unsigned limit_ms = 2 * timing_election_ms(c);
    if (limit_ms < 4 * PEER_HEARTBEAT_MS)
        limit_ms = 4 * PEER_HEARTBEAT_MS;
    out[0] = (struct coop_sign){.connected = true, .healthy_ms = leadership_is_healthy(c) ? now_ms : 0};
    memcpy(out[0].id, c->node_id, NODE_ID_LEN);
    for (size_t i = 0; i < c->peers.count; i++) {
        const struct peer *peer = &c->peers.list[i];
        struct coop_sign *sign = &out[count++];
        *sign = (struct coop_sign){
            .connected = peer->connected, .healthy_ms = peer->healthy_ms, .gone_ms = peer->closed_ms};
        if (node_is_leader(c) && peer->raft_id == c->services->leadership.before &&
            limit_ms < timing_dead_ms(c))
            sign->limit_ms = limit_ms;
        memcpy(sign->id, peer->id, NODE_ID_LEN);
    }
    return count;
}

/* ---- a leader that is gone ---- */

/* Key servers before witnesses, then as the primary's role is given: whoever leads next is to be primary too.
 */
static bool precedes(const struct node_record *a, const struct node_record *b)
{
    return a->role != b->role ? a->role < b->role : coop_compare(a, b) > 0;
}

unsigned leadership_rank(const struct cluster *c)
{
    const struct node_record *self = node_own_row(c);
    unsigned before = 0;
    for (size_t i = 0; i < c->peers.count && self != NULL; i++) {
        const struct node_record *node = ks_state_node(&c->state, c->peers.list[i].id);
        if (c->peers.list[i].connected && node != NULL && node->role != NODE_STANDBY)
            before += precedes(node, self);
    }
    return before;
}

void leadership_on_peer_closed(struct cluster *c, struct peer *peer)
{
    uint64_t now_ms = node_mono_ms(c);
    peer->closed_ms = now_ms;
    if (node_is_shutting_down(c) || c->phase == NODE_OPENED)
        return;
    raft_node_leader_lost(c->raft, now_ms, peer->raft_id,
                          LOST_FIRST_MS + (LOST_STEP_MS + 2 * timing_rtt_ms(c)) * leadership_rank(c));
    peers_request_heartbeat(c); /* looked at again soon */
}

/* ---- leadership by hand ---- */

static void send_lead(struct cluster *c, const struct peer *to, uint8_t what, const uint8_t id[NODE_ID_LEN])
{
    uint8_t buf[LEAD_LEN];
    struct writer w = writer_over(buf, sizeof(buf));
    write_u8(&w, LEAD_VERSION);
    write_u8(&w, what);
    write_bytes(&w, (struct bytes){id, NODE_ID_LEN});
    if (to->connected && raft_transport_send(c->transport, to->id, MSG_LEAD, writer_bytes(&w)) != E_OK)
        return; /* whoever wants it says it again */
}

void leadership_request_transfer(struct cluster *c, const struct peer *leader, const uint8_t id[NODE_ID_LEN])
{
    send_lead(c, leader, LEAD_ASK, id);
}

static void hand_over(struct cluster *c, const struct peer *to, bool hold)
{
    struct raft_node_update update;
    if (!peers_is_alive(c, to) || !location_can_lead(c, to) || raft_node_transferee(c->raft) != 0)
        return;
    if (hold) /* before Raft's word, on the same connection */
        send_lead(c, to, LEAD_HOLD, to->id);
    err_t err = raft_node_transfer(c->raft, node_mono_ms(c), to->raft_id, &update);
    if (err == E_OK)
        raft_update_process(c, &update);
    else if (err != E_STATE && err != E_NOT_FOUND && err != E_NOT_PRIMARY)
        fatal_stop(c, err, "internal Raft error");
}

/* Does the operator's hand-over, or asks the leader for it. */
static void push_handover(struct cluster *c)
{
    const struct peer *to = peers_find_by_raft_id(c, c->pending.handover.to);
    const struct peer *leader = peers_leader(c);
    if (node_is_leader(c) && to != NULL)
        hand_over(c, to, true);
    else if (leader != NULL)
        send_lead(c, leader, LEAD_ASK, c->pending.handover.id);
}

err_t cluster_transfer(struct cluster *c, const uint8_t *id, cluster_done_fn done, void *context)
{
    const uint8_t *to = id != NULL ? id : c->state.cluster.primary_id;
    const struct node_record *node = ks_state_node(&c->state, to);
    if (node == NULL)
        return E_NOT_FOUND;
    if (!cluster_ready(c) || node_has_failed(c) || c->transport == NULL || c->pending.handover.to != 0 ||
        node->role != NODE_VOTER)
        return E_STATE;
    c->pending.handover = (struct handover){.to = node_raft_id(to), .done = done, .context = context};
    c->pending.handover.deadline_ms = node_mono_ms(c) + HANDOVER_LIMIT_MS + 2 * timing_commit_ms(c);
    memcpy(c->pending.handover.id, to, NODE_ID_LEN);
    push_handover(c);
    return E_OK;
}

void leadership_on_message(struct cluster *c, const struct peer *from, struct bytes body)
{
    struct reader r = reader_over(body);
    uint8_t version = read_u8(&r), what = read_u8(&r);
    struct bytes id = read_bytes(&r, NODE_ID_LEN);
    if (reader_end(&r) != E_OK || version != LEAD_VERSION)
        return;
    if (what == LEAD_HOLD && from->raft_id == raft_node_leader(c->raft) &&
        bytes_equal(id, BYTES_OF(c->node_id))) {
        c->services->leadership.hold_ms = node_mono_ms(c) + LEAD_HOLD_MS;
        return;
    }
    if (what != LEAD_ASK || !node_is_leader(c))
        return;
    const struct node_record *node = ks_state_node(&c->state, id.data);
    const struct peer *to = peers_find(c, id.data);
    if (bytes_equal(id, BYTES_OF(c->node_id)))
        c->services->leadership.hold_ms = node_mono_ms(c) + LEAD_HOLD_MS;
    else if (node != NULL && node->role == NODE_VOTER && to != NULL)
        hand_over(c, to, true);
}

/* ---- the primary's role ---- */

/* The best server beside the primary that was well within that time. */
static bool successor(const struct cluster *c, uint64_t now_ms, uint64_t within_ms, uint8_t out[NODE_ID_LEN])
{
    struct coop_sign signs[KS_NODE_MAX + 1];
    size_t count = leadership_candidates(c, now_ms, signs);
    return coop_next(&c->state, signs, count, now_ms, within_ms, c->state.cluster.primary_id, out);
}

/* The best of all must have said since it was asked for that it is well: one that was lost just now would be primary for a second, and nobody would
 * send rekeys. Who says nothing for dead_ms is not the best any more. */
static void find_successor(struct cluster *c, uint64_t now_ms)
{
    struct step_down s = c->pending.step_down;
    struct command command = {.type = CMD_ELECT, .time_ms = cluster_now_ms(c)};
    struct cmd_elect *elect = &command.u.elect;
    uint8_t best[NODE_ID_LEN];
    if (s.requested_ms == 0)
        return;
    bool is_there = successor(c, now_ms, timing_dead_ms(c), best);
    if (is_there && (!successor(c, now_ms, now_ms - s.requested_ms, elect->primary_id) ||
                     memcmp(best, elect->primary_id, NODE_ID_LEN) != 0))
        return;
    elect->epoch = s.epoch + 1;
    err_t err = is_there ? cluster_propose(c, &command, s.done, s.context) : E_TIMEOUT;
    if (err == E_OK)
        c->pending.step_down = (struct step_down){0};
    else
        pending_finish_step_down(c, err);
}

err_t cluster_step_down(struct cluster *c, cluster_done_fn done, void *context)
{
    uint8_t best[NODE_ID_LEN];
    uint64_t now_ms = node_mono_ms(c);
    if (!cluster_ready(c) || c->pending.step_down.requested_ms != 0 ||
        !successor(c, now_ms, timing_dead_ms(c), best))
        return E_STATE;
    c->pending.step_down = (struct step_down){now_ms, c->state.cluster.coop_epoch, done, context};
    return E_OK;
}

/* ---- leadership by itself ---- */

bool leadership_note_leader(struct cluster *c)
{
    uint64_t leader = raft_node_leader(c->raft);
    if (leader == c->services->leadership.known)
        return false;
    if (c->services->leadership.known != 0)
        c->services->leadership.before = c->services->leadership.known;
    c->services->leadership.known = leader;
    peers_request_heartbeat(c); /* the others hear at once what this server is now */
    return leader != 0;
}

void leadership_step(struct cluster *c)
{
    if (c->pending.handover.to != 0 && raft_node_leader(c->raft) == c->pending.handover.to)
        pending_finish_handover(c, E_OK);
}

static void follow_primary(struct cluster *c, uint64_t now_ms)
{
    struct peer *primary = peers_find(c, c->state.cluster.primary_id);
    bool slow = c->latency.stalled; /* then anybody is better */
    if (!node_is_leader(c) || c->applied_index < c->term_start_index ||
        now_ms < c->services->leadership.follow_ms ||
        (!slow && (primary == NULL || now_ms < c->services->leadership.hold_ms ||
                   now_ms - c->replication->leader_since_ms < FOLLOW_AFTER_MS)))
        return;
    for (size_t i = 0; i < c->peers.count && slow && primary == NULL; i++) {
        const struct node_record *node = ks_state_node(&c->state, c->peers.list[i].id);
        if (node != NULL && node->role == NODE_VOTER && peers_is_alive(c, &c->peers.list[i]))
            primary = &c->peers.list[i];
    }
    if (primary == NULL || !peers_is_alive(c, primary) ||
        now_ms - primary->healthy_ms > 2 * PEER_HEARTBEAT_MS || !location_can_lead(c, primary) ||
        primary->applied_index + FOLLOW_BEHIND_MAX < raft_node_commit(c->raft))
        return;
    c->services->leadership.follow_ms = now_ms + FOLLOW_AGAIN_MS;
    hand_over(c, primary, false);
}

void leadership_tick(struct cluster *c, uint64_t now_ms)
{
    const struct peer *to = peers_find_by_raft_id(c, c->pending.handover.to);
    find_successor(c, now_ms);
    if (c->pending.handover.to != 0 && now_ms >= c->pending.handover.deadline_ms)
        pending_finish_handover(c, to != NULL && to->connected && !location_can_lead(c, to) ? E_STATE
                                                                                            : E_TIMEOUT);
    else if (c->pending.handover.to != 0 && raft_node_transferee(c->raft) == 0)
        push_handover(c);
    else
        follow_primary(c, now_ms);
}

err_t cluster_priority(struct cluster *c, const uint8_t id[NODE_ID_LEN], uint8_t priority,
                       cluster_done_fn done, void *context)
{
    struct command command = {.type = CMD_NODE_PRIORITY, .time_ms = cluster_now_ms(c)};
    if (ks_state_node(&c->state, id) == NULL)
        return E_NOT_FOUND;
    memcpy(command.u.node_priority.id, id, NODE_ID_LEN);
    command.u.node_priority.priority = priority;
    return cluster_propose(c, &command, done, context);
}
