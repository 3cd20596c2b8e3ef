/* scenarios.c - faults, and procedures that take several requests. */
#include <stdlib.h>
#include <string.h>

#include "cluster/services/enrol_server.h"
#include "tests/sim/product/revocation/world.h"

enum {
    MANY_BRANCHES = 600, /* In two groups, they need more than 1,024 bars. */
};

/* ---- installing routers ---- */

static void on_enrol_answer(void *context, struct bytes answer)
{
    struct rest_call *call = context;
    call->done = true;
    call->file = sim_copy(answer);
    call->file_len = answer.len;
}

/* Does what "gm-agent enrol" does. Returns the number of the new secret, or 0. */
static unsigned use_token(struct world *w, int site)
{
    struct sim_server *s = &w->sim->servers[w->isolated_server == 0];
    struct enrol_token token = {0};
    struct enrol_grant grant = {0};
    struct rest_call call = {0};
    struct dh_key *dh = NULL;
    uint8_t request[ENROL_REQUEST_MAX];
    size_t len = 0;
    unsigned secret = 0;
    err_t reason = E_OK;
    if (enrol_token_parse(&token, bytes_of_text(w->tokens[site])) != E_OK ||
        enrol_request_make(&token, &s->rng, &dh, request, &len) != E_OK)
        abort();
    enrol_server_on_request(s->cluster, (struct bytes){request, len}, "10.1.20.1", on_enrol_answer, &call);
    shell_turn_soon(s);
    SIM_UNTIL(w->sim, call.done);
    if (enrol_answer_open(&grant, &token, dh, (struct bytes){request, len},
                          (struct bytes){call.file, call.file_len}, &reason) == E_OK) {
        secret = action_new_secret(w);
        secret_copy(&w->secrets[secret], &grant.psk);
    }
    sim_trace(w->sim, "site %d enrols: %s", site, err_text(reason));
    w->tokens[site][0] = '\0';
    enrol_grant_close(&grant);
    enrol_token_close(&token);
    dh_key_free(dh);
    rest_close(&call);
    return secret;
}

/* The token may be an old one, from before the site was removed. */
bool scenario_enrol(struct world *w, struct target t)
{
    if (w->tokens[t.site][0] == '\0' && !ACT(w, enrol_token, t))
        return false;
    const struct model before = w->model;
    run_until_ready(w);
    unsigned secret = use_token(w, t.site);
    if (secret == 0)
        return false;
    w->action = "enrol";
    w->model.own_keys[t.site] = secret;
    w->model.enrolled[t.site] = true;
    w->model.enrolled_for[t.site] = w->token_groups[t.site];
    oracle_update(w, &before);
    run_for(w, LOOK_MS);
    struct credential credential = action_key_credential(t.site, OWN_KEY, secret);
    if (draw(w, 4) == 0) /* The router also tries the other group. */
        party_add(w, &credential, 1 - t.group);
    party_add(w, &credential, t.group);
    return true;
}

bool scenario_install_shared_key(struct world *w, struct target t)
{
    int item = model_key_item(&w->model, t.site);
    struct credential credential = action_key_credential(t.site, item, model_secret(&w->model, item, t.site));
    return item >= 0 && party_add(w, &credential, t.group) != NULL;
}

bool install_certificate(struct world *w, struct target t, unsigned identities)
{
    unsigned first = draw(w, CERTIFICATES_PER_SITE);
    if (identities != 0 && draw(w, 4) != 0) /* The closest match is the hardest to tell from the old one. */
        first = t.party->credential.certificate % CERTIFICATES_PER_SITE < FIRST_REISSUED ? FIRST_REISSUED : 0;
    for (unsigned i = 0; i < CERTIFICATES_PER_SITE; i++) {
        unsigned number = (first + i) % CERTIFICATES_PER_SITE;
        struct credential credential = pki_credential(t.site, number);
        if ((w->issued[t.site] >> number & 1) == 0 &&
            (identities == 0 || credential.identities == identities)) {
            w->issued[t.site] |= 1U << number;
            return party_add(w, &credential, t.group) != NULL;
        }
    }
    return false;
}

