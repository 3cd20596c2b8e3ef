/* raft_node_timing.c - keeps slow disks and slow links from being mistaken for failed servers. */
#include "cluster/raft/raft_node_internal.h"

void raft_node_set_timing(struct raft_node *node, const struct raft_node_timing *timing)
{
    struct raft *raft = &node->raft;
    node->timing = *timing;
    /* The setter also redraws the running timer, which would undo raft_node_leader_lost. */
    bool leaderless = raft->state == RAFT_FOLLOWER && raft->follower_state.current_leader.id == 0;
    if (!leaderless && node->drawn_for_ms != timing->election_ms) {
        node->drawn_for_ms = timing->election_ms;
        raft_set_election_timeout(raft, timing->election_ms);
    }
    raft->election_timeout = timing->election_ms;
}

bool raft_node_term_has_leader(const struct raft_node *node)
{
    return raft_node_is_leader(node) ||
           (raft_node_leader(node) != 0 && node->led_term == raft_current_term(&node->raft));
}

void raft_node_saving_term(struct raft_node *node, uint64_t now_ms, bool saving)
{
    node->saving_term = saving;
    node->awaits_election = !saving && raft_voted_for(&node->raft) != 0 && !raft_node_term_has_leader(node);
    if (node->awaits_election)
        node->raft.election_timer_start = now_ms;
}

uint64_t raft_node_deadline(const struct raft_node *node)
{
    if (node->silent || node->saving_term)
        return UINT64_MAX;
    if (node->held.len > 0 && !node->abstains)
        return 0;
    return raft_timeout(&node->raft) + (node->awaits_election ? node->timing.vote_ms : 0);
}

err_t raft_node_keep_alive(struct raft_node *node, uint64_t now_ms)
{
    struct raft_message message = {.type = RAFT_APPEND_ENTRIES_RESULT, .server_id = raft_node_leader(node)};
    if (node->raft.state != RAFT_FOLLOWER || message.server_id == 0 || node->led_ms != now_ms ||
        now_ms - node->replied_ms < node->raft.heartbeat_timeout)
        return E_OK;
    node->replied_ms = now_ms;
    message.append_entries_result =
        (struct raft_append_entries_result){.term = raft_current_term(&node->raft)};
    return raft_node_emit(node, &message);
}

err_t raft_node_receiving(struct raft_node *node, uint64_t now_ms, struct raft_node_update *update)
{
    raft_node_drop_messages(node);
    if (node->raft.state == RAFT_FOLLOWER && raft_node_leader(node) != 0)
        node->led_ms = node->raft.election_timer_start = now_ms;
    err_t err = raft_node_keep_alive(node, now_ms);
    *update = (struct raft_node_update){.messages = node->messages, .message_count = node->message_count};
    return err;
}
