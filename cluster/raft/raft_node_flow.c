/* raft_node_flow.c - decides which entries and snapshots the leader sends to each follower, and when.
 *
 * libraft resends everything unacknowledged when a reply is one heartbeat late, which floods a slow link. Its appends
 * and snapshots are therefore used only as heartbeat prompts, and it never sees a rejection. Here, data is resent only
 * after the follower has rejected a later message, which proves the loss.
 *
 * Safety does not depend on this file: any range of the leader's log is a valid append, and libraft alone counts
 * acknowledgements and commits. */
#include "cluster/raft/raft_node_internal.h"

enum {
    APPEND_BYTES = 16 << 10, /* A message ends with the entry that reaches this size. */
    WINDOW_MIN = 16 << 10,
    WINDOW_FIRST = 64 << 10,
    WINDOW_MAX = 4 << 20,
    IN_FLIGHT_MAX = RAFT_PENDING_MAX / 2, /* entries */
};

static struct flow *find(struct raft_node *node, uint64_t id)
{
    for (size_t i = 0; i < node->flow_count; i++)
        if (node->flows[i].id == id)
            return &node->flows[i];
    return NULL;
}

uint64_t raft_node_matched(const struct raft_node *node, uint64_t id)
{
    raft_index index = 0;
    return raft_match_index(&node->raft, id, &index) == 0 ? index : 0;
}

/* The lowest index that an append can follow: its term is known, and all later entries are in memory. */
static uint64_t lowest_base(const struct raft_node *node)
{
    uint64_t before = node->log.first - 1;
    return before == 0 || before == node->snapshot.index ? before : node->log.first;
}

static uint64_t term_at(const struct raft_node *node, uint64_t index)
{
    const struct raft_node_entry *entry = entry_log_at(&node->log, index);
    if (entry != NULL)
        return entry->term;
    return index == 0 ? 0 : node->snapshot.term;
}

static void restart(struct flow *flow, enum flow_state state, uint64_t index)
{
    *flow = (struct flow){.id = flow->id,
                          .state = state,
                          .sent = index,
                          .acked = index,
                          .window = WINDOW_FIRST,
                          .prompted = true};
}

void raft_flow_track(struct raft_node *node, uint64_t last)
{
    const struct raft_configuration *conf = &node->raft.configuration;
    raft_index unused;
    for (size_t i = node->flow_count; i-- > 0;)
        if (raft_match_index(&node->raft, node->flows[i].id, &unused) != 0)
            node->flows[i] = node->flows[--node->flow_count];
    for (unsigned i = 0; i < conf->n && node->raft.state == RAFT_LEADER; i++) {
        uint64_t id = conf->servers[i].id;
        if (id == node->id || find(node, id) != NULL || node->flow_count == RAFT_SERVER_MAX)
            continue;
        struct flow *flow = &node->flows[node->flow_count++];
        flow->id = id;
        restart(flow, FLOW_STREAM, last);
    }
}

/* Sizes the window to what the follower acknowledges in window_ms, at most doubling it per round trip. */
static void resize_window(const struct raft_node *node, struct flow *flow, uint64_t now_ms)
{
    uint64_t took_ms = now_ms - flow->timed.sent_ms + 1;
    uint64_t fit = flow->timed.in_flight * node->timing.window_ms / took_ms;
    if (fit > 2 * flow->timed.in_flight)
        fit = 2 * flow->timed.in_flight;
    if (took_ms > node->timing.window_ms || fit > flow->window)
        flow->window = fit < WINDOW_MAX ? fit : WINDOW_MAX;
    if (flow->window < WINDOW_MIN)
        flow->window = WINDOW_MIN;
    flow->timed.index = 0;
}

static void on_accepted(const struct raft_node *node, struct flow *flow, uint64_t now_ms, uint64_t index)
{
    flow->fenced = true;
    if (flow->timed.index != 0 && index >= flow->timed.index)
        resize_window(node, flow, now_ms);
    if (index >= flow->sent) {
        flow->state = FLOW_STREAM;
        flow->sent = flow->acked = index;
        flow->in_flight = 0;
    }
    while (flow->acked < index) {
        const struct raft_node_entry *entry = entry_log_at(&node->log, ++flow->acked);
        flow->in_flight -= entry != NULL ? entry->data.len : 0;
    }
}

/* Heartbeats overtake a snapshot, so they can test for it only once it has left. */
static bool awaits_snapshot(const struct flow *flow)
{
    return flow->state == FLOW_SNAPSHOT && (flow->in_transit || !flow->fenced);
}

static void on_rejected(const struct raft_node *node, struct flow *flow, uint64_t rejected, uint64_t last)
{
    uint64_t match = raft_node_matched(node, flow->id);
    bool current = flow->state == FLOW_STREAM ? rejected <= flow->sent : rejected == flow->sent;
    if (!current || rejected <= match || awaits_snapshot(flow))
        return;
    if (rejected <= lowest_base(node)) {
        restart(flow, FLOW_SNAPSHOT_DUE, node->snapshot.index);
        return;
    }
    uint64_t guess = last < rejected ? last : rejected - 1;
    restart(flow, FLOW_PROBE, guess > match ? guess : match);
}

