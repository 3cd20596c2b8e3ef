/* succession.c - restores and recoveries whose old servers return, rehearsals, and a member that lies. */
#include <string.h>

#include "cluster/join/fence.h"
#include "cluster/services/removed.h"
#include "tests/sim/product/one_cluster/estate.h"

enum {
    AGE_MS = 40000,
    REPAIR_MS = 60000,
    MOVE_MS = 90000,
    RETURN_MS = 40000,
    REHEARSAL_MS = 150000,
    HANDOVER_MS = 90000,
    LIES = 24
};

/* The backup predates the members, or the latest keys, or nothing. */
static struct backup_copy take_backup(struct estate *e)
{
    unsigned age = draw(e, 4);
    int at = draw_one(e, machines_of(e, e->current));
    struct backup_copy backup =
        age == 0 && e->first_backup.file.len != 0 ? e->first_backup : request_backup(e, e->current);
    if (age == 1 || age == 2) {
        request(e, at, "POST", age == 1 ? "/v1/groups/" SIM_GROUP "/rekey" : "/v1/signing-key/rotate", NULL);
        branches_restart_during(e, draw_some(e, branches_all(e)), AGE_MS);
    }
    return backup;
}

/* The servers lose power, or are cut off with some of the members. */
static void lose(struct estate *e, unsigned machines)
{
    harm_history_lost(e);
    if (draw(e, 3) != 0)
        machines_crash(e, machines, true);
    else
        network_split(e, machines, draw_some(e, draw_some(e, branches_all(e))));
    run_during(e, draw_delay_ms(e, REPAIR_MS));
}

/* The members that are switched off or cut off miss the whole succession. */
static void lose_branches(struct estate *e)
{
    unsigned absent = draw_some(e, draw_some(e, branches_all(e)));
    if (draw(e, 2) == 0)
        branches_stop(e, absent);
    else
        network_split(e, 0, absent);
}

/* Returns an empty machine that most members can reach: a spare one, or one at the address of a lost server. */
static int new_machine(struct estate *e, unsigned lost)
{
    int machine = draw_one(e, machines_empty(e));
    if (machine != NONE && draw(e, 4) != 0)
        return machine;
    int reused = draw_one(e, lost & ~machines_running(e, lost));
    machine = reused != NONE ? reused : machine != NONE ? machine : draw_one(e, lost);
    machines_erase(e, 1U << machine);
    return machine;
}

static int restore(struct estate *e, int machine, struct backup_copy backup)
{
    struct sim_server *s = &e->sim->servers[machine];
    s->rng = rng_seeded_init(&s->seeded, sim_random(e->sim));
    err_t err = backup_restore(s, backup.file);
    EXPECT(e, "restore", err == E_OK, "server %d: %s", machine, err_text(err));
    int cluster = machine_begin_cluster(e, machine, backup.cluster);
    e->clusters[cluster]->members = backup.members;
    return cluster;
}

int succession_recover(struct estate *e, int machine)
{
    machines_crash(e, 1U << machine, false);
    err_t err = backup_recover(&e->sim->servers[machine]);
    EXPECT(e, "recovery", err == E_OK, "server %d: %s", machine, err_text(err));
    return machine_begin_cluster(e, machine, e->machines[machine].cluster);
}

void succession_accept_without_receipts(struct estate *e, int cluster)
{
    EACH (i, branches_all(e))
        if (!e->branches[i].host.config.gikev2)
            return;
    EACH (i, machines_running(e, machines_of(e, cluster)))
        if (succeeded(request(e, (int)i, "POST", "/v1/groups/" SIM_GROUP "/accept", NULL)))
            return;
}

static void let_members_move(struct estate *e, int cluster)
{
    if (draw(e, 3) == 0)
        machines_grow(e, cluster, 2 + (int)draw(e, 2));
    unsigned restarting = draw(e, 2) == 0 ? branches_all(e) : draw_some(e, branches_all(e));
    branches_restart_during(e, restarting, LOOK_MS + draw(e, MOVE_MS));
    e->current = cluster;
    succession_accept_without_receipts(e, cluster);
}

static void replace_by_restore(struct estate *e, struct backup_copy backup)
{
    unsigned old = machines_of(e, e->current);
    lose(e, old);
    let_members_move(e, restore(e, new_machine(e, old), backup));
}

static void replace_by_recovery(struct estate *e)
{
    unsigned old = machines_of(e, e->current);
    int survivor = draw_one(e, old);
    lose(e, old & ~(1U << survivor));
    let_members_move(e, succession_recover(e, survivor));
}