bool scenario_install_certificate(struct world *w, struct target t)
{
    if (!install_certificate(w, t, 0))
        return false;
    if (draw(w, 3) == 0) /* The router also tries the other group. */
        party_add(w, &w->parties[w->party_count - 1]->credential, 1 - t.group);
    return true;
}

/* A stolen router is replaced under the same name, and its certificate is revoked afterwards. */
bool scenario_replace_certificate(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party) || t.party->credential.secret != 0 ||
        !install_certificate(w, t, t.party->credential.identities))
        return false;
    run_for(w, REGISTER_MS + draw(w, REKEY_GAP_MS));
    return ACT(w, load_crl, t);
}

/* Sites get their own keys, which not all of them install, and the shared key is deleted afterwards. */
bool scenario_retire_shared_key(struct world *w, struct target t)
{
    int item = party_is_in_service(t.party) && t.party->credential.secret != 0 ? t.party->credential.key_item
                                                                               : OWN_KEY;
    if (item != ITEM_NARROW_KEY && item != ITEM_WIDE_KEY)
        return false;
    for (int i = w->party_count; i-- > 0;) {
        struct party *p = w->parties[i];
        if (p->standing == AUTHORIZED && p->credential.secret == t.party->credential.secret &&
            draw(w, 2) == 0)
            ACT(w, put_branch_key, party_target(p));
        else if (p->standing == AUTHORIZED && p->credential.secret == t.party->credential.secret)
            ACT(w, set_host_key, party_target(p));
    }
    run_for(w, REGISTER_MS);
    return ACT(w, delete_key, t);
}

/* A site's key in the policy is deleted, the site becomes a branch with its own key, and a rollback follows. */
bool scenario_retire_host_key(struct world *w, struct target t)
{
    if (w->party_count == PARTY_MAX || !ACT(w, set_host_key, t))
        return false;
    run_for(w, REGISTER_MS);
    struct party *p = w->parties[w->party_count - 1];
    if (p->credential.key_item != ITEM_HOST_KEY + t.site || !ACT(w, delete_key, party_target(p)) ||
        !ACT(w, put_branch_key, t))
        return false;
    run_for(w, 2 * (uint64_t)REGISTER_MS);
    bool done = ACT(w, rollback, t);
    party_restart(p);
    return done;
}

/* A router is removed, and a command follows that could readmit it as a side effect. */
bool scenario_bring_back(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party))
        return false;
    if (draw(w, 3) == 0 ? !ACT(w, remove_member, t)
                        : !ACT(w, remove_branch, t) && !(ACT(w, put_branch, t) && ACT(w, remove_branch, t)))
        return false;
    run_for(w, 2 * (uint64_t)REGISTER_MS);
    unsigned choice = draw(w, 6);
    bool done = choice == 0   ? ACT(w, rollback, t)
                : choice == 1 ? ACT(w, import_branches, t)
                : choice == 2 ? ACT(w, renumber_group, t)
                : choice == 3 ? ACT(w, delete_group, t) && ACT(w, create_group, t)
                : choice == 4 ? ACT(w, put_branch, t)
                              : ACT(w, toggle_branches_only, t) && ACT(w, undo, t);
    party_restart(t.party);
    return done;
}

/* A script reverses a withdrawal, or a step of the rollout. */
bool scenario_reverse_withdrawal(struct world *w, struct target t)
{
    const unsigned choice = draw(w, 4);
    if (!party_is_in_service(t.party) || !(choice == 0   ? ACT(w, edit_acl, t)
                                           : choice == 1 ? ACT(w, set_mode, t)
                                                         : ACT(w, withdraw, t)))
        return false;
    run_for(w, REGISTER_MS + (uint64_t)draw(w, 2) * DEADLINE_MS);
    for (unsigned left = 1 + draw(w, 2); left > 0; left--)
        if (draw(w, 2) == 0 ? ACT(w, rollback, t) : ACT(w, undo, t))
            parties_retry(w, 1000);
    return true;
}

