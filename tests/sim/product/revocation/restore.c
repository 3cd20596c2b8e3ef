/* restore.c - scenarios in which all servers are lost, and a new cluster is built from an older state. */
#include <stdlib.h>
#include <unistd.h>

#include "tests/sim/product/revocation/world.h"

enum { CHANGES_MAX = 4, LATE_MS = 140000 };

/* The first server's directory is kept too. It stands for a server that fails now, and is recovered much later. */
static void apply_backup(struct world *w, const struct change *change)
{
    const struct sim_server *s = &w->sim->servers[0];
    if (w->backup == NULL)
        w->backup = sim_alloc(sizeof(*w->backup));
    struct backup *b = w->backup;
    free(b->file);
    *b = (struct backup){.file = sim_copy((struct bytes){change->call.file, change->call.file_len}),
                         .len = change->call.file_len,
                         .model = w->model,
                         .revision = w->revision,
                         .known = status_known_parties(w),
                         .taken_ms = w->sim->now_ms};
    snprintf(b->dir, sizeof(b->dir), "%.90s/old", w->sim->dir);
    snprintf(b->key, sizeof(b->key), "%.90s/old.key", w->sim->dir);
    sim_remove_tree(b->dir);
    sim_copy_tree(s->dir, b->dir);
    sim_copy_tree(s->key, b->key);
}

bool action_backup(struct world *w, struct target t, struct change *change)
{
    (void)w;
    (void)t;
    change->apply = apply_backup;
    change_request(change, "POST", NULL, "/v1/cluster/backup");
    return true;
}

static void start_first_server(struct world *w, bool recovers)
{
    struct sim_server *s = &w->sim->servers[0];
    if (recovers) {
        sim_copy_tree(w->backup->dir, s->dir);
        sim_copy_tree(w->backup->key, s->key);
    }
    const err_t err =
        recovers ? backup_recover(s) : backup_restore(s, (struct bytes){w->backup->file, w->backup->len});
    SIM_CHECK(w->sim, "restore", err == E_OK && server_boot(s), "%s", err_text(err));
}

/* Some sites return late, and some routers reboot. At times only the withdrawn ones find the new cluster at once. */
static void disturb_routers(struct world *w)
{
    const bool all_are_late = draw(w, 5) == 0;
    uint64_t late_ms[SITES];
    for (int site = 0; site < SITES; site++)
        late_ms[site] = all_are_late || draw(w, 6) == 0 ? 2 * (uint64_t)MINORITY_MS + draw(w, LATE_MS) : 0;
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (w->sim->plant == PLANT_NO_RECEIPT || w->sim->plant == PLANT_NO_TERMS)
            p->host.agent.learned.receipt = p->host.receipt = (struct receipt){};
        if (p->standing != AUTHORIZED || !party_is_online(p))
            continue;
        if (late_ms[p->credential.site] != 0)
            party_go_offline(p, late_ms[p->credential.site]);
        if (party_is_in_service(p) && draw(w, 4) == 0)
            party_restart(p);
    }
}

void restore_cluster(struct world *w, bool recovers)
{
    const struct model before = w->model;
    sim_trace(w->sim, recovers ? "recovering the old directory" : "restoring the backup");
    w->pending++;
    run_lose_servers(w);
    disturb_routers(w);
    status_history_lost(w, w->backup->known);
    w->action = recovers ? "recover" : "restore";
    w->model = w->backup->model;
    w->model.linked = before.linked;
    w->model.once_revoked |= w->downloaded;
    w->revision = w->backup->revision;
    w->first_revision = w->first_revision < w->revision ? w->first_revision : w->revision;
    receipts_restored(w, &before, w->backup->taken_ms);
    oracle_restored(w, &before);
    run_for(w, MINORITY_MS);
    start_first_server(w, recovers);
    w->pending--;
    run_join_servers(w);
    status_check_groups(w);
    parties_reconcile(w);
}

static bool change_after_backup(struct world *w, struct target t)
{
    switch (draw(w, 14)) {
    case 0:
        return scenario_install_certificate(w, t);
    case 1:
        return ACT(w, put_branch_key, t);
    case 2:
        return scenario_replace_key(w, t);
    case 3:
        return ACT(w, rekey, t);
    case 4:
    case 5:
        return ACT(w, set_mode, t);
    case 6:
    case 7:
        return ACT(w, edit_acl, t);
    case 8:
        return ACT(w, remove_branch, t) || ACT(w, remove_member, t);
    case 9:
        return ACT(w, load_crl, t);
    case 10:
        return ACT(w, remove_anchor, t);
    default:
        return ACT(w, withdraw, t);
    }
}

static bool return_to_older_state(struct world *w, struct target t, bool recovers)
{
    if (w->backup == NULL && !ACT(w, backup, t))
        return false;
    for (unsigned left = draw(w, CHANGES_MAX + 1); left > 0; left--, t = run_target(w))
        if (change_after_backup(w, t))
            run_for(w, REGISTER_MS);
    run_for(w, (uint64_t)draw(w, 4) * REKEY_GAP_MS);
    restore_cluster(w, recovers);
    const unsigned next = draw(w, 8);
    run_for(w, (uint64_t)draw(w, 2) * REKEY_GAP_MS);
    if (next == 0)
        restore_cluster(w, draw(w, 2) == 0);
    else if (next == 1)
        ACT(w, rollback, t);
    else if (next == 2)
        ACT(w, accept, t);
    else if (next < 6)
        ACT(w, withdraw, party_target(w->parties[w->party_count - 1]));
    if (draw(w, 2) == 0 && ACT(w, load_lost_crl, t))
        ACT(w, load_lost_crl, t); /* of the other CA */
    return true;
}

bool scenario_restore(struct world *w, struct target t)
{
    return return_to_older_state(w, t, false);
}

bool scenario_recover(struct world *w, struct target t)
{
    return return_to_older_state(w, t, true);
}

bool scenario_restore_after_many(struct world *w, struct target t)
{
    if (w->backup == NULL && ACT(w, backup, t))
        change_after_backup(w, t);
    if (!scenario_retire_many(w, t))
        return false;
    run_for(w, draw(w, 2) * health_recovery_ms(w->sim));
    return_to_older_state(w, t, draw(w, 2) == 0);
    if (draw(w, 2) == 0)
        ACT(w, accept, t);
    return true;
}

/* A certificate loses its trust before any server has seen it, so no receipt can name its router. */
bool scenario_restore_lost_trust(struct world *w, struct target t)
{
    if (!ACT(w, backup, t) || !install_certificate(w, t, 0))
        return false;
    struct party *p = w->parties[w->party_count - 1];
    p->unused = true;
    party_stop(p);
    action_run(w, "lose_trust", draw(w, 3) == 0 ? action_remove_anchor : action_load_crl, party_target(p));
    run_for(w, health_recovery_ms(w->sim));
    p->unused = false;
    return_to_older_state(w, t, draw(w, 2) == 0);
    scenario_silent_member(w, run_target(w));
    run_until_ready(w);
    status_check_groups(w);
    if (draw(w, 2) == 0)
        ACT(w, accept, t);
    return true;
}
