/* credentials.c - a router keeps every credential that it ever had, and tries each of them again. Every
 * credential is a party. If the router moves to a certificate, health must name its key until that is retired. */
#include "tests/sim/product/revocation/world.h"

/* ---- second credentials, in all runs ---- */

void credentials_registered(const struct party *p)
{
    const struct world *w = p->world;
    if (p->credential.secret != 0 || w->pending > 0 || w->outage)
        return;
    for (int i = 0; i < w->party_count; i++) {
        struct party *key = w->parties[i];
        if (credential_is_single_address_key(&key->credential) && key->standing == AUTHORIZED &&
            key->registrations > 0 && key->group == p->group &&
            addr_equal(&key->host.config.local.addr, &p->host.config.local.addr) && key->second_since_ms == 0)
            key->second_since_ms = w->sim->now_ms;
    }
}

enum expectation credentials_second(const struct world *w, int site)
{
    bool has_key = w->model.own_keys[site] != 0 || w->model.policy.items[ITEM_HOST_KEY + site] != 0;
    bool has_certificate = false;
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        if (p->credential.site != site)
            continue;
        if (p->second_since_ms != 0 && w->sim->now_ms >= p->second_since_ms + HEALTH_NOTICE_MS)
            return EXPECT_YES;
        has_certificate |= p->credential.secret == 0 && credential_is_at_site(&p->credential);
    }
    return has_key && has_certificate ? EXPECT_EITHER : EXPECT_NO;
}

/* ---- the scenario ---- */

enum key_kind { ENROLLED, ENROLLED_BRANCH, BRANCH_KEY, POLICY_KEY, KEY_KINDS };

static struct party *newest(const struct world *w)
{
    return w->parties[w->party_count - 1];
}

static void provision(struct world *w, struct target t, enum branch_kind kind)
{
    struct change change = {.action = "put_branch",
                            .must_succeed = true,
                            .rows = {{t.site, {kind, 1U << t.group}, 0}},
                            .row_count = 1};
    change_branches(w, &change, false);
    change_submit(w, &change, 1);
}

static void install_key(struct world *w, struct target t, enum key_kind kind)
{
    bool done = kind == POLICY_KEY   ? ACT(w, set_host_key, t)
                : kind == BRANCH_KEY ? ACT(w, put_branch_key, t)
                                     : scenario_enrol(w, t);
    SIM_CHECK(w->sim, "formation", done, "site %d gets no key", t.site);
    run_for(w, REGISTER_MS);
}

static void retire_key(struct world *w, struct party *key, enum key_kind kind)
{
    const struct target t = party_target(key);
    struct change change = {.action = "enrol_revoke"};
    if (kind == POLICY_KEY) {
        ACT(w, delete_key, t);
    } else if (kind != ENROLLED) {
        provision(w, t, BY_CERTIFICATE);
    } else if (action_enrol_revoke(w, t, &change)) {
        if (w->sim->plant == PLANT_KEPT_KEY) /* The group is reset, but the key stays valid. */
            change_request(&change, "POST", NULL, "/v1/groups/%s/clear", group_name(t.group));
        change_submit(w, &change, 1);
    }
}

static void switch_to_certificate(struct world *w, struct target t, unsigned number)
{
    struct credential credential = pki_credential(t.site, number);
    credential.keeps_address = true;
    newest(w)->unused = true;
    party_stop(newest(w));
    party_add(w, &credential, t.group);
    run_for(w, REGISTER_MS);
}

static void revoke_certificate(struct world *w, struct party *certificate, const struct party *key)
{
    char address[NAME_TEXT_MAX];
    const struct target t = party_target(certificate);
    struct change change = {.action = "load_crl"};
    if (key->standing == AUTHORIZED && party_is_in_service(certificate))
        change.must_warn_of = identity_text(t.site, address);
    if ((draw(w, 2) != 0 || !scenario_crl_timer(w, t)) && action_load_crl(w, t, &change))
        change_submit(w, &change, 1);
}

static void retry_and_check(struct world *w)
{
    run_for(w, HEALTH_NOTICE_MS);
    parties_retry(w, 1000);
    run_for(w, REGISTER_MS);
    status_check_credentials(w);
}

/* A router has one or two keys in turn, and then one or two certificates, which are revoked. Its last key is
 * retired during the move, or only after the router has returned with it. This needs a cluster without routers. */
bool scenario_move_to_certificate(struct world *w, struct target t)
{
    const enum key_kind kind = draw(w, 3) == 0 ? ENROLLED : (enum key_kind)draw(w, KEY_KINDS);
    const bool is_branch = kind == ENROLLED_BRANCH || kind == BRANCH_KEY; /* It has one type of credential. */
    const bool retires = is_branch || draw(w, 3) == 0;
    const unsigned number = is_branch ? 1 + draw(w, SHAPES - 1) : draw(w, SHAPES);
    install_key(w, (struct target){(t.site + 1) % SITES, t.group, NULL}, BRANCH_KEY);
    if (kind == ENROLLED_BRANCH)
        provision(w, t, BY_ENROLMENT);
    for (unsigned left = 1 + draw(w, 2); left > 0; left--)
        install_key(w, t, kind);
    struct party *key = newest(w);

    if (is_branch)
        retire_key(w, key, kind);
    switch_to_certificate(w, t, number);
    if (retires && !is_branch)
        retire_key(w, key, kind);
    tally("move to a certificate", retires ? "retired the key" : "left the key");
    retry_and_check(w);
    if (draw(w, 2) == 0)
        switch_to_certificate(w, t, FIRST_REISSUED + number);

    for (int i = key->index + 1; i < w->party_count; i++)
        revoke_certificate(w, w->parties[i], key);
    if (draw(w, 3) == 0)
        crash_server(w, &w->sim->servers[draw(w, w->sim->server_count)]);
    run_until_settled(w);
    retry_and_check(w);
    if (!retires) {
        key->unused = false;
        retry_and_check(w);
        retire_key(w, key, kind);
        retry_and_check(w);
    }
    return true;
}
