#include "cluster/rollback/history.h"

#include "base/event.h"
#include "cluster/keys/sender_ids.h"
#include "cluster/replication/replication.h"
#include "cluster/rollback/rollback.h"

static bool is_single_voter(const struct cluster *c)
{
    return raft_node_voters(c->raft) == 1;
}

static struct log_position position_at(const struct cluster *c, uint64_t index)
{
    const struct raft_node_entry *entry = raft_node_entry(c->raft, index);
    const struct snapshot_meta *snapshot = &c->replication->loaded_snapshot;
    return entry != NULL ? (struct log_position){entry->term, index}
                         : (struct log_position){snapshot->term, snapshot->index};
}

/* Returns the seconds since the last cluster time on disk, or UINT32_MAX if the wall clock was set back. */
static uint32_t unrecorded_time_s(const struct cluster *c)
{
    const struct clock_mark *mark = &c->time.mark;
    uint64_t known_ms = MAX(c->state.cluster.time_ms, mark->cluster_ms);
    uint64_t now_ms = cluster_now_ms(c);
    bool clock_was_set_back = !c->time.same_boot && clock_wall_ms(c->options.clock) < mark->wall_ms;
    uint64_t elapsed_s = now_ms > known_ms ? (now_ms - known_ms) / 1000 + 1 : 1;
    return clock_was_set_back || elapsed_s > UINT32_MAX ? UINT32_MAX : (uint32_t)elapsed_s;
}

/* A rebuilt store is empty until the log is replayed, so the log is checked too. */
static bool has_history(const struct cluster *c)
{
    return c->state.initialised || raft_node_last(c->raft) > 1;
}

/* Raft has not started yet, so this reads the node table, which lists a joining server before it votes. */
static bool was_single_voter(const struct cluster *c)
{
    size_t voters = 0;
    if (!c->state.initialised)
        return raft_node_loaded_voters(c->raft) <= 1;
    for (size_t i = 0; i < c->state.node_count; i++)
        voters += c->state.nodes[i].role == NODE_VOTER;
    return voters <= 1;
}

/* Exceeds every earlier term, so that the mark is ahead of any copy of the lost log, however long it is. */
static err_t raise_term(struct cluster *c)
{
    const struct history *history = &c->rollback->history;
    /* Without a mark, the lost terms are unknown, so one is assumed for each unrecorded second. */
    uint64_t term = MAX(c->replication->meta.term, history->marked.term);
    c->replication->meta.term =
        term + 1 + (history->suspicion.rolled_back ? 0 : history->suspicion.unknown_s);
    c->replication->meta.vote = 0;
    return wal_meta_write(c->wal_dir, c->disk, c->node_id, &c->replication->meta);
}

err_t history_open(struct cluster *c)
{
    struct history *history = &c->rollback->history;
    struct log_position marked = {0}, last = position_at(c, raft_node_last(c->raft));
    err_t err = c->options.mark_dir != NULL
                    ? log_mark_open(&history->mark, c->options.mark_dir, c->node_id, c->time.boot, &marked)
                    : E_OK;
    /* A level 1 release left no mark. Its clock file shows that the machine has not rebooted since. */
    bool is_upgrade = c->time.same_boot && c->state.initialised && c->state.level < KEYS_LEVEL;
    bool is_marked = err == E_OK && marked.term != 0;
    bool reaches_mark = last.term > marked.term || (last.term == marked.term && last.index >= marked.index);
    history->settled = c->options.mark_dir == NULL || !has_history(c) || !was_single_voter(c) ||
                       (is_marked ? reaches_mark : is_upgrade);
    if (history->settled)
        return E_OK;
    history->suspicion =
        (struct cmd_rollback_suspected){.rolled_back = is_marked, .unknown_s = unrecorded_time_s(c)};
    history->marked = marked;
    history->found = last;
    return raise_term(c);
}

bool history_propose(struct cluster *c)
{
    struct history *history = &c->rollback->history;
    if (history->settled || history->proposed)
        return false;
    struct command command = {.type = CMD_ROLLBACK_SUSPECTED, .time_ms = cluster_now_ms(c)};
    command.u.rollback_suspected = history->suspicion;
    /* At a cluster level without this command, the server continues without detection. */
    history->settled = !is_single_voter(c) || level_allows(c->build, c->state.level, command.type) != E_OK;
    history->proposed = !history->settled && proposals_queue(c, &command, NULL, NULL) == E_OK;
    return history->proposed;
}

void history_on_applied(struct cluster *c)
{
    struct history *history = &c->rollback->history;
    if (!history->proposed || history->settled)
        return; /* The command is from an earlier run. */
    history->settled = true;
    if (history->suspicion.rolled_back) {
        history->rolled_back = true;
        event(KS_WENT_BACK, (unsigned long long)history->found.index, (unsigned long long)history->found.term,
              (unsigned long long)history->marked.index, (unsigned long long)history->marked.term);
    } else {
        event(PAST_UNKNOWN, history->suspicion.unknown_s);
    }
    for (size_t i = 0; i < c->state.group_count; i++)
        if (sender_ids_are_lost(c->state.groups[i]))
            event(SENDER_IDS_FORGOTTEN, c->state.groups[i]->record.config.name);
}

/* With more voters nothing is marked, because an entry can be committed before it is on this disk. */
void history_mark(struct cluster *c, uint64_t index)
{
    if (c->rollback->history.mark != NULL && c->rollback->history.settled && is_single_voter(c))
        log_mark_set(c->rollback->history.mark, position_at(c, index));
}

bool history_is_settled(const struct cluster *c)
{
    return c->rollback->history.settled || !is_single_voter(c);
}
