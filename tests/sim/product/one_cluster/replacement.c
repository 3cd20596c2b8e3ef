/* replacement.c - all servers move to addresses that no member has in its configuration, as fast as the
 * cluster accepts the commands. */
#include "api/view/view.h"
#include "tests/sim/product/one_cluster/estate.h"

enum {
    REPORTS_SETTLE_MS = 60000, /* A member that has registered reports at its normal interval by then. */
    REMOVE_WITHIN_MS = 120000,
    LEARN_WITHIN_MS = 60000,
    RETRY_MS = 5000,
    JOIN_TRIES = 10,
};

static void join(struct estate *e, int machine)
{
    for (int tries = 1; !machine_join(e, machine, expect_commit(e, "before a join"), JOIN_VOTER); tries++)
        EXPECT(e, "formation", tries < JOIN_TRIES, "server %d cannot join", machine);
    machines_await_ready(e, e->current);
}

/* Returns true if the response warns of members that know no remaining server. */
static bool retire(struct estate *e, int machine, int successor)
{
    char path[PATH_TEXT_MAX];
    const struct sim_server *old = &e->sim->servers[machine], *next = &e->sim->servers[successor];
    e->machines[machine].uncertain = true;
    node_path(old->node_id, "remove", path);
    for (uint64_t end_ms = e->sim->now_ms + REMOVE_WITHIN_MS;; run_during(e, RETRY_MS)) {
        const struct rest_call *call = request(e, successor, "POST", path, NULL);
        if (succeeded(call) || call->status == 404) {
            machines_erase(e, 1U << machine);
            return json_object_get(call->response, "stranded") != NULL;
        }
        EXPECT(e, "removal", e->sim->now_ms < end_ms, "server %d cannot be removed: %s", machine,
               json_dumps(call->response, 0));
        if (cluster_is_primary(old->cluster))
            request(e, machine, "POST", "/v1/cluster/step-down", NULL);
        else if (node_is_leader(old->cluster))
            request(e, machine, "POST", "/v1/cluster/transfer",
                    json_pack("{s:o}", "node", view_hex(next->node_id, NODE_ID_LEN, "")));
    }
}

void play_replace_servers(struct estate *e)
{
    unsigned old = machines_of(e, e->current), spare = ((1U << UNLISTED) - 1) & ~old;
    if (count_of(spare) < count_of(old))
        return;
    machines_erase(e, spare);
    branches_list_servers(e, old);
    expect_talk(e, "the members list only the current servers");
    run_during(e, REPORTS_SETTLE_MS);
    e->steady = branches_all(e);
    uint64_t start_ms = e->sim->now_ms;
    EACH (i, old) {
        int successor = draw_one(e, spare);
        spare &= ~(1U << successor);
        join(e, successor);
        if (!retire(e, (int)i, successor))
            continue;
        EXPECT(e, "server list", e->sim->now_ms < start_ms + LEARN_WITHIN_MS,
               "members know no new server %d s after the first has joined", LEARN_WITHIN_MS / 1000);
        tally("case", "a removal warned of stranded members");
        branches_list_servers(e, machines_of(e, e->current));
    }
    request(e, expect_commit(e, "on the new servers"), "POST", "/v1/groups/" SIM_GROUP "/rekey", NULL);
    run_during(e, draw_delay_ms(e, REPORTS_SETTLE_MS));
    branches_restart(e, branches_all(e));
    expect_talk(e, "all servers were replaced");
    e->listed = UNLISTED;
    branches_list_servers(e, (1U << e->listed) - 1);
}
