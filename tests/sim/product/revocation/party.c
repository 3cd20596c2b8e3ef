/* party.c - a router: the real gm-agent core with one credential in one group, and its path to the key servers.
 * A router that loses its authorization keeps running. To save time, it stops once it is rejected and has no keys,
 * and is started again whenever a retry could succeed. The keyring keeps its keys. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/revocation/world.h"

enum { FIRST_PORT = 20000 };

bool party_is_online(const struct party *p)
{
    return p->world->sim->now_ms >= p->offline_until_ms;
}

bool party_is_in_service(const struct party *p)
{
    return p != NULL && p->host.running && p->standing == AUTHORIZED && p->sends != NULL;
}

bool party_has_trusted_certificate(const struct party *p)
{
    return p != NULL && p->credential.secret == 0 &&
           p->world->model.policy.items[ITEM_ANCHOR + p->credential.ca] != 0;
}

bool party_has_group_number(const struct party *p)
{
    struct identity group =
        identity_from_number((uint32_t)p->world->model.policy.items[ITEM_NUMBER + p->group]);
    return identity_equal(&group, &p->host.config.group);
}

struct target party_target(struct party *p)
{
    return (struct target){p->credential.site, p->group, p};
}

void party_go_offline(struct party *p, uint64_t duration_ms)
{
    p->steady = false;
    p->offline_until_ms = p->world->sim->now_ms + duration_ms;
    sim_trace(p->world->sim, "party %d: offline until %llu", p->index,
              (unsigned long long)p->offline_until_ms);
}

static bool reaches(const struct host *host, const struct sim_server *server)
{
    const struct party *p = host->context;
    if (server == p->unreached)
        return false;
    if (host->filter != FILTER_NONE) /* It counts as offline, but rekeys still arrive. */
        return true;
    return party_is_online(p) && (p->isolated ? server->index == p->world->isolated_server
                                              : p->straddles || server->index != p->world->isolated_server);
}

void parties_hear(struct sim_server *s, const struct endpoint *to, struct bytes datagram)
{
    struct world *w = s->sim->revocation;
    if (s->dying)
        return;
    keyring_overhear(&w->keyring, datagram);
    for (int i = 0; i < w->party_count; i++)
        host_offer(&w->parties[i]->host, s, to, datagram);
}

/* This is what the data path is told, so it is what the router sends with and accepts. */
static void install_keys(struct host *host)
{
    struct party *p = host->context;
    struct datapath_state state;
    agent_datapath_state(&p->host.agent, &state);
    protection_observe(p, &state);
    p->sends = NULL;
    for (p->accept_count = 0; p->accept_count < state.in_count; p->accept_count++) {
        const struct tek *tek = state.in[p->accept_count];
        p->accepts[p->accept_count] = keyring_add_tek(&p->world->keyring, tek, p->index);
        p->sends = tek == state.out ? p->accepts[p->accept_count] : p->sends;
    }
    sim_trace(p->world->sim, "party %d: sends with %08x, accepts %zu keys", p->index,
              p->sends != NULL ? p->sends->spi : 0, p->accept_count);
}

static void observe(struct host *host)
{
    struct party *p = host->context;
    const struct rekey_listen *listen = &p->host.agent.keys.listen;
    harm_observe(p);
    if (!listen->active || listen->deleted) {
        p->kek = NULL;
    } else if (p->kek == NULL || p->kek->spi != check_short_spi(listen->member.kek.spi)) {
        p->kek = keyring_add_kek(&p->world->keyring, &listen->member.kek, p->host.config.gikev2, p->index);
        sim_trace(p->world->sim, "party %d: has KEK %08x", p->index, p->kek->spi);
        oracle_saw_kek(p);
    }
    if (p->registrations != p->host.agent.stats.registrations) {
        p->registrations = p->host.agent.stats.registrations;
        sim_trace(p->world->sim, "party %d: registered", p->index);
        p->resets_seen = p->world->groups[p->group].resets;
        p->has_registered = true;
        oracle_registered(p);
        receipts_registered(p);
        credentials_registered(p);
    }
}

static const struct host_ops party_ops = {.reaches = reaches, .observe = observe, .install = install_keys};

void party_event(struct party *p, enum agent_event_kind kind)
{
    if (p->host.running)
        host_step(&p->host, (struct agent_event){.kind = kind});
}

void party_stop(struct party *p)
{
    if (!p->host.running)
        return;
    sim_trace(p->world->sim, "party %d: stops", p->index);
    host_stop(&p->host);
    p->steady = false;
    p->sends = p->kek = NULL;
    p->accept_count = 0;
}

void party_restart(struct party *p)
{
    struct world *w = p->world;
    struct sim *sim = w->sim;
    unsigned first = p->isolated || p->straddles ? (unsigned)w->isolated_server : draw(w, sim->server_count);
    party_stop(p);
    if (w->model.policy.items[ITEM_NUMBER + p->group] == 0)
        return;
    sim_trace(sim, "party %d: starts", p->index);
    p->host.config.group = identity_from_number((uint32_t)w->model.policy.items[ITEM_NUMBER + p->group]);
    p->host.config.server_count = sim->server_count;
    for (unsigned i = 0; i < sim->server_count; i++)
        p->host.config.servers[i] =
            (struct endpoint){sim->servers[(first + i) % sim->server_count].addr, GDOI_PORT};
    p->registrations = 0;
    host_start(&p->host, (struct bytes){0});
}