/* A token for a removed address readmits the router that enrols with it, and not the removed one. */
bool scenario_token_after_removal(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party) || t.party->credential.identities != 1U << t.site ||
        t.party->credential.key_item == OWN_KEY || !ACT(w, put_branch, t) || !ACT(w, remove_branch, t))
        return false;
    run_for(w, 2 * (uint64_t)REGISTER_MS);
    ACT(w, enrol_token, t);
    party_restart(t.party);
    run_for(w, REGISTER_MS);
    if (draw(w, 2) == 0 && scenario_enrol(w, t))
        party_restart(t.party);
    return true;
}

/* ---- faults ---- */

/* A member misses part of the reset that removes another. */
bool scenario_offline_member(struct world *w, struct target t)
{
    struct target other = run_target(w);
    if (!party_is_in_service(t.party) || !party_is_in_service(other.party) || other.party == t.party ||
        other.group != t.group || !ACT(w, withdraw, other))
        return false;
    run_for(w, draw(w, 2) == 0 ? 0 : draw(w, 90000));
    party_go_offline(t.party, 20000 + draw(w, 100000));
    return true;
}

/* A member misses enough rekeys to be dropped from the member list, and then loses its access. */
bool scenario_silent_member(struct world *w, struct target t)
{
    enum { REKEYS = 3 };
    const char *ack =
        json_string_value(json_object_get(json_object_get(w->group_settings[t.group], "kek"), "ack"));
    if (!party_is_in_service(t.party) || strcmp(ack, "none") == 0 ||
        (t.party->host.config.gikev2 && draw(w, 4) != 0))
        return false;
    ACT(w, rekey, t); /* A member that has never acknowledged a rekey is not dropped. */
    run_for(w, REGISTER_MS);
    party_go_offline(t.party, UINT32_MAX);
    for (int i = 0; i < REKEYS && ACT(w, rekey, t); i++)
        run_for(w, REKEY_GAP_MS);
    struct identity identity = gm_config_identity(&t.party->host.config);
    const struct ks_group *group =
        ks_state_group_by_name(cluster_state(w->sim->servers[0].cluster), group_name(t.group));
    if (group != NULL && ks_group_member(group, &identity) == NULL)
        tally("case", "silent member dropped");
    bool withdrawn = ACT(w, delete_key, t) || ACT(w, load_crl, t) || ACT(w, withdraw, t);
    party_go_offline(t.party, draw(w, REKEY_GAP_MS));
    return withdrawn;
}

bool scenario_restart_member(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party))
        return false;
    t.party->reachable_ms = w->sim->now_ms;
    party_restart(t.party);
    return true;
}

static void note_joint_reboot(struct world *w)
{
    w->disturbed = true;
    for (int group = 0; group < GROUPS; group++)
        w->groups[group].rebooted_ms = w->sim->now_ms;
}

void crash_server(struct world *w, struct sim_server *s)
{
    enum { ACKNOWLEDGED_MS = 300, ABSENT_MS = 2800 }; /* two heartbeats; 3 s less the time to reconnect */
    unsigned down_ms = 500 + draw(w, 3000);
    bool power = draw(w, 2) == 0;
    w->disturbed = true;
    if (power && w->sim->server_count == 1)
        note_joint_reboot(w);
    /* The others cannot tell this from a server that missed the change and is serving keys on its own. */
    if (w->sim->server_count > 1 && w->sim->now_ms < w->changed_ms + ACKNOWLEDGED_MS && down_ms >= ABSENT_MS)
        harm_holders_unknown(w);
    server_crash(s, power, down_ms);
    run_prepare_server(s);
}

bool scenario_restart_server(struct world *w, struct target t)
{
    if (draw(w, 2) == 0 && ACT(w, withdraw, t))
        run_for(w, draw(w, 2) == 0 ? 0 : draw(w, 90000));
    crash_server(w, &w->sim->servers[draw(w, w->sim->server_count)]);
    run_for(w, MINORITY_MS);
    return true;
}