void raft_flow_result(struct raft_node *node, uint64_t now_ms, uint64_t from,
                      struct raft_append_entries_result *result)
{
    struct flow *flow = find(node, from);
    uint64_t last = entry_log_last(&node->log);
    if (flow == NULL || result->term != raft_current_term(&node->raft))
        return;
    if (result->rejected == 0) {
        on_accepted(node, flow, now_ms, result->last_log_index < last ? result->last_log_index : last);
        return;
    }
    on_rejected(node, flow, result->rejected, result->last_log_index);
    result->rejected = result->last_log_index = 0;
}

bool raft_flow_intercept(struct raft_node *node, const struct raft_message *message)
{
    struct flow *flow = find(node, message->server_id);
    if (message->type == RAFT_TIMEOUT_NOW && flow != NULL &&
        raft_node_matched(node, flow->id) < entry_log_last(&node->log)) {
        /* A follower that is still writing would ignore it. libraft repeats it after the next acknowledgement. */
        node->raft.leader_state.transferring = false;
        return true;
    }
    if (message->type != RAFT_APPEND_ENTRIES && message->type != RAFT_INSTALL_SNAPSHOT)
        return false;
    if (flow != NULL && node->raft.now - flow->sent_ms >= node->raft.heartbeat_timeout / 2)
        flow->prompted = true;
    return true;
}

static err_t send_append(struct raft_node *node, struct flow *flow, uint64_t base, unsigned count)
{
    uint64_t commit = raft_commit_index(&node->raft);
    struct raft_message message = {.type = RAFT_APPEND_ENTRIES, .server_id = flow->id};
    message.append_entries = (struct raft_append_entries){
        .term = raft_current_term(&node->raft),
        .prev_log_index = base,
        .prev_log_term = term_at(node, base),
        .leader_commit = commit < base + count ? commit : base + count,
        .n_entries = count,
    };
    flow->prompted = false;
    flow->sent_ms = node->raft.now;
    return raft_node_emit(node, &message);
}

static err_t send_snapshot(struct raft_node *node, struct flow *flow)
{
    struct raft_message message = {.type = RAFT_INSTALL_SNAPSHOT, .server_id = flow->id};
    message.install_snapshot = (struct raft_install_snapshot){
        .term = raft_current_term(&node->raft),
        .last_index = node->snapshot.index,
        .last_term = node->snapshot.term,
    };
    restart(flow, FLOW_SNAPSHOT, node->snapshot.index);
    flow->prompted = false;
    return raft_node_emit(node, &message);
}

static bool may_send_entry(const struct raft_node *node, const struct flow *flow)
{
    return flow->state == FLOW_STREAM && flow->sent < entry_log_last(&node->log) &&
           flow->in_flight < flow->window && flow->sent - flow->acked < IN_FLIGHT_MAX;
}

static err_t send_entries(struct raft_node *node, struct flow *flow)
{
    uint64_t base = flow->sent, limit = flow->in_flight + APPEND_BYTES;
    while (may_send_entry(node, flow) && flow->in_flight < limit && flow->sent - base < RAFT_APPEND_MAX)
        flow->in_flight += entry_log_at(&node->log, ++flow->sent)->data.len;
    if (flow->timed.index == 0 && flow->in_flight >= flow->window)
        flow->timed = (struct flow_sample){flow->sent, flow->in_flight, node->raft.now};
    return send_append(node, flow, base, (unsigned)(flow->sent - base));
}

static err_t advance(struct raft_node *node, struct flow *flow)
{
    err_t err = E_OK;
    if (flow->state == FLOW_SNAPSHOT_DUE)
        return send_snapshot(node, flow);
    if (awaits_snapshot(flow)) /* Every log matches at index 0. */
        return flow->prompted ? send_append(node, flow, 0, 0) : E_OK;
    if (flow->sent < lowest_base(node))
        restart(flow, FLOW_PROBE, lowest_base(node));
    while (err == E_OK && may_send_entry(node, flow))
        err = send_entries(node, flow);
    return err == E_OK && flow->prompted ? send_append(node, flow, flow->sent, 0) : err;
}

err_t raft_flow_send(struct raft_node *node)
{
    err_t err = E_OK;
    for (size_t i = 0; i < node->flow_count && err == E_OK; i++)
        err = advance(node, &node->flows[i]);
    return err;
}

void raft_node_snapshot_in_transit(struct raft_node *node, uint64_t id, uint64_t index, bool in_transit)
{
    struct flow *flow = find(node, id);
    if (flow != NULL && (index == 0 || index == flow->sent))
        flow->in_transit = in_transit;
}

bool raft_node_is_catching_up(struct raft_node *node, uint64_t id, uint64_t index)
{
    const struct flow *flow = find(node, id);
    return flow != NULL && flow->state != FLOW_PROBE && flow->sent < index;
}