static void configure(struct party *p)
{
    char name[NAME_TEXT_MAX];
    const struct credential *credential = &p->credential;
    struct gm_config *c = &p->host.config;
    const char *protocol = json_string_value(json_object_get(p->world->group_settings[p->group], "protocol"));
    struct endpoint local = {addr_v4(10, 1, 30, (uint8_t)(1 + p->index)), (uint16_t)(FIRST_PORT + p->index)};
    err_t err = E_OK;
    p->host = (struct host){.sim = p->world->sim, .ops = &party_ops, .context = p};
    probes_attach(&p->host, PROBES_IPV4, (unsigned)p->index, 0);
    host_configure(&p->host, local, group_name(p->group),
                   strcmp(protocol, "both") == 0 ? draw(p->world, 2) == 0 : strcmp(protocol, "gikev2") == 0);
    /* A certificate that has only a name works from any address. */
    if (credential_is_at_site(credential))
        err = addr_parse(&c->local.addr, identity_text(credential->site, name));
    if (err == E_OK && credential->presented >= SITES)
        err = identity_from_text(&c->name, ID_FQDN, identity_text(credential->presented, name));
    if (err != E_OK)
        abort();
    if (credential->secret != 0) {
        secret_copy(&c->psk, &p->world->secrets[credential->secret]);
    } else {
        c->own = pki_member(credential->certificate);
        c->trust = pki_server_trust();
    }
}

static const char *credential_kind(const struct party *p)
{
    const struct credential *c = &p->credential;
    if (c->secret == 0 && c->identities != 1U << c->presented)
        return "certificate with name and address";
    if (c->secret == 0)
        return c->presented < SITES ? "certificate with address" : "certificate with name";
    if (credential_is_for_pool(c))
        return "key for an address pool";
    if (c->key_item == OWN_KEY)
        return p->world->model.enrolled[c->site] ? "enrolled key" : "branch key";
    return c->key_item < ITEM_NARROW_KEY ? "key for an address" : "key for a range";
}

struct party *party_add(struct world *w, const struct credential *credential, int group)
{
    char name[NAME_TEXT_MAX];
    if (w->party_count == PARTY_MAX)
        return NULL;
    struct party *p = sim_alloc(sizeof(*p));
    p->world = w;
    p->index = w->party_count;
    p->group = group;
    p->credential = *credential;
    p->installed_ms = w->sim->now_ms;
    p->history = (w->uncertain_sites >> credential->site & 1) != 0 ? UNKNOWN : INTACT;
    protection_admit(p);
    w->parties[w->party_count++] = p;
    if (credential->identities != 1U << credential->presented)
        w->model.linked |= credential->identities;
    configure(p);
    oracle_admit(p);
    tally("party with", credential_kind(p));
    tally("party with", p->host.config.gikev2 ? "G-IKEv2" : "GDOI");
    sim_trace(w->sim, "party %d: %s in %s, %s %d, %s, standing %d", p->index,
              identity_text(credential->presented, name), group_name(group), credential_kind(p),
              credential->secret != 0 ? (int)credential->secret : credential->certificate,
              p->host.config.gikev2 ? "G-IKEv2" : "GDOI", (int)p->standing);
    party_restart(p);
    parties_reconcile(w);
    return p;
}

/* Two routers with one identity would take the member entry from each other, so only the newest is in service. */
static bool is_superseded(const struct party *p)
{
    for (int i = 0; i < p->world->party_count; i++) {
        const struct party *other = p->world->parties[i];
        if (other != p && other->group == p->group &&
            (other->credential.identities & p->credential.identities) != 0 &&
            (other->standing > p->standing || (other->standing == p->standing && i > p->index)))
            return true;
    }
    return false;
}

void parties_reconcile(struct world *w)
{
    for (int i = 0; i < w->party_count; i++) {
        struct party *p = w->parties[i];
        if (p->standing < UNSPECIFIED) {
            if (p->host.running && p->host.agent.stats.failures > 0 && p->accept_count == 0 &&
                w->pending == 0)
                party_stop(p);
        } else if (p->closed || p->unused || is_superseded(p)) {
            party_stop(p);
        } else if (!p->host.running ||
                   (!party_has_group_number(p) && !w->groups[p->group].keeps_old_number)) {
            p->reachable_ms = w->sim->now_ms;
            party_restart(p);
        }
    }
}

void parties_retry(struct world *w, unsigned per_mille)
{
    for (int i = 0; i < w->party_count; i++) {
        if (w->parties[i]->standing < UNSPECIFIED && !w->parties[i]->orphaned &&
            sim_chance(w->sim, per_mille)) {
            tally("case", "retry without authorization");
            party_restart(w->parties[i]);
        }
    }
}

bool party_accepts(const struct party *p, const struct known_key *key)
{
    for (size_t i = 0; i < p->accept_count; i++)
        if (p->accepts[i] == key)
            return true;
    return false;
}

/* Every router sends to every other, authorized or not. A data path reports packets with an unknown SPI.
 * One that reaches both sides of a partition gets no such help in finding the current keys. */
void parties_exchange_traffic(struct world *w)
{
    for (int i = 0; i < w->party_count; i++) {
        struct party *to = w->parties[i];
        if (to->straddles && !to->isolated)
            continue;
        for (int j = 0; j < w->party_count && to->accept_count > 0 && party_is_online(to); j++) {
            const struct party *from =
                w->parties[((uint64_t)j + w->sim->now_ms / LOOK_MS) % (uint64_t)w->party_count];
            if (from->group == to->group && from->sends != NULL && party_is_online(from) &&
                from->isolated == to->isolated && !party_accepts(to, from->sends)) {
                host_step(&to->host,
                          (struct agent_event){.kind = AGENT_EVENT_UNKNOWN_SPI, .spi = from->sends->spi});
                break;
            }
        }
    }
}
