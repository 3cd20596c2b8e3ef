#include "cluster/raft/raft_node_internal.h"

enum { WORD_LEN_MAX = 128 }; /* octets of a message that promises something: entries are not among them */

static void put_entry(const struct raft_node *node, uint64_t index, struct promise *out)
{
    const struct raft_node_entry *entry = entry_log_at(&node->log, index);
    if (entry == NULL && index != node->snapshot.index)
        return; /* long ago: nothing is told of it */
    out->entry_term = entry != NULL ? entry->term : node->snapshot.term;
    out->entry_index = index;
}

void raft_node_promised(const struct raft_node *node, struct promise *out)
{
    const struct raft *raft = &node->raft;
    *out =
        (struct promise){.term = raft_current_term(&node->raft), .voted = raft_voted_for(&node->raft) != 0};
    if (raft->snapshot.installing)
        return;
    if (raft->state == RAFT_LEADER)
        put_entry(node, raft->last_stored, out);
    else if (node->acked_term == out->term && node->acked != 0)
        put_entry(node, node->acked, out);
}

void raft_node_kept(const struct raft_node *node, struct promise *out)
{
    *out =
        (struct promise){.term = raft_current_term(&node->raft), .voted = raft_voted_for(&node->raft) != 0};
    put_entry(node, entry_log_last(&node->log), out);
}

struct promise raft_node_stored(const struct raft_node *node)
{
    struct promise stored = {0};
    if (!node->raft.snapshot.installing)
        put_entry(node, node->raft.last_stored, &stored);
    return stored;
}

void raft_node_promised_by(const struct raft_node *node, struct bytes body, struct promise *out)
{
    struct raft_message message;
    *out = (struct promise){0};
    if (body.len > WORD_LEN_MAX || raft_message_decode(&message, body, (struct bytes){0}) != E_OK)
        return;
    const struct raft_append_entries_result *result = &message.append_entries_result;
    const struct raft_request_vote_result *vote = &message.request_vote_result;
    if (message.type == RAFT_REQUEST_VOTE && !message.request_vote.pre_vote) /* it votes for itself */
        *out = (struct promise){.term = message.request_vote.term, .voted = true};
    if (message.type == RAFT_REQUEST_VOTE_RESULT && vote->vote_granted && !vote->pre_vote)
        *out = (struct promise){.term = vote->term, .voted = true};
    if (message.type == RAFT_APPEND_ENTRIES_RESULT && result->rejected == 0 && result->last_log_index != 0 &&
        node->raft.state == RAFT_LEADER && result->term == raft_current_term(&node->raft)) {
        out->term = result->term;
        put_entry(node, result->last_log_index, out);
    }
    raft_message_close(&message);
}

enum raft_purpose raft_node_purpose_of(struct bytes body)
{
    struct raft_message message;
    enum raft_purpose purpose = RAFT_FOR_LEADING;
    if (body.len > WORD_LEN_MAX || raft_message_decode(&message, body, (struct bytes){0}) != E_OK)
        return purpose;
    if (message.type == RAFT_REQUEST_VOTE || message.type == RAFT_REQUEST_VOTE_RESULT)
        purpose = RAFT_FOR_ELECTING;
    else if (message.type == RAFT_APPEND_ENTRIES_RESULT)
        purpose = RAFT_FOR_FOLLOWING;
    raft_message_close(&message);
    return purpose;
}