/* A server is cut off with some routers. One of them loses its access, and registers with that server. */
bool scenario_partition(struct world *w, struct target t)
{
    struct sim *sim = w->sim;
    if (sim->server_count == 1 || !party_is_in_service(t.party))
        return false;
    run_until_ready(w);
    run_isolate(w, (int)draw(w, sim->server_count));
    for (int i = 0; i < w->party_count; i++) {
        w->parties[i]->isolated = w->parties[i] == t.party || draw(w, 6) == 0;
        w->parties[i]->straddles = draw(w, 2) == 0;
    }
    sim_trace(sim, "server %d is isolated with party %d", w->isolated_server, t.party->index);
    run_for(w, MINORITY_MS);
    /* The majority has never heard of a router that is installed now. */
    bool is_unknown = draw(w, 2) == 0 && t.party->credential.secret == 0 && install_certificate(w, t, 0);
    if (is_unknown) {
        t.party = w->parties[w->party_count - 1];
        t.party->isolated = true;
        party_stop(t.party);
    }
    t.party->isolated = true;
    party_restart(t.party);
    if (!is_unknown || !ACT(w, load_crl, t)) /* A CRL spares the other router of the site. */
        ACT(w, withdraw, t);
    run_for(w, REGISTER_MS + (uint64_t)draw(w, 2) * draw(w, 75000));
    struct party *other = w->parties[draw(w, (unsigned)w->party_count)];
    if (other->straddles && party_is_in_service(other)) {
        tally("case", "member restarted with the isolated server as its first");
        other->reachable_ms = sim->now_ms;
        party_restart(other);
    }
    run_for(w, draw(w, 2) * UINT64_C(150000));
    party_restart(t.party);
    run_for(w, REGISTER_MS);
    if (draw(w, 3) != 0) {
        tally("case", "isolated server restarted");
        crash_server(w, &sim->servers[w->isolated_server]);
        run_for(w, MINORITY_MS);
    }
    run_end_partition(w);
    return true;
}

/* ---- needless resets and refusals ---- */

static bool is_quiet(const struct world *w, int group)
{
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        if (p->group == group && p->standing != AUTHORIZED && p->deadline_ms > w->sim->now_ms)
            return false;
        if (p->group == group && p->credential.secret == 0 && p->credential.expires_ms != UINT32_MAX)
            return false;
    }
    return !w->disturbed && w->model.policy.items[ITEM_NUMBER + group] != 0 &&
           w->sim->now_ms > w->groups[group].busy_until_ms;
}

static bool remove_stranger(struct world *w, int group, const char *identity, bool must_succeed)
{
    struct change change = {.action = "remove_stranger", .must_succeed = must_succeed};
    change_request(&change, "POST", NULL, "/v1/groups/%s/members/%s/remove", group_name(group), identity);
    return change_submit(w, &change, 1) == 1;
}

bool scenario_bar_stranger(struct world *w, struct target t)
{
    unsigned resets = w->groups[t.group].resets;
    if (!is_quiet(w, t.group))
        return false;
    if (draw(w, 2) == 0)
        SIM_CHECK(w->sim, "invalid identities are rejected",
                  !remove_stranger(w, t.group, "10.1.15.256", false), "10.1.15.256 was barred");
    remove_stranger(w, t.group, draw(w, 2) == 0 ? "10.1.15.2" : "stranger.example.net", true);
    run_for(w, RESET_BEGINS_MS);
    SIM_CHECK(w->sim, "no needless reset", w->groups[t.group].resets == resets,
              "barring an identity that never held keys reset %s", group_name(t.group));
    return true;
}

