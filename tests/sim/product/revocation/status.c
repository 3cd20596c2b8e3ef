/* status.c - states the facts for the health oracle, and has the scenarios that only that oracle needs. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

_Static_assert((int)PARTY_MAX <= HEALTH_ROUTERS_MAX && (int)IDENTITIES <= HEALTH_UNINSTALLED_MAX,
               "the health oracle has room for every party and branch");

unsigned status_known_parties(const struct world *w)
{
    unsigned parties = 0;
    for (int i = 0; i < w->party_count; i++)
        parties |= (unsigned)w->parties[i]->known << i;
    return parties;
}

void status_history_lost(struct world *w, unsigned known_parties)
{
    health_begin_again();
    for (int i = 0; i < w->party_count; i++) {
        w->parties[i]->known = (known_parties >> i & 1) != 0;
        w->parties[i]->has_registered &= w->parties[i]->known;
        w->parties[i]->second_since_ms = 0;
    }
}

/* True if another router is in service under the party's identity. */
static bool has_successor(const struct party *p)
{
    for (int i = 0; i < p->world->party_count; i++) {
        const struct party *other = p->world->parties[i];
        if (other != p && other->group == p->group && party_is_in_service(other) &&
            other->credential.presented == p->credential.presented)
            return true;
    }
    return false;
}

/* A branch that is provisioned for a group is expected there, even if its router's credential is not valid. */
static bool is_provisioned(const struct party *p)
{
    for (int i = 0; i < IDENTITIES; i++)
        if ((p->credential.identities >> i & 1) != 0 &&
            (p->world->model.branches[i].groups >> p->group & 1) != 0 &&
            (p->world->model.barred[p->group] & p->credential.identities) == 0)
            return true;
    return false;
}

static enum router_role role_of(const struct party *p)
{
    if (has_successor(p) || (p->standing == WITHDRAWN && !is_provisioned(p)))
        return ROUTER_RETIRED;
    if (p->standing != AUTHORIZED || p->was_withdrawn || !party_has_group_number(p) ||
        (!p->host.running && !p->closed))
        return ROUTER_UNDECIDED;
    if (p->world->gap != EXPECT_NO && p->predates_restore) /* It is barred until it presents its receipt. */
        return ROUTER_UNDECIDED;
    if (p->protection.mode != MODE_ENCRYPT ||
        p->world->model.policy.items[ITEM_MODE + p->group] != MODE_ENCRYPT)
        return ROUTER_UNDECIDED;
    return ROUTER_AUTHORIZED;
}

/* The CRL of a CA with the same name lists its serial number, so a revocation may have had no effect. */
static bool is_listed_by_namesake(const struct party *p)
{
    return p->credential.secret == 0 && p->world->model.policy.items[ITEM_CRL + 1 - p->credential.ca] != 0;
}

static enum expectation expires_soon(const struct party *p)
{
    return p->credential.expires_ms != UINT32_MAX ? EXPECT_YES : EXPECT_NO;
}

/* After a rollback or a restore, the cluster may have newer CRLs than the model, but none newer than the CA. */
static enum expectation lacks_crl(const struct party *p)
{
    const struct world *w = p->world;
    const struct credential *c = &p->credential;
    const uint64_t *items = w->model.policy.items;
    if (!pki_lacks_crl(c, items[ITEM_CRL + c->ca]) || (!w->pki.complete && w->model.once_revoked == 0))
        return EXPECT_NO;
    bool uses_crls = w->pki.complete;
    for (int ca = 0; ca < CAS; ca++)
        uses_crls |= items[ITEM_CRL + ca] != 0 && !w->cas[ca].may_be_removed;
    return uses_crls && pki_lacks_crl(c, w->revoked[c->ca]) ? EXPECT_YES : EXPECT_EITHER;
}

/* Health must report the risk for a certificate that is in service, and may for one that is not withdrawn. */
static enum expectation any_certificate(const struct world *w,
                                        enum expectation (*risk)(const struct party *p))
{
    enum expectation expected = EXPECT_NO;
    for (int i = 0; i < w->party_count; i++) {
        const struct party *p = w->parties[i];
        if (p->credential.secret != 0 || p->standing == WITHDRAWN || risk(p) == EXPECT_NO)
            continue;
        if (risk(p) == EXPECT_YES && party_is_in_service(p) && p->known && party_is_online(p))
            return EXPECT_YES;
        expected = EXPECT_EITHER;
    }
    return expected;
}

