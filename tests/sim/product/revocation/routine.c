/* routine.c - scenarios of routine work: renewals, expiry, address leases and retired groups. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

enum { LAST_VALID_MS = 10000, EXPIRED_MS = 150000 };

/* The old certificate stays valid, and its holder follows a KEK renewal before the CA revokes it. */
bool scenario_renew_certificate(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party) || t.party->credential.secret != 0 ||
        !install_certificate(w, t, t.party->credential.identities))
        return false;
    run_for(w, REKEY_GAP_MS);
    ACT(w, rotate_signing_key, t);
    run_for(w, REKEY_GAP_MS + draw(w, DEADLINE_MS));
    return ACT(w, load_crl, t);
}

/* A router gets a new key of the kind that it has. At times it gets another one just after the reset. */
bool scenario_replace_key(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party) || t.party->credential.secret == 0)
        return false;
    t.party = NULL; /* The new key is always installed. */
    for (unsigned left = 1 + (draw(w, 3) == 0); left > 0; left--) {
        const bool is_supplied = !w->model.enrolled[t.site] && draw(w, 3) != 0;
        if (is_supplied ? !ACT(w, set_host_key, t) && !ACT(w, put_branch_key, t) : !scenario_enrol(w, t))
            return false;
        run_for(w, REKEY_GAP_MS);
    }
    return true;
}

/* One or two certificates expire, with or without a successor. The run must have only just begun. */
bool scenario_expiry(struct world *w, struct target t)
{
    for (unsigned left = 1 + draw(w, 2); left > 0; left--, t.site = (t.site + 1) % SITES) {
        struct credential credential = pki_credential(t.site, pki_short_lived(t.site));
        if (w->sim->plant == PLANT_UNNOTICED_EXPIRY) /* The servers see a certificate that stays valid. */
            credential.certificate -= SHAPES;
        if ((w->issued[t.site] >> pki_short_lived(t.site) & 1) != 0)
            continue;
        w->issued[t.site] |= 1U << pki_short_lived(t.site);
        t.party = party_add(w, &credential, t.group);
        run_for(w, REGISTER_MS);
        if (draw(w, 2) == 0)
            install_certificate(w, t, credential.identities);
    }
    run_for(w, EXPIRED_MS);
    return true;
}

/* expires_ms is TIME_NEVER for the usual certificates. */
static void reload_server_certificates(struct world *w, uint64_t expires_ms)
{
    run_until_ready(w);
    for (int i = 0; i < (int)w->sim->server_count; i++) {
        struct sim_server *s = &w->sim->servers[i];
        sim_trace(w->sim, "server %d: its certificate expires at %lld", i, (long long)expires_ms);
        s->config.own = expires_ms != TIME_NEVER ? pki_issue_server(i, expires_ms) : pki_server(i);
        core_configure(s->core, &s->config);
        shell_turn_soon(s);
    }
}

/* If a replaced credential has survived a KEK renewal, health must say why. */
static void check_postponement_reported(struct world *w, const struct party *member)
{
    bool is_postponed = false;
    for (int i = 0; i < w->party_count && member->steady && member->kek != NULL; i++)
        is_postponed |= w->parties[i]->deadline_ms <= w->sim->now_ms + 2 * (uint64_t)DEADLINE_MS &&
                        (member->kek->holders >> i & 1) != 0;
    if (!is_postponed)
        return;
    struct rest_call call = {
        .method = "GET", .path = "/v1/health", .server = &w->sim->servers[draw(w, w->sim->server_count)]};
    rest_start(&call);
    char *text = json_dumps(call.response, JSON_COMPACT);
    SIM_CHECK(w->sim, "postponed resets are reported", strstr(text, "postponed") != NULL, "health is %s",
              text);
    tally("case", "reset postponed");
    free(text);
    rest_close(&call);
}

