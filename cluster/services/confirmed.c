#include "cluster/services/confirmed.h"

#include "cluster/services/services.h"

enum {
    SETTLE_MS = 2500,    /* Heartbeats that waited during a pause arrive within this time of its end. */
    PAUSE_MIN_MS = 1000, /* Smaller differences between the clocks are drift or slew. */
};

/* Returns when the peer was last known to be a voter in this leader's term, or 0. */
static uint64_t last_in_term_ms(const struct cluster *c, const struct peer *peer)
{
    bool qualifies = raft_node_is_other_voter(c->raft, peer->raft_id) &&
                     peer->confirmation.term == raft_node_term(c->raft);
    return qualifies ? peer->confirmation.sent_ms : 0;
}

/* Returns the latest time at which this leader is known to have had a quorum. */
static uint64_t last_quorum_ms(const struct cluster *c)
{
    unsigned needed = raft_node_voters(c->raft) / 2;              /* besides this server */
    uint64_t latest_ms = c->services->confirmed.last_follower_ms; /* The election came after this. */
    if (!node_is_established_leader(c))
        return 0;
    if (needed == 0)
        return node_mono_ms(c);
    for (size_t i = 0; i < c->peers.count; i++) {
        uint64_t at_ms = last_in_term_ms(c, &c->peers.list[i]);
        unsigned voters_in_term = 0;
        for (size_t j = 0; j < c->peers.count; j++)
            voters_in_term += last_in_term_ms(c, &c->peers.list[j]) >= at_ms;
        if (voters_in_term >= needed && at_ms > latest_ms)
            latest_ms = at_ms;
    }
    return latest_ms;
}

static uint64_t confirmed_as_follower_ms(const struct cluster *c)
{
    const struct peer *leader = peers_leader(c);
    bool qualifies = leader != NULL && leader->leads && !leader->confirmation.lacks_quorum &&
                     c->applied_index >= leader->commit_index;
    return qualifies ? leader->confirmation.sent_ms : 0;
}

static uint64_t latest_confirmation_ms(const struct cluster *c)
{
    uint64_t at_ms = 0;
    if (cluster_ready(c) && !node_is_leader(c))
        at_ms = confirmed_as_follower_ms(c);
    else if (cluster_ready(c) && c->applied_index >= raft_node_commit(c->raft))
        at_ms = last_quorum_ms(c);
    return MAX(at_ms, c->services->confirmed.at_ms);
}

static void settle_clock_reading(struct cluster *c)
{
    struct confirmed *confirmed = &c->services->confirmed;
    bool is_first = confirmed->recent.mono_ms == 0;
    if (confirmed->at_ms == 0 || (!is_first && confirmed->at_ms < confirmed->recent.mono_ms + SETTLE_MS))
        return;
    uint64_t mono_ms = node_mono_ms(c);
    struct clock_reading now = {mono_ms, timekeeper_at(c, mono_ms), clock_wall_ms(c->options.clock)};
    confirmed->settled = is_first ? now : confirmed->recent;
    confirmed->recent = now;
}

void confirmed_update(struct cluster *c)
{
    c->services->confirmed.at_ms = latest_confirmation_ms(c);
    settle_clock_reading(c);
    if (!node_is_leader(c))
        c->services->confirmed.last_follower_ms = node_mono_ms(c);
}

uint64_t cluster_confirmed_ms(const struct cluster *c)
{
    uint64_t at_ms = latest_confirmation_ms(c);
    uint64_t mono_ms = node_mono_ms(c), now_ms = timekeeper_at(c, mono_ms);
    uint64_t committed_ms = c->state.cluster.time_ms;
    /* A command is committed after its timestamp, so the newest applied one is a confirmation too. */
    return at_ms != 0 && mono_ms - at_ms < now_ms - committed_ms ? now_ms - (mono_ms - at_ms) : committed_ms;
}

uint64_t cluster_state_age_ms(const struct cluster *c)
{
    uint64_t confirmed_ms = cluster_confirmed_ms(c), now_ms = cluster_now_ms(c);
    return now_ms > confirmed_ms ? now_ms - confirmed_ms : 0;
}

/* Returns estimate_ms if time_ms is further ahead of it than drift explains, and otherwise time_ms. */
static uint64_t correct_for_pause(uint64_t time_ms, uint64_t estimate_ms)
{
    return estimate_ms + PAUSE_MIN_MS <= time_ms ? estimate_ms : time_ms;
}

void confirmed_date(const struct cluster *c, uint64_t *cluster_ms, uint64_t *wall_ms)
{
    const struct clock_reading *settled = &c->services->confirmed.settled;
    uint64_t now_ms = cluster_now_ms(c), wall_now_ms = clock_wall_ms(c->options.clock);
    uint64_t age_ms = MIN(cluster_state_age_ms(c), MIN(now_ms, wall_now_ms));
    *cluster_ms = now_ms - age_ms;
    *wall_ms = wall_now_ms - age_ms;
    if (settled->mono_ms == 0 || raft_node_voters(c->raft) == 1)
        return; /* A sole voter misses nothing during a pause. */
    /* A pause advances the wall clock at once, and the cluster's clock when a peer is next heard. The
     * dates above are then too late, so each is checked against an estimate from the settled reading. */
    uint64_t estimate_ms = settled->cluster_ms + (latest_confirmation_ms(c) - settled->mono_ms);
    uint64_t dated_ms = correct_for_pause(*cluster_ms, MAX(estimate_ms, c->state.cluster.time_ms));
    *wall_ms -= MIN(*cluster_ms - dated_ms, *wall_ms); /* The wall clock date moves back equally. */
    *wall_ms = correct_for_pause(*wall_ms, settled->wall_ms + (dated_ms - settled->cluster_ms));
    *cluster_ms = dated_ms;
}

static unsigned max_normal_age_ms(const struct cluster *c)
{
    return timing_dead_ms(c) + timing_election_ms(c);
}

bool confirmed_is_current(const struct cluster *c)
{
    return cluster_ready(c) && cluster_state_age_ms(c) < max_normal_age_ms(c);
}

bool confirmed_is_after(const struct cluster *c, uint64_t mono_ms)
{
    if (node_is_leader(c))
        return c->applied_index >= raft_node_commit(c->raft) && last_quorum_ms(c) > mono_ms;
    /* A leader reports the loss of its quorum only after this delay. */
    return confirmed_as_follower_ms(c) > mono_ms + max_normal_age_ms(c);
}

bool confirmed_leader_lacks_quorum(const struct cluster *c)
{
    return node_is_leader(c) && last_quorum_ms(c) + max_normal_age_ms(c) <= node_mono_ms(c);
}