static struct router_facts facts_of(struct party *p, unsigned serving)
{
    const struct world *w = p->world;
    struct router_facts facts = {.host = &p->host,
                                 .site = p->credential.site,
                                 .role = role_of(p),
                                 .elsewhere = p->straddles && w->isolated_server >= 0};
    for (int i = 0; i < IDENTITIES; i++)
        if (i != p->credential.presented && (p->credential.identities >> i & 1) != 0 &&
            (w->model.branches[i].groups >> p->group & 1) != 0)
            identity_text(i, facts.other_name);
    for (int i = 0; i < w->party_count; i++)
        facts.peers |= (unsigned)(w->parties[i]->isolated == p->isolated) << i;
    for (unsigned i = 0; i < w->sim->server_count; i++)
        p->known |=
            (serving >> i & 1) != 0 && p->has_registered && health_is_member(&w->sim->servers[i], &p->host);
    p->has_registered &= facts.role == ROUTER_AUTHORIZED;
    p->known &= facts.role == ROUTER_AUTHORIZED;
    facts.known = p->known;
    if (p->known && !party_is_online(p) && !is_provisioned(p)) /* This only identifies a known failure. */
        settings_note("branch", "offline-and-not-provisioned");
    p->was_withdrawn = false;
    return facts;
}

/* No request may be pending, because the model lags behind the cluster until it is answered. */
void status_look(struct world *w)
{
    struct health_facts facts = {.step = w->action, .router_count = w->party_count};
    unsigned installed = 0;
    if (w->pending > 0)
        return;
    for (int i = 0; i < (int)w->sim->server_count; i++) {
        const struct sim_server *s = &w->sim->servers[i];
        facts.serving |= (unsigned)(i != w->isolated_server && s->up && !s->dying && s->ready) << i;
    }
    facts.sound = facts.serving == (1U << w->sim->server_count) - 1 && !w->servers_expired;
    facts.sound &= limits_crl_outdated(w) == EXPECT_NO;
    facts.sound &=
        any_certificate(w, expires_soon) == EXPECT_NO && any_certificate(w, lacks_crl) == EXPECT_NO;
    for (unsigned i = 0; i < w->sim->server_count; i++)
        facts.sound &= w->file_rejected[i] == EXPECT_NO;
    for (int g = 0; g < GROUPS; g++)
        facts.sound &=
            w->groups[g].unconfirmed == EXPECT_NO && (w->model.policy.items[ITEM_MODE + g] == MODE_ENCRYPT ||
                                                      w->model.policy.items[ITEM_NUMBER + g] == 0);
    for (int site = 0; site < SITES; site++) {
        facts.sound &= credentials_second(w, site) == EXPECT_NO;
        installed |= (unsigned)w->model.enrolled[site] << site;
    }
    for (int i = 0; i < w->party_count; i++) {
        facts.routers[i] = facts_of(w->parties[i], facts.serving);
        facts.sound &= !is_listed_by_namesake(w->parties[i]);
        installed |= w->parties[i]->credential.identities;
    }
    for (int i = 0; i < IDENTITIES; i++)
        if (w->model.branches[i].kind != NO_BRANCH && (installed >> i & 1) == 0 &&
            (w->uncertain_sites >> i % SITES & 1) == 0 && w->sim->now_ms >= w->changed_ms + LOOK_MS)
            identity_text(i, facts.uninstalled[facts.uninstalled_count++]);
    health_look(w->sim, &facts);
}

/* ---- causes that concern access ---- */

/* True if the server's health report has a problem with this cause that names the subject. */
static bool reports(struct sim_server *s, const char *cause, const char *subject)
{
    struct rest_call call = {.method = "GET", .path = "/v1/health", .server = s};
    bool found = false;
    rest_start(&call);
    SIM_CHECK(s->sim, "health answers", call.status == 200, "the status is %u", call.status);
    const json_t *problems = json_object_get(call.response, "problems");
    for (size_t i = 0; i < json_array_size(problems); i++) {
        const json_t *problem = json_array_get(problems, i);
        char *text = json_dumps(problem, JSON_COMPACT);
        sim_trace(s->sim, "server %d: health has %s", s->index, text);
        found |= strcmp(json_string_value(json_object_get(problem, "cause")), cause) == 0 &&
                 strstr(text, subject) != NULL;
        free(text);
    }
    found &= strcmp(json_string_value(json_object_get(call.response, "state")), "healthy") != 0;
    rest_close(&call);
    return found;
}

