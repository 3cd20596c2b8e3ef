/* oracle_harm.c - no traffic is lost and the group is not reset without a cause. No member loses its
 * authorization in these runs, so the only cause is that the cluster cannot know what it has handed out. */
#include "tests/sim/product/one_cluster/estate.h"

void harm_history_lost(struct estate *e)
{
    e->doubt = "the servers returned to an earlier state";
    e->steady = 0;
}

/* A server cannot tell a reboot from a start from a snapshot. Only a running server can vouch for it. */
void harm_servers_stop(struct estate *e, unsigned set, bool power)
{
    unsigned voters = machines_voting(e);
    if (power && 2 * count_of(machines_running(e, voters & ~set)) <= count_of(voters))
        e->doubt = "no majority kept running";
    EACH (i, machines_running(e, set & machines_of(e, e->current)))
        if (!e->sim->servers[i].ready)
            e->doubt = "a server stopped without a quorum";
}

void harm_server_removed(struct estate *e)
{
    e->doubt = "an unreachable server was removed";
}

void harm_check_reset(const struct branch *b)
{
    struct estate *e = b->estate;
    if (!resets_notice(&b->host))
        return;
    EXPECT(e, "no needless reset", e->doubt != NULL, "member %d is told to delete its KEK", b->index);
    tally("reset because", e->doubt);
    resets_expect_logged(&b->host);
}

void harm_check_traffic(struct estate *e)
{
    char why[WHY_MAX];
    EXPECT(e, "no lost traffic", keys_all_talk(e, e->steady, why), "%s", why);
}
