/* cluster_past.c - does a lone key server know all that it gave out? It alone remembers, so a disk that went back in time is noticed by nobody
 * else. A mark outside of the data directory (log_mark.h) proves within one boot of the machine whether the log is whole. Where it does not,
 * PAST_DOUBTED is committed before anybody is served. docs/design/decisions/0022.
 *
 * In a cluster with more voters the others remember, and nothing is done here. */
#include "base/event.h"
#include "cluster/keys/ks_keys.h"
#include "cluster/node/node.h"

static bool is_alone(const struct cluster *c)
{
    return raft_node_voters(c->node) == 1;
}

static struct log_place place_at(const struct cluster *c, uint64_t index)
{
    const struct raft_node_entry *entry = raft_node_entry(c->node, index);
    return entry != NULL ? (struct log_place){entry->term, index}
                         : (struct log_place){c->snapshot.term, c->snapshot.index};
}

/* Since the last moment that the disk knows; all of it if the wall clock ran back. */
static uint32_t unknown_s(const struct cluster *c)
{
    const struct clock_mark *mark = &c->time.mark;
    uint64_t known_ms =
        c->state.cluster.time_ms > mark->cluster_ms ? c->state.cluster.time_ms : mark->cluster_ms;
    uint64_t now_ms = cluster_now_ms(c);
    bool ran_back = !c->time.same_boot && clock_wall_ms(c->options.clock) < mark->wall_ms;
    uint64_t gone_s = now_ms > known_ms ? (now_ms - known_ms) / 1000 + 1 : 1;
    return ran_back || gone_s > UINT32_MAX ? UINT32_MAX : (uint32_t)gone_s;
}

/* Was there anything to give out yet? A store that was made anew is empty until the log is replayed. */
static bool has_past(const struct cluster *c)
{
    return c->state.initialised || raft_node_last(c->node) > 1;
}

/* As the state has it: Raft does not know its members yet. One that joins stands there before it votes. */
static bool was_alone(const struct cluster *c)
{
    size_t voters = 0;
    if (!c->state.initialised)
        return raft_node_loaded_voters(c->node) <= 1;
    for (size_t i = 0; i < c->state.node_count; i++)
        voters += c->state.nodes[i].role == NODE_VOTER;
    return voters <= 1;
}

/* What comes now is told from what was forgotten by its term, should a copy of that be put back next: no start before this one had a term as
 * high. */
static err_t raise_term(struct cluster *c)
{
    const struct past *past = &c->past;
    uint64_t term = c->meta.term > past->noted.term ? c->meta.term : past->noted.term;
    c->meta.term = term + 1 + (past->doubted.went_back ? 0 : past->doubted.unknown_s);
    c->meta.vote = 0;
    return wal_meta_write(c->wal_dir, c->disk, c->node_id, &c->meta);
}

err_t cluster_past_open(struct cluster *c)
{
    struct past *past = &c->past;
    struct log_place noted = {0}, last = place_at(c, raft_node_last(c->node));
    err_t err = c->options.mark_dir != NULL
                    ? log_mark_open(&past->mark, c->options.mark_dir, c->node_id, c->time.boot, &noted)
                    : E_OK;
    /* The build of before left no mark; had the machine been started since, the clock's would be of another boot. */
    bool is_upgrade = c->time.same_boot && c->state.initialised && c->state.level < KEYS_LEVEL;
    bool is_marked = err == E_OK && noted.term != 0;
    past->settled = c->options.mark_dir == NULL || !has_past(c) || !was_alone(c) ||
                    (is_marked ? !log_place_is_behind(last, noted) : is_upgrade);
    if (past->settled)
        return E_OK;
    past->doubted = (struct cmd_past_doubted){.went_back = is_marked, .unknown_s = unknown_s(c)};
    past->noted = noted;
    past->found = last;
    return raise_term(c);
}

/* The leader's part. true: the command is on its way. */
bool cluster_past_tell(struct cluster *c)
{
    struct past *past = &c->past;
    if (past->settled || past->told)
        return false;
    struct command command = {.type = CMD_PAST_DOUBTED, .time_ms = cluster_now_ms(c)};
    command.u.past_doubted = past->doubted;
    /* Not of a level for it: servers of an older build are there too, and it goes on as they do. */
    past->settled = !is_alone(c) || level_allows(c->levels.build, c->state.level, command.type) != E_OK;
    past->told = !past->settled && cluster_queue(c, &command, NULL, NULL) == E_OK;
    return past->told;
}

static void tell_groups(const struct cluster *c)
{
    for (size_t i = 0; i < c->state.group_count; i++)
        if (ks_sids_lost(c->state.groups[i]))
            event(SENDER_IDS_FORGOTTEN, c->state.groups[i]->record.config.name);
}

void cluster_past_applied(struct cluster *c)
{
    struct past *past = &c->past;
    if (!past->told || past->settled)
        return; /* of an earlier life */
    past->settled = true;
    if (past->doubted.went_back) {
        past->went_back = true;
        event(KS_WENT_BACK, (unsigned long long)past->found.index, (unsigned long long)past->found.term,
              (unsigned long long)past->noted.index, (unsigned long long)past->noted.term);
    } else {
        event(PAST_UNKNOWN, past->doubted.unknown_s);
    }
    tell_groups(c);
}

/* Before any answer that follows from the entry. With more voters an entry may count before it is on this disk. */
void cluster_past_note(struct cluster *c, uint64_t index)
{
    if (c->past.mark != NULL && c->past.settled && is_alone(c))
        log_mark_note(c->past.mark, place_at(c, index));
}

bool cluster_past_is_settled(const struct cluster *c)
{
    return c->past.settled || !is_alone(c);
}

void cluster_past_close(struct cluster *c)
{
    log_mark_close(c->past.mark);
    c->past.mark = NULL;
}
