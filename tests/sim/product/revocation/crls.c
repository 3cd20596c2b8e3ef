/* crls.c - what CAs revoke, and the routes by which their CRLs arrive. The newest CRL that has reached any
 * server must be in force, whatever its route and whatever arrives later. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

enum { RELOAD_MS = 3000, DELIVERIES = 3 };

static void publish(struct world *w, int ca, uint64_t bits)
{
    if ((bits & ~w->revoked[ca]) != 0)
        w->outdated[ca] = w->revoked[ca];
    w->revoked[ca] |= bits;
}

/* A key signs no CRL once it is revoked or has a successor in use. */
static void revoke_certificate(struct world *w, const struct credential *c)
{
    if ((w->revoked[c->ca] & c->path) == 0)
        publish(w, c->ca,
                CA_BIT(c->certificate) | ((c->path & CA_BIT(CA_NEW_KEY)) != 0 ? CA_BIT(CA_RENEWED) : 0));
}

/* ---- the API ---- */

bool action_load_crl(struct world *w, struct target t, struct change *change)
{
    if (!party_has_trusted_certificate(t.party))
        return false;
    revoke_certificate(w, &t.party->credential);
    change->must_succeed = true;
    return action_set_anchor(w, change, t.party->credential.ca, true);
}

bool action_load_lost_crl(struct world *w, struct target, struct change *change)
{
    const int ca = !limits_lacks_crl(w, 0);
    change->must_succeed = true;
    return limits_lacks_crl(w, ca) && action_set_anchor(w, change, ca, true);
}

bool action_load_old_crl(struct world *w, struct target t, struct change *change)
{
    if (!party_has_trusted_certificate(t.party) || w->revoked[t.party->credential.ca] == 0)
        return false;
    int ca = t.party->credential.ca;
    change_set(change, ITEM_ANCHOR + ca, 1);
    change_set(change, ITEM_CRL + ca, w->outdated[ca]);
    change_policy(w, change);
    return true;
}

/* ---- the timer ---- */

static struct config_sent file_of(const char *path, const json_t *anchor, const char *key)
{
    return (struct config_sent){path, bytes_of_text(json_string_value(json_object_get(anchor, key)))};
}

/* Only the CRL files change. ksd.conf lists both anchors, also after the API has removed one. */
static void download_and_reload(struct world *w, struct sim_server *s, const uint64_t crls[CAS])
{
    static const char conf[] = "trust_anchors = ("
                               "{ name = \"first-ca\"; file = \"/1.pem\"; crl_file = \"/1.crl\"; },"
                               "{ name = \"second-ca\"; file = \"/2.pem\"; crl_file = \"/2.crl\"; });";
    json_t *first = pki_anchor(0, crls[0]), *second = pki_anchor(1, crls[1]);
    const struct config_sent files[] = {
        file_of("/1.crl", first, "crl"), file_of("/1.pem", first, "certificate"),
        file_of("/2.crl", second, "crl"), file_of("/2.pem", second, "certificate")};
    const struct config_text text = {.name = "ksd.conf",
                                     .text = conf,
                                     .len = strlen(conf),
                                     .sent = files,
                                     .sent_count = ARRAY_LEN(files),
                                     .sign_alg = s->config.sign_alg};
    struct ksd_config *parsed; /* It lasts until the process ends. */
    struct conf_error error = {0};
    err_t err = config_policy_read(&parsed, &text, &error);
    SIM_CHECK(w->sim, "valid CRLs load", err == E_OK, "%s", error.message);
    sim_trace(w->sim, "server %d: reloads the CRLs %llx and %llx", s->index, (unsigned long long)crls[0],
              (unsigned long long)crls[1]);
    s->config.has_anchors = true;
    s->config.anchors = parsed->anchors;
    s->config.anchor_count = parsed->anchor_count;
    core_configure(s->core, &s->config);
    shell_turn_soon(s);
    w->downloaded |= crls[0] | crls[1];
    json_decref(first);
    json_decref(second);
}

void crls_install_files(struct world *w)
{
    for (unsigned i = 0; i < w->sim->server_count && w->pki.in_files; i++)
        download_and_reload(w, &w->sim->servers[i], w->revoked);
}