/* A restored cluster that is on standby says so. If members refuse the old cluster, because they had moved to an
 * earlier successor, the manual tells the operator to stop the old servers and to restart the restored one. */
static void resolve_standby(struct estate *e)
{
    unsigned current = machines_of(e, e->current);
    bool on_standby = false, has_left = false;
    EACH (i, machines_running(e, current))
        on_standby |= e->sim->servers[i].core->standby;
    EACH (i, branches_all(e))
        has_left |= (e->branches[i].left & e->clusters[e->current]->predecessors) != 0;
    if (!on_standby || !has_left)
        return;
    tally("case", "the operator ended a standby");
    machines_erase(e, ((1U << SIM_SERVER_MAX) - 1) & ~current);
    machines_crash(e, current, false);
    machines_start(e, current);
}

/* Some or all of the old servers return, and so do all members. */
static void end_disaster(struct estate *e)
{
    unsigned all = (1U << e->listed) - 1;
    network_heal(e);
    machines_start(e, draw(e, 3) != 0 ? all : draw_some(e, all));
    EACH (i, branches_all(e))
        if (!e->branches[i].host.running)
            branches_restart(e, 1U << i);
    branches_restart_during(e, draw_some(e, branches_all(e)), RETURN_MS);
    resolve_standby(e);
    expect_talk(e, "the old servers have returned");
    expect_retired(e);
    branches_restart(e, 1U << draw_one(e, branches_all(e)));
    expect_talk(e, "a member has restarted among old and new servers");
}

void play_restore(struct estate *e)
{
    struct backup_copy backup = take_backup(e);
    lose_branches(e);
    replace_by_restore(e, backup);
    end_disaster(e);
}

void play_recover(struct estate *e)
{
    machines_grow(e, e->current, 3);
    lose_branches(e);
    replace_by_recovery(e);
    end_disaster(e);
}

/* The first restored cluster is lost as well, or another operator restores the backup without knowing of it. */
void play_two_restores(struct estate *e)
{
    struct backup_copy backup = take_backup(e);
    lose_branches(e);
    replace_by_restore(e, backup);
    int first = e->current, spare = draw_one(e, machines_empty(e));
    if (spare != NONE && draw(e, 2) == 0)
        let_members_move(e, restore(e, spare, backup));
    else
        replace_by_restore(e, backup);
    end_disaster(e);
    if (e->branches[0].cluster == first &&
        machines_running(e, machines_of(e, first)) == machines_of(e, first) && machines_of(e, first) != 0)
        e->current = first;
}

void play_chain(struct estate *e)
{
    for (int successors = 0; successors < 2; successors++) {
        struct backup_copy backup = request_backup(e, e->current);
        lose_branches(e);
        if (count_of(machines_of(e, e->current)) > 1 && draw(e, 2) == 0)
            replace_by_recovery(e);
        else
            replace_by_restore(e, backup);
    }
    end_disaster(e);
}

/* The operator abandons the successor, and recovers one of the old servers. */
void play_way_back(struct estate *e)
{
    int first = e->current, spare = draw_one(e, machines_empty(e));
    struct backup_copy backup = take_backup(e);
    if (spare == NONE)
        return;
    lose(e, machines_of(e, first));
    let_members_move(e, restore(e, spare, backup));
    if (draw(e, 2) == 0)
        end_disaster(e);
    machines_erase(e, machines_of(e, e->current));
    machines_crash(e, machines_of(e, first), false);
    network_heal(e);
    let_members_move(e, succession_recover(e, draw_one(e, machines_of(e, first))));
    end_disaster(e);
    EACH (i, branches_all(e))
        EXPECT(e, "way back",
               e->branches[i].sends != NULL && (e->branches[i].sends->clusters >> e->current & 1) != 0,
               "member %u does not use a key of the recovered cluster", i);
}

/* Members move to a restored copy while production is shut down. The copy is then discarded, and they refuse
 * production until the operator recovers it. */
void play_drill(struct estate *e)
{
    int production = e->current, spare = draw_one(e, machines_empty(e));
    unsigned servers = machines_of(e, production);
    struct backup_copy backup = request_backup(e, production);
    if (spare == NONE)
        return;
    harm_history_lost(e);
    machines_crash(e, servers, false);
    let_members_move(e, restore(e, spare, backup));
    expect_talk(e, "the drill has begun");
    machines_erase(e, machines_of(e, e->current));
    e->current = production;
    machines_start(e, servers);
    branches_restart_during(e, draw_some(e, branches_all(e)), RETURN_MS);
    run_during(e, health_silence_ms(e->sim));
    machines_crash(e, servers, false);
    let_members_move(e, succession_recover(e, draw_one(e, servers & machines_voting(e))));
}

