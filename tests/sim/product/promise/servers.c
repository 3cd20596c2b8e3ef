/* servers.c - forms a cluster whose clocks are correct. */
#include "cluster/cluster_admin.h"
#include "tests/sim/product/promise/promise.h"

void servers_deploy(struct sim *sim, unsigned count)
{
    struct sim_server *first = &sim->servers[0];
    struct cluster_status status;
    sim->server_count = count;
    for (unsigned i = 0; i < count; i++) {
        server_init(sim, (int)i);
        sim->servers[i].wall_shift = 0;
    }
    link_init(sim);
    SIM_CHECK(sim, "formation", server_boot(first), "the first server does not start");
    SIM_UNTIL(sim, first->ready && cluster_state(first->cluster)->node_count == 1);
    for (unsigned i = 1; i < count; i++)
        sim_join(sim, &sim->servers[i], first);
    SIM_UNTIL(sim, (cluster_status(first->cluster, &status), status.voters == count));
    SIM_UNTIL(sim, cluster_state(first->cluster)->level == CLUSTER_LEVEL);
    sim_run(sim, sim->now_ms + 1000);
}