/* Now and then, the server is cut off when its timer runs. */
static void run_timer(struct world *w, const uint64_t crls[CAS])
{
    struct sim_server *s = &w->sim->servers[draw(w, w->sim->server_count)];
    bool isolated = w->sim->server_count > 1 && draw(w, 4) == 0;
    run_until_ready(w);
    if (isolated) {
        tally("case", "CRL timer ran without a quorum");
        run_isolate(w, s->index);
        run_for(w, MINORITY_MS);
    }
    w->pending++;
    download_and_reload(w, s, crls);
    if (isolated) {
        run_for(w, MINORITY_MS);
        run_end_partition(w);
    }
    run_for(w, RELOAD_MS);
    const struct model before = w->model;
    for (int ca = 0; ca < CAS; ca++)
        if (before.policy.items[ITEM_ANCHOR + ca] != 0)
            w->model.policy.items[ITEM_CRL + ca] |= crls[ca];
    w->model.once_revoked |= w->downloaded;
    w->action = "crl_timer";
    oracle_update(w, &before);
    for (int group = 0; group < GROUPS && w->disturbed; group++) {
        harm_withdrawal(w, group);
        oracle_may_reset(w, group);
    }
    w->pending--;
}

/* The timer may fetch an outdated CRL from a cache, or one of a CA that is no longer trusted. */
bool scenario_crl_timer(struct world *w, struct target t)
{
    if (!w->pki.in_files || t.party == NULL || t.party->credential.secret != 0)
        return false;
    revoke_certificate(w, &t.party->credential);
    run_timer(w, w->revoked);
    if (draw(w, 3) == 0)
        run_timer(w, w->outdated);
    return true;
}

static bool revoke_by_any_route(struct world *w, struct target t)
{
    return (draw(w, 2) == 0 && scenario_crl_timer(w, t)) || ACT(w, load_crl, t);
}

static void interfere(struct world *w, struct target t)
{
    unsigned choice = draw(w, 6);
    if (choice == 0)
        restore_cluster(w, draw(w, 3) == 0);
    else if (choice == 1)
        ACT(w, rollback, t);
    else if (choice == 2)
        ACT(w, load_old_crl, t);
    else if (choice == 3)
        scenario_restart_server(w, t);
}

bool scenario_crl_routes(struct world *w, struct target t)
{
    if (!w->pki.in_files || !ACT(w, backup, t))
        return false;
    for (int i = 1; i <= DELIVERIES && install_certificate(w, run_target(w), 0); i++) {
        t = party_target(w->parties[w->party_count - 1]);
        run_for(w, REGISTER_MS);
        if (i == DELIVERIES)
            return scenario_crl_timer(w, t);
        revoke_by_any_route(w, t);
        interfere(w, t);
    }
    return true;
}

/* ---- intermediate CAs ---- */

/* Returns the target's intermediate CA if it is one of these, or else 0. It may install a router for the next
 * attempt. */
static uint64_t issuer_among(struct world *w, struct target t, uint64_t issuers)
{
    if (party_is_in_service(t.party) && (t.party->credential.path & issuers) != 0)
        return t.party->credential.path & issuers;
    if (w->pki.two_tier && t.party == NULL && install_certificate(w, t, 0))
        run_for(w, REGISTER_MS);
    return 0;
}

bool scenario_revoke_issuer(struct world *w, struct target t)
{
    uint64_t issuer = issuer_among(w, t, CA_BIT(CA_OLD_KEY) | CA_BIT(CA_NAMESAKE));
    if (issuer == 0)
        return false;
    publish(w, t.party->credential.ca, issuer);
    return revoke_by_any_route(w, t);
}

/* The CA's new key revokes a certificate that its old key signed (RFC 5280, section 6.3.3). */
bool scenario_renew_ca_key(struct world *w, struct target t)
{
    if (issuer_among(w, t, CA_BIT(CA_OLD_KEY)) == 0)
        return false;
    publish(w, t.party->credential.ca, CA_BIT(CA_RENEWED));
    return revoke_by_any_route(w, t);
}