/* The servers' certificates expire, and a key is then replaced. */
bool scenario_expired_servers(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party) || t.party->credential.secret != 0)
        return false;
    const struct target other = {(t.site + 1) % SITES, t.group, NULL};
    ACT(w, put_branch_key, other);
    struct party *replaced = w->parties[w->party_count - 1];
    run_for(w, REGISTER_MS);
    run_until_settled(w);
    reload_server_certificates(w, w->sim->now_ms + LAST_VALID_MS);
    w->servers_expired = true;
    run_for(w, 2 * (uint64_t)LAST_VALID_MS);
    if (ACT(w, put_branch_key, other) && replaced->standing == REPLACED)
        party_stop(replaced); /* The same router now has the new key. */
    run_for(w, REGISTER_MS);
    ACT(w, rotate_signing_key, t);
    run_for(w, EXPIRED_MS);
    check_postponement_reported(w, t.party);
    reload_server_certificates(w, TIME_NEVER);
    w->servers_expired = false;
    return true;
}

static struct party *install_in_pool(struct world *w, int site, int group)
{
    const struct credential credential = {.site = site,
                                          .identities = 1U << (SITES + site),
                                          .presented = SITES + site,
                                          .secret = model_secret(&w->model, ITEM_WIDE_KEY, site),
                                          .key_item = ITEM_WIDE_KEY};
    return party_add(w, &credential, group);
}

/* A branch closes, another one leases its address, and then the first is removed. */
bool scenario_lease_passes(struct world *w, struct target t)
{
    if (w->party_count + 3 > PARTY_MAX ||
        (w->model.policy.items[ITEM_WIDE_KEY] == 0 &&
         !ACT(w, set_range_key, ((struct target){NARROW_SITES, t.group, NULL}))))
        return false;
    struct party *first = install_in_pool(w, t.site, t.group);
    ACT(w, put_branch, party_target(first));
    run_for(w, REGISTER_MS);
    first->closed = true;
    party_stop(first);

    struct party *next = install_in_pool(w, (t.site + 1) % SITES, draw(w, 4) == 0 ? 1 - t.group : t.group);
    struct addr unused = next->host.config.local.addr;
    party_stop(next);
    next->previous_lessee = first;
    next->host.config.local.addr = first->host.config.local.addr;
    first->host.config.local.addr = unused;
    party_restart(next);
    ACT(w, put_branch, party_target(next));
    run_for(w, REGISTER_MS + draw(w, REKEY_GAP_MS));
    return (draw(w, 3) != 0 && ACT(w, remove_branch, party_target(first))) ||
           ACT(w, remove_member, party_target(first));
}

/* A group that has branches can be neither deleted nor renumbered. */
static void remove_branches(struct world *w, int group)
{
    for (int identity = 0; identity < IDENTITIES; identity++) {
        struct change change = {.action = "remove_branch"};
        if ((w->model.branches[identity].groups >> group & 1) != 0 &&
            action_remove_identity(w, identity, &change))
            change_submit(w, &change, 1);
    }
}

/* A router loses access just before or after its group is deleted or renumbered. The other members keep their
 * configuration until the deadline has passed. */
bool scenario_retire_group(struct world *w, struct target t)
{
    bool withdraws_first = draw(w, 2) == 0;
    if (!party_is_in_service(t.party))
        return false;
    remove_branches(w, t.group);
    run_for(w, (uint64_t)draw(w, 2) * DEADLINE_MS);
    if (withdraws_first && ACT(w, withdraw, t))
        run_for(w, (uint64_t)draw(w, 2) * draw(w, REGISTER_MS));
    w->groups[t.group].keeps_old_number = true;
    bool retired = (draw(w, 2) == 0 && ACT(w, delete_group, t)) || ACT(w, renumber_group, t);
    if (!withdraws_first) {
        run_for(w, (uint64_t)draw(w, 2) * draw(w, DEADLINE_MS));
        ACT(w, withdraw, t);
    }
    run_until_settled(w);
    w->groups[t.group].keeps_old_number = false;
    parties_reconcile(w);
    return retired;
}
