/* oracle_log.c - no two servers of a cluster commit different logs, and the cluster commits when it must. */
#include "tests/sim/product/one_cluster/estate.h"

static struct machine *machine_of(const struct sim_server *s)
{
    struct machine *m = &s->sim->one_cluster->machines[s->index];
    if (m->lifetime != s->lifetime)
        m->applied_index = m->configuration = 0;
    m->lifetime = s->lifetime;
    return m;
}

void log_applied(struct sim_server *s, const struct command *command, const struct apply_result *result)
{
    struct estate *e = s->sim->one_cluster;
    struct machine *m = machine_of(s);
    uint64_t index = s->cluster->applied_index + 1;
    uint64_t hash = sim_hash(&command->time_ms, sizeof(command->time_ms), command->type);
    keys_note_state(e, s);
    /* Followers and servers that replay their logs apply the same reset again. */
    if (command->type == CMD_KEYS_MADE && command->u.keys_made.is_reset && result->err == E_OK && s->ready &&
        node_is_leader(s->cluster))
        harm_reset_committed(e, m->cluster);
    if (m->applied_index == index)
        return;
    m->applied_index = index;
    EXPECT(e, "bounded log", index < INDEX_MAX, "server %d applies entry %llu", s->index,
           (unsigned long long)index);
    uint64_t *seen = &e->clusters[m->cluster]->log[index];
    EXPECT(e, "one log", *seen == 0 || *seen == hash || e->clusters[m->cluster]->forked,
           "server %d commits %s at index %llu, where another server has committed something else", s->index,
           command_name(command->type), (unsigned long long)index);
    if (*seen == 0 && m->cluster == e->current)
        health_applied(s, command, result);
    *seen = hash;
}

/* A leader that changes the voters before it has committed in its own term can overwrite a committed entry. That
 * takes several precisely timed partitions, so the oracle rejects the first step. A sole voter has no rival. */
void log_stepped(struct sim_server *s)
{
    uint64_t ids[RAFT_MEMBER_MAX], configuration = 1;
    enum raft_member roles[RAFT_MEMBER_MAX];
    struct estate *e = s->sim->one_cluster;
    struct machine *m = machine_of(s);
    if (!s->up)
        return;
    harm_server_stepped(e, (unsigned)s->index);
    const struct raft_node *node = s->cluster->raft;
    for (size_t i = raft_node_members(node, ids, roles); i-- > 0;)
        configuration += roles[i] == MEMBER_VOTER ? ids[i] : 0;
    bool changed = m->configuration != 0 && m->configuration != configuration;
    m->configuration = configuration;
    if (!changed || !node_is_leader(s->cluster))
        return;
    const struct raft_node_entry *committed = raft_node_entry(node, raft_node_commit(node));
    EXPECT(e, "commit before change", committed == NULL || committed->term == raft_node_term(node),
           "server %d changes the voters in term %llu, but its last commit is of term %llu", s->index,
           (unsigned long long)raft_node_term(node), (unsigned long long)committed->term);
    tally("case", "a leader changed the voters");
    if (e->on_reconfigured != NULL)
        e->on_reconfigured(e, s->index);
}

int expect_commit(struct estate *e, const char *when)
{
    for (uint64_t end_ms = e->sim->now_ms + COMMIT_WITHIN_MS;; run_during(e, LOOK_MS)) {
        unsigned running = machines_running(e, machines_of(e, e->current));
        EACH (i, running)
            if (succeeded(request(e, (int)i, "POST", "/v1/cluster/hash", NULL)))
                return (int)i;
        EXPECT(e, "quorum", e->sim->now_ms < end_ms, "none of the servers %#x commits within %d s %s",
               running, COMMIT_WITHIN_MS / 1000, when);
    }
}

void expect_one_side(struct estate *e, unsigned side, uint64_t duration_ms)
{
    const struct rest_call *calls[SIM_SERVER_MAX] = {0};
    unsigned committed = 0;
    for (uint64_t end_ms = e->sim->now_ms + duration_ms; e->sim->now_ms < end_ms;) {
        EACH (i, machines_of(e, e->current)) {
            committed |= calls[i] != NULL && succeeded(calls[i]) ? 1U << i : 0;
            if (calls[i] == NULL || calls[i]->done)
                calls[i] = request_start(e, (int)i, "POST", "/v1/cluster/hash", NULL);
        }
        EXPECT(e, "one side", (committed & side) == 0 || (committed & ~side) == 0,
               "the servers %#x and %#x commit on different sides of a partition", committed & side,
               committed & ~side);
        run_during(e, 3 * (uint64_t)LOOK_MS);
    }
}
