/* oracle_harm.c - no traffic is lost and the group is not reset without a cause. No member loses its
 * authorization in these runs, so the only cause is that the cluster cannot know what it has handed out.
 * A reset removes that doubt, and the next reset needs a new cause. */
#include "tests/sim/product/one_cluster/estate.h"

enum { REPORT_MS = 2000 }; /* A server that is ready again has reported its lost registrations. */

static void note_doubt(struct estate *e, const char *cause)
{
    e->clusters[e->current]->doubt = cause;
}

/* A power cut is no cause, unless the sender IDs are too few to skip those that may have been assigned. */
static void note_power_cut(struct estate *e)
{
    if (e->sid_bits == 8)
        note_doubt(e, "a power cut used up the 8-bit sender IDs");
    e->had_power_cut = true;
}

static bool is_cbc_key_installed(const struct estate *e)
{
    EACH (i, branches_all(e))
        for (size_t k = 0; k < e->branches[i].accept_count; k++)
            if (e->branches[i].accepts[k]->is_cbc)
                return true;
    return false;
}

static bool is_replacing_short_sids(const struct estate *e)
{
    return e->sid_bits == 8 && e->had_power_cut && is_cbc_key_installed(e);
}

void harm_history_lost(struct estate *e)
{
    note_doubt(e, "the servers returned to an earlier state");
    e->steady = 0;
}

/* With 8-bit sender IDs, even a short power cut takes the group through a temporary AES-CBC key. Members may lose
 * traffic if servers fail again while that key is installed. */
void harm_servers_fail(struct estate *e)
{
    if (is_replacing_short_sids(e))
        e->loss_allowed_ms = SHORT_SID_LOSS_MS;
}

/* A pause is such a failure too, and a member that has missed the change cannot catch up before it ends. */
void harm_servers_pause(struct estate *e, uint64_t duration_ms)
{
    if (is_replacing_short_sids(e))
        e->loss_allowed_ms = duration_ms + SHORT_SID_LOSS_MS;
}

/* A server cannot tell a reboot from a start from a snapshot. Only a running server can vouch for it. */
void harm_servers_stop(struct estate *e, unsigned set, bool power)
{
    unsigned voters = machines_voting(e);
    bool is_joint = power && 2 * count_of(machines_running(e, voters & ~set)) <= count_of(voters);
    if (is_joint)
        note_power_cut(e);
    EACH (i, machines_running(e, set & machines_of(e, e->current))) {
        harm_servers_fail(e);
        e->machines[i].rebooted |= power;
        if (!is_joint && !e->sim->servers[i].ready) {
            note_doubt(e, "a server stopped without a quorum");
            e->machines[i].report_due_ms = UINT64_MAX;
        }
    }
}

void harm_server_removed(struct estate *e)
{
    note_doubt(e, "an unreachable server was removed");
    harm_servers_fail(e);
}

/* True if the leader reaches half of the voters only by counting those that have just rebooted. */
static bool relies_on_rebooted(const struct estate *e, unsigned leader)
{
    int voters = count_of(machines_voting(e)), reached = 0, rebooted = 0;
    EACH (i, machines_voting(e)) {
        reached += machines_connected(e, leader, i);
        rebooted += machines_connected(e, leader, i) && e->machines[i].rebooted;
    }
    return 2 * reached >= voters && 2 * (reached - rebooted) < voters;
}

void harm_server_stepped(struct estate *e, unsigned machine)
{
    const struct sim_server *s = &e->sim->servers[machine];
    struct machine *m = &e->machines[machine];
    if (s->ready) {
        m->rebooted = false;
        m->report_due_ms = MIN(m->report_due_ms, e->sim->now_ms + REPORT_MS);
    } else if (m->cluster == e->current && node_is_leader(s->cluster) && relies_on_rebooted(e, machine)) {
        note_power_cut(e);
    }
}

/* True if the cluster may have yet to learn of a cause: a server's lost registrations, or its removal. */
static bool is_cause_pending(const struct estate *e, int cluster)
{
    EACH (i, machines_of(e, cluster))
        if (e->machines[i].uncertain || e->sim->now_ms < e->machines[i].report_due_ms)
            return true;
    return false;
}

/* Faults are tracked only for the current cluster, so only its resets are judged. */
void harm_reset_committed(struct estate *e, int cluster)
{
    struct known_cluster *known = e->clusters[cluster];
    if (cluster == e->current) {
        EXPECT(e, "no needless reset", known->doubt != NULL, "cluster %d resets the group", cluster);
        tally("reset because", known->doubt);
    }
    e->unseen_resets += !known->rehearsal;
    if (!is_cause_pending(e, cluster))
        known->doubt = NULL;
}

void harm_check_reset(const struct branch *b)
{
    struct estate *e = b->estate;
    if (!resets_notice(&b->host))
        return;
    EXPECT(e, "no needless reset", e->unseen_resets > 0 || e->clusters[e->current]->doubt != NULL,
           "member %d is told to delete its KEK", b->index);
    e->unseen_resets -= e->unseen_resets > 0;
    resets_expect_logged(&b->host);
}

void harm_check_traffic(struct estate *e)
{
    char why[WHY_MAX];
    if (keys_all_talk(e, e->steady, why)) {
        if (!is_cbc_key_installed(e))
            e->loss_allowed_ms = 0;
        return;
    }
    EXPECT(e, "no lost traffic", e->loss_allowed_ms >= LOOK_MS, "%s", why);
    e->loss_allowed_ms -= LOOK_MS;
    sim_trace(e->sim, "allowed loss: %s", why);
    tally("case", "a second of traffic was lost with 8-bit sender IDs");
}