static bool primary_leads(const struct estate *e)
{
    EACH (i, machines_running(e, machines_of(e, e->current)))
        if (cluster_is_primary(e->sim->servers[i].cluster) && node_is_leader(e->sim->servers[i].cluster))
            return true;
    return false;
}

/* After an election, leadership returns to the primary, and the old leader is not ready for a moment. */
static void begin_undisturbed(struct estate *e)
{
    for (unsigned ms = 0; ms < HANDOVER_MS && !primary_leads(e); ms += LOOK_MS)
        run_during(e, LOOK_MS);
    expect_talk(e, "the backup was taken");
    expect_healthy(e);
    e->undisturbed = true;
}

static void end_undisturbed(struct estate *e)
{
    request(e, expect_commit(e, "in production"), "POST", "/v1/groups/" SIM_GROUP "/rekey", NULL);
    e->undisturbed = false;
    branches_restart_during(e, draw_some(e, branches_all(e)), RETURN_MS);
    expect_talk(e, "production has rekeyed");
}

void play_rehearsal(struct estate *e)
{
    struct backup_copy backup = take_backup(e);
    bool isolated = draw(e, 2) == 0;
    begin_undisturbed(e);
    if (isolated)
        network_split(e, 1U << UNLISTED, 0);
    struct known_cluster *copy = e->clusters[restore(e, UNLISTED, backup)];
    copy->rehearsal = true;
    copy->was_isolated = isolated;
    run_during(e, isolated ? draw_delay_ms(e, REHEARSAL_MS) : 0);
    network_heal(e);
    run_during(e, REHEARSAL_MS);
    if (draw(e, 2) == 0)
        request(e, UNLISTED, "POST", "/v1/groups/" SIM_GROUP "/rekey", NULL);
    run_during(e, RETURN_MS);
    end_undisturbed(e);
}

static void ignore_answer(void *context, struct bytes answer)
{
    (void)context;
    (void)answer;
}

/* The member knows the cluster's ID and the node IDs, and has a CA of its own. */
static void forge_notice(struct estate *e, const struct sim_server *s, struct fence_record *out)
{
    const struct rng *rng = &e->branches[0].host.rng;
    const uint8_t *old_id = cluster_state(s->cluster)->cluster.cluster_id;
    uint64_t now_s = (sim_epoch_ms + e->sim->now_ms) / 1000;
    uint8_t new_id[CLUSTER_ID_LEN] = {0}; /* as in the permit of a backup */
    uint8_t csr[CERT_DER_MAX];
    size_t len = 0;
    struct cert_name name;
    struct cert_key *key = NULL;
    struct cert *ca = NULL, *cert = NULL;
    memcpy(name.cluster_id, old_id, CLUSTER_ID_LEN);
    memcpy(name.node_id, s->node_id, NODE_ID_LEN);
    bool made = (draw(e, 2) == 0 || rng_fill(rng, new_id, sizeof(new_id)) == E_OK) &&
                cert_key_make(&key) == E_OK && cert_make_ca(key, old_id, rng, now_s, 1, &ca) == E_OK &&
                cert_request_make(key, &name, csr, &len) == E_OK &&
                cert_issue_for(key, ca, (struct bytes){csr, len}, &name, rng, now_s, 3600, &cert) == E_OK &&
                fence_notice_make(out, old_id, new_id, cert, draw(e, 2) == 0 ? key : NULL) == E_OK;
    EXPECT(e, "forgery", made, "cannot make a notice for server %d", s->index);
    cert_free(cert);
    cert_free(ca);
    cert_key_free(key);
}

void play_false_successor(struct estate *e)
{
    struct fence_record record;
    begin_undisturbed(e);
    for (int i = 0; i < LIES; i++) {
        struct sim_server *s = &e->sim->servers[draw_one(e, machines_of(e, e->current))];
        forge_notice(e, s, &record);
        if (draw(e, 4) == 0)
            record.notice[draw(e, record.notice_len)] ^= (uint8_t)(1 + draw(e, UINT8_MAX));
        removed_on_fence_request(s->cluster, (struct bytes){record.notice, record.notice_len}, ignore_answer,
                                 NULL);
        shell_turn_soon(s);
        run_during(e, draw_delay_ms(e, RETURN_MS / 4));
    }
    run_during(e, RETURN_MS);
    end_undisturbed(e);
}
