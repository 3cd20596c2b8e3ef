/* clones.c - a copy of a server runs on another machine, on which bind() succeeds for every address. */
#include <string.h>

#include "tests/sim/product/one_cluster/estate.h"

enum { PARTITION_MS = 30000, TOGETHER_MS = 15000 };

/* The copy has the original's ksd.conf, whose name still leads to the original. */
static void make_clone(struct estate *e, int original)
{
    const struct sim_server *from = &e->sim->servers[original];
    struct sim_server *to = &e->sim->servers[UNLISTED];
    sim_copy_tree(from->dir, to->dir);
    sim_copy_tree(from->key, to->key);
    memcpy(to->name, from->name, sizeof(to->name));
    to->advertised = e->named ? from->addr : to->addr;
    /* All simulated machines have one boot ID, so only an earlier monotonic time marks another machine. */
    to->boots = from->boots;
    server_renew(to);
    to->wall_shift = 0;
    e->machines[original].uncertain = true;
    e->machines[UNLISTED] = e->machines[original];
    sim_trace(e->sim, "server %d: is a clone of server %d", UNLISTED, original);
}

/* The original and its clone each get a part of the other servers. */
static unsigned split_around(struct estate *e, int original)
{
    unsigned others = machines_of(e, e->current) & ~(1U << original | 1U << UNLISTED), side = 0;
    while (count_of(side) < count_of(others) / 2)
        side |= 1U << draw_one(e, others);
    side = (draw(e, 4) == 0 ? draw_some(e, others) : side) | 1U << UNLISTED;
    network_heal(e);
    network_split(e, side, 0);
    return side;
}

void play_clone(struct estate *e)
{
    unsigned all = machines_of(e, e->current), voters = 0;
    int original = draw_one(e, all);
    EACH (i, all)
        voters |= e->machines[i].role == JOIN_VOTER ? 1U << i : 0;
    if (count_of(voters) < 3)
        return;
    machines_crash(e, draw(e, 2) == 0 ? all : 1U << original, draw(e, 4) == 0);
    make_clone(e, original);
    if (draw(e, 3) == 0) {
        machines_start(e, all);
        run_during(e, TOGETHER_MS);
        machines_start(e, 1U << UNLISTED);
        run_during(e, draw_delay_ms(e, TOGETHER_MS));
    }
    for (unsigned partitions = 1 + draw(e, 2); partitions > 0; partitions--) {
        unsigned side = split_around(e, original);
        machines_crash(e, draw_some(e, 1U << UNLISTED), false);
        machines_start(e, all | 1U << UNLISTED);
        expect_one_side(e, side, PARTITION_MS);
    }
    network_heal(e);
    run_during(e, TOGETHER_MS);
    /* Without a name, the cluster may have taken the clone for the original at a new address. */
    machines_erase(e, 1U << UNLISTED | (e->named ? 0 : 1U << original));
}