/* A KEK renewal after a joint reboot resets no group. The next withdrawal does, even that of a stranger. */
bool scenario_joint_reboot(struct world *w, struct target t)
{
    const bool was_quiet = is_quiet(w, t.group) && party_is_in_service(t.party);
    const unsigned resets = w->groups[t.group].resets;
    note_joint_reboot(w);
    for (unsigned i = 0; i < w->sim->server_count; i++) {
        server_crash(&w->sim->servers[i], true, 500 + draw(w, 3000));
        run_prepare_server(&w->sim->servers[i]);
    }
    run_for(w, MINORITY_MS);
    run_until_ready(w);
    ACT(w, rotate_signing_key, t);
    run_for(w, 2 * (uint64_t)RESET_BEGINS_MS);
    if (!was_quiet || draw(w, 2) == 0)
        return true;
    harm_withdrawal(w, t.group);
    oracle_may_reset(w, t.group);
    remove_stranger(w, t.group, "forgotten.example.net", true);
    run_for(w, RESET_BEGINS_MS);
    SIM_CHECK(w->sim, "unknown holders are excluded", w->groups[t.group].resets > resets,
              "a removal after a joint reboot does not reset %s", group_name(t.group));
    tally("case", "a removal after a joint reboot reset the group");
    return true;
}

/* Routers get new keys of their own, one after another. Only the first one and a KEK renewal may reset the group
 * meanwhile, and a renewal is due after each half of the lifetime. */
bool scenario_renew_keys(struct world *w, struct target t)
{
    unsigned resets = w->groups[t.group].resets, renewed = 0;
    const uint64_t start_ms = w->sim->now_ms;
    if (!is_quiet(w, t.group))
        return false;
    for (int i = w->party_count; i-- > 0 && renewed < 3;) {
        const struct party *p = w->parties[i];
        struct target site = {p->credential.site, t.group, NULL};
        if (!party_is_in_service(p) || p->group != t.group || p->credential.secret == 0)
            continue;
        bool enrolled = w->model.enrolled[site.site], own = w->model.own_keys[site.site] != 0;
        if (enrolled ? scenario_enrol(w, site)
            : own    ? ACT(w, put_branch_key, site)
                     : ACT(w, set_host_key, site)) {
            renewed++;
            run_for(w, 2 * (uint64_t)RESET_BEGINS_MS);
        }
    }
    const json_t *kek = json_object_get(w->group_settings[t.group], "kek");
    const uint64_t period_ms = 500 * (uint64_t)json_integer_value(json_object_get(kek, "lifetime_s"));
    const uint64_t renewals =
        period_ms != 0 && period_ms < w->sim->now_ms ? 1 + (w->sim->now_ms - start_ms) / period_ms : 0;
    SIM_CHECK(w->sim, "no needless reset", w->groups[t.group].resets <= resets + 1 + renewals,
              "renewing %u keys reset %s %u times", renewed, group_name(t.group),
              w->groups[t.group].resets - resets);
    return renewed > 1;
}

bool scenario_retire_many(struct world *w, struct target t)
{
    char name[NAME_TEXT_MAX];
    struct change import = {.action = "import_many"};
    if (w->sim->server_count > 1 || draw(w, 4) != 0)
        return false;
    json_t *list = json_array();
    for (int i = 0; i < MANY_BRANCHES; i++) {
        snprintf(name, sizeof(name), "shop%d.example.net", i);
        json_array_append_new(list, json_pack("{s:s, s:s, s:[s, s]}", "identity", name, "credential",
                                              "certificate", "groups", group_name(0), group_name(1)));
    }
    change_request(&import, "POST", json_pack("{s:o}", "branches", list), "/v1/branches");
    bool is_valid = !w->imported_many && w->model.policy.items[ITEM_NUMBER] != 0 &&
                    w->model.policy.items[ITEM_NUMBER + 1] != 0;
    if (change_submit(w, &import, 1) == 0) {
        SIM_CHECK(w->sim, "room for removals", !is_valid, "importing %d branches failed with status %u",
                  MANY_BRANCHES, import.call.status);
        return false;
    }
    w->imported_many = true;
    for (int i = 0; i < MANY_BRANCHES; i++) {
        struct change change = {
            .action = "remove_one_of_many", .must_succeed = true, .resets = {w->disturbed, w->disturbed}};
        change_request(&change, "DELETE", NULL, "/v1/branches/shop%d.example.net", i);
        change_submit(w, &change, 1);
    }
    w->many_removed_ms = w->sim->now_ms;
    return ACT(w, remove_member, t);
}
