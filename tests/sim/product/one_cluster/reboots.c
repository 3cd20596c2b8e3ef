/* reboots.c - rolling reboots, power cuts, and starts from disk snapshots. */
#include <string.h>

#include "tests/sim/product/one_cluster/estate.h"

enum { DOWN_MS = 30000, REGISTER_MS = 30000, AFTERMATH_MS = 100000 };

static void grow_usually(struct estate *e)
{
    if (draw(e, 4) != 0)
        machines_grow(e, e->current, 3);
}

/* A reset that is only scheduled follows the next KEK renewal, which a new signing key brings forward. */
static void renew_kek(struct estate *e)
{
    request(e, expect_commit(e, "after the reboots"), "POST", "/v1/signing-key/rotate", NULL);
    run_during(e, AFTERMATH_MS);
}

static void reboot(struct estate *e, unsigned set)
{
    machines_crash(e, set, true);
    run_during(e, draw_delay_ms(e, DOWN_MS));
    while (set != 0) {
        unsigned next = 1U << draw_one(e, set);
        set &= ~next;
        machines_start(e, next);
        run_during(e, draw_delay_ms(e, DOWN_MS / 10));
    }
    machines_await_ready(e, e->current);
}

void play_rolling_reboot(struct estate *e)
{
    for (unsigned rest = machines_of(e, e->current); rest != 0;) {
        unsigned next = 1U << draw_one(e, rest);
        rest &= ~next;
        reboot(e, next);
        run_during(e, draw_delay_ms(e, DOWN_MS));
    }
    renew_kek(e);
}

void play_power_cut(struct estate *e)
{
    grow_usually(e);
    for (unsigned cuts = 1 + draw(e, 2); cuts > 0; cuts--) {
        run_during(e, draw_delay_ms(e, AFTERMATH_MS));
        reboot(e, machines_of(e, e->current));
    }
    branches_restart_during(e, 1U << draw_one(e, branches_all(e)), AFTERMATH_MS);
    renew_kek(e);
}

/* After a power cut, the servers are ready before their link to the members. */
void play_late_wan(struct estate *e)
{
    grow_usually(e);
    network_split(e, machines_of(e, e->current), 0);
    reboot(e, machines_of(e, e->current));
    run_during(e, draw(e, AFTERMATH_MS));
    network_heal(e);
    run_during(e, AFTERMATH_MS);
}

static const char *snapshot_path(const struct estate *e, unsigned machine, char out[SIM_PATH_MAX])
{
    snprintf(out, SIM_PATH_MAX, "%.90s/snapshot%u", e->sim->dir, machine);
    return out;
}

static void take_snapshots(struct estate *e, unsigned set)
{
    char path[SIM_PATH_MAX];
    sim_trace(e->sim, "snapshots of the servers %#x", set);
    EACH (i, set) {
        sim_remove_tree(snapshot_path(e, i, path));
        sim_copy_tree(e->sim->servers[i].dir, path);
    }
}

static void revert(struct estate *e, unsigned set)
{
    char path[SIM_PATH_MAX];
    struct known_cluster *cluster = e->clusters[e->current];
    machines_crash(e, set, true);
    harm_history_lost(e);
    health_begin_again();
    memset(cluster->log, 0, sizeof(cluster->log));
    cluster->forked = set != machines_of(e, e->current);
    EACH (i, set)
        server_revert(&e->sim->servers[i], snapshot_path(e, i, path));
    run_during(e, draw_delay_ms(e, DOWN_MS));
    machines_start(e, set);
}

static void use_sender_ids(struct estate *e)
{
    branches_restart_during(e, draw_some(e, branches_all(e)) | 1U << draw_one(e, branches_all(e)), LOOK_MS);
    run_during(e, LOOK_MS + draw(e, REGISTER_MS));
}

/* One server keeps its disk. It is running, cut off or switched off while the others start. In the end, the
 * operator either discards it or recovers the cluster from it. */
static void revert_majority(struct estate *e, int intact)
{
    unsigned others = machines_of(e, e->current) & ~(1U << intact), absence = draw(e, 3);
    if (absence == 1)
        network_split(e, 1U << intact, draw_some(e, draw_some(e, branches_all(e))));
    else if (absence == 2)
        machines_crash(e, 1U << intact, true);
    revert(e, others);
    use_sender_ids(e);
    if (absence != 0 && draw(e, 2) == 0) {
        machines_erase(e, 1U << intact);
        e->clusters[e->current]->forked = false;
        return;
    }
    network_heal(e);
    machines_start(e, 1U << intact);
    use_sender_ids(e);
    machines_erase(e, others);
    e->current = succession_recover(e, intact);
    use_sender_ids(e);
    succession_accept_without_receipts(e, e->current);
}

/* The lost period includes elections, whose terms the reverted majority must not reuse. */
void play_lost_terms(struct estate *e)
{
    run_during(e, LOOK_MS + draw_delay_ms(e, DOWN_MS));
    unsigned all = machines_of(e, e->current);
    take_snapshots(e, all);
    for (unsigned restarts = 1 + draw(e, 3); restarts > 0; restarts--) {
        machines_crash(e, all, draw(e, 4) == 0);
        machines_start(e, all);
        machines_await_ready(e, e->current);
    }
    use_sender_ids(e);
    if (count_of(machines_voting(e)) >= 3)
        revert_majority(e, draw_one(e, all));
}

void play_snapshots(struct estate *e)
{
    grow_usually(e);
    run_during(e, LOOK_MS + draw_delay_ms(e, DOWN_MS));
    unsigned all = machines_of(e, e->current);
    take_snapshots(e, all);
    if (draw(e, 4) == 0)
        request(e, draw_one(e, all), "POST", "/v1/groups/" SIM_GROUP "/rekey", NULL);
    use_sender_ids(e);
    if (count_of(machines_voting(e)) >= 3 && draw(e, 2) == 0) {
        tally("snapshots of", "a majority");
        revert_majority(e, draw_one(e, all));
        return;
    }
    tally("snapshots of", count_of(all) > 1 ? "all servers" : "a single server");
    for (unsigned starts = 1 + draw(e, 2); starts > 0; starts--) {
        revert(e, all);
        use_sender_ids(e);
    }
}