static void check_cause(struct world *w, const char *cause, const char *subject, enum expectation expected)
{
    struct sim *sim = w->sim;
    for (unsigned i = 0; i < sim->server_count && expected != EXPECT_EITHER; i++) {
        bool reported = sim->plant == PLANT_FALSE_CAUSE ||
                        (sim->plant != PLANT_HIDDEN_CAUSE && reports(&sim->servers[i], cause, subject));
        SIM_CHECK(sim, reported ? "no false alarm" : "no missed failure",
                  reported == (expected == EXPECT_YES), "after %s, server %u %s %s %s", w->action, i,
                  reported ? "reports" : "does not report", cause, subject);
        tally(reported ? "health reports" : "health does not report", cause);
    }
}

void status_check_files(struct world *w)
{
    char address[ADDR_TEXT_MAX];
    for (unsigned i = 0; i < w->sim->server_count; i++)
        check_cause(w, "config-rejected", addr_format(&w->sim->servers[i].addr, address),
                    w->file_rejected[i]);
}

void status_check_groups(struct world *w)
{
    for (int g = 0; g < GROUPS; g++) {
        check_cause(w, "restore-unconfirmed", group_name(g), w->groups[g].unconfirmed);
        if (w->model.policy.items[ITEM_NUMBER + g] != 0)
            check_cause(w, "restore-crl-outdated", group_name(g), limits_crl_outdated(w));
        check_cause(w, "encryption-off", group_name(g), w->groups[g].left_encrypt);
    }
}

void status_check_credentials(struct world *w)
{
    char address[NAME_TEXT_MAX];
    for (int site = 0; site < SITES; site++)
        check_cause(w, "second-credential", identity_text(site, address), credentials_second(w, site));
    check_cause(w, "member-certificate-expires", "", any_certificate(w, expires_soon));
    check_cause(w, "revocation-unknown", "", any_certificate(w, lacks_crl));
}

/* ---- scenarios ---- */

static void await_recovery(struct world *w)
{
    run_for(w, CATCH_UP_MS + health_recovery_ms(w->sim));
}

static bool has_company(const struct party *p)
{
    for (int i = 0; i < p->world->party_count; i++) {
        const struct party *other = p->world->parties[i];
        if (other != p && other->group == p->group && party_is_in_service(other))
            return true;
    }
    return false;
}

/* A firewall keeps a router from registering during a reset, while rekeys still reach it. */
bool scenario_blocked_reset(struct world *w, struct target t)
{
    if (!party_is_in_service(t.party) || !party_is_online(t.party) || !has_company(t.party))
        return false;
    party_go_offline(t.party, UINT32_MAX);
    t.party->host.filter = draw(w, 2) == 0 ? FILTER_ALL : FILTER_ALL_BUT_ACKS;
    ACT(w, clear, t);
    run_for(w, DEADLINE_MS + REKEY_GAP_MS);
    t.party->host.filter = FILTER_NONE;
    party_go_offline(t.party, 0);
    await_recovery(w);
    return true;
}

/* A router stays dead or cut off until the cluster drops it from its group. All servers may then be lost and restored. */
bool scenario_dead_router(struct world *w, struct target t)
{
    enum { REKEYS = 4 };
    if (!party_is_in_service(t.party))
        return false;
    ACT(w, rekey, t); /* A member that has never acknowledged a rekey is not dropped. */
    run_for(w, REGISTER_MS);
    t.party->closed = draw(w, 2) == 0;
    if (t.party->closed)
        party_stop(t.party);
    else
        party_go_offline(t.party, UINT32_MAX);
    for (int i = 0; i < REKEYS && ACT(w, rekey, t); i++)
        run_for(w, REKEY_GAP_MS);
    if (draw(w, 2) == 0 && ACT(w, backup, t)) {
        restore_cluster(w, false);
        tally("case", "a restore while a router was dead");
    }
    run_for(w, health_silence_ms(w->sim) + MINORITY_MS);
    t.party->closed = false;
    party_go_offline(t.party, 0);
    await_recovery(w);
    return true;
}

/* A router is removed. It is switched off at once, or after the cluster has rejected it. */
bool scenario_retired_router(struct world *w, struct target t)
{
    bool is_rejected = draw(w, 3) == 0;
    if (!party_is_in_service(t.party) || !(ACT(w, remove_branch, t) || ACT(w, remove_member, t)))
        return false;
    if (!is_rejected)
        party_stop(t.party);
    run_until_settled(w);
    run_for(w, is_rejected ? HEALTH_FORGET_MS : REKEY_GAP_MS);
    return true;
}
