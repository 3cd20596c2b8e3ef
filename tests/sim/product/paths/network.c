/* network.c - the routers, the WAN between them, and the operator's requests. */
#include "tests/sim/product/paths/network.h"

#include <stdlib.h>
#include <string.h>

#include "gm-agent/member/handover.h"

#define SECRET "the pre-shared key of all simulated branches"

enum { FIRST_ADDRESS = 101 }; /* No router's identity is a prefix of another's. */
enum { SHORT_TEK_S = 3600 };

/* ---- key servers ---- */

static struct sim_server *find_primary(struct network *n)
{
    for (struct sim_server *s = n->sim->servers; s < n->sim->servers + SERVERS; s++)
        if (s->ready && cluster_is_primary(s->cluster))
            return s;
    return NULL;
}

static struct sim_server *await_primary(struct network *n)
{
    SIM_UNTIL(n->sim, find_primary(n) != NULL);
    return find_primary(n);
}

void network_request(struct network *n, const char *method, const char *path, json_t *body)
{
    struct rest_call call = {.method = method, .request = body, .server = await_primary(n)};
    snprintf(call.path, sizeof(call.path), "%s", path);
    rest_start(&call);
    SIM_UNTIL(n->sim, call.done);
    rest_close(&call);
}

void network_set(struct network *n, const char *setting, json_t *value)
{
    n->changed_ms = n->sim->now_ms;
    network_request(n, "PATCH", "/v1/policy",
                    json_pack("{s:{s:{s:o}}}", "groups", SIM_GROUP, setting, value));
}

void network_deploy(struct network *n)
{
    static const char *const all_lans[] = {"192.168.0.0/16", "fd00::/48"};
    json_t *acl = json_array();
    EACH (family, n->families)
        json_array_append_new(acl, json_pack("{s:s, s:s}", "src", all_lans[family], "dst", all_lans[family]));
    servers_deploy(n->sim, SERVERS);
    const struct group_config config = settings_group(SHORT_TEK_S);
    json_t *group = settings_json(&config);
    json_object_update_new(group, json_pack("{s:i, s:s, s:o}", "identity", (int)sim_group_number, "protocol",
                                            n->protocol, "policy", acl));
    network_request(n, "PATCH", "/v1/policy",
                    json_pack("{s:{s:{s:s}}, s:{s:o}}", "psk", "10.1.30.0/24", "secret", SECRET, "groups",
                              SIM_GROUP, group));
    advance(n, 5 * SECOND_MS);
}

void network_fail_over(struct network *n)
{
    server_crash(await_primary(n), false, SECOND_MS + draw(n, 4 * MINUTE_MS));
    n->disturbed_ms = n->sim->now_ms;
}

void network_isolate_primary(struct network *n, uint64_t duration_ms)
{
    const int primary = await_primary(n)->index;
    sim_trace(n->sim, "server %d is isolated for %u ms", primary, (unsigned)duration_ms);
    for (int i = 0; i < SERVERS; i++)
        n->sim->cut[primary][i] = n->sim->cut[i][primary] = i != primary;
    n->disturbed_ms = n->sim->now_ms;
    advance(n, duration_ms);
    memset(n->sim->cut, 0, sizeof(n->sim->cut));
}

void network_send(struct sim_server *server, const struct endpoint *to, struct bytes datagram)
{
    struct network *n = server->sim->paths;
    for (unsigned i = 0; i < n->router_count; i++)
        host_offer(&n->routers[i].host, server, to, datagram);
}

/* ---- the WAN ---- */

unsigned network_limit(const struct network *n, unsigned family, unsigned from, unsigned to)
{
    unsigned limit = has_bit(n->spokes, from) && has_bit(n->spokes, to) ? 0 : PROBES_FULL_LEN;
    for (const struct wan_fault *f = n->faults; f < n->faults + n->fault_count; f++)
        if (f->repaired_ms == 0 && has_bit(f->families, family) && affects(f, from, to))
            limit = MIN(limit, f->limit);
    return limit;
}

static bool reaches(const struct host *host, const struct sim_server *server)
{
    const struct edge_router *router = host->context;
    const struct network *n = router->network;
    (void)server;
    for (const struct wan_fault *f = n->faults; f < n->faults + n->fault_count; f++)
        if (f->repaired_ms == 0 && f->is_dead && f->site == router->site)
            return false;
    return !n->servers_unreachable && !sim_chance(n->sim, n->loss);
}

/* True if the liar pretends to have sent the probe, or not to have received it. */
static bool is_suppressed(struct network *n, const struct probe *probe, enum lie one_way)
{
    return n->lie == one_way || n->lie == LIE_DEAF_MUTE ||
           (n->lie == LIE_SHORT_ONLY && probe->len > PROBES_FULL_LEN / 2);
}

static bool carries(const struct host *sender, const struct host *receiver, const struct probe *probe)
{
    const struct edge_router *from = sender->context, *to = receiver->context;
    struct network *n = from->network;
    if (to->is_standby || (from == n->liar && is_suppressed(n, probe, LIE_MUTE)))
        return false;
    bool arrives =
        probe->len <= network_limit(n, (unsigned)site_family_index(&probe->peer), from->site, to->site) &&
        !sim_chance(n->sim, n->loss);
    paths_oracle_see_probe(n, from->site, to->site, probe, arrives);
    return arrives && !(to == n->liar && is_suppressed(n, probe, LIE_DEAF));
}

/* ---- routers ---- */

static void on_probed(struct host *host, struct probe_round *round)
{
    const struct edge_router *router = host->context;
    struct network *n = router->network;
    for (size_t i = 0; i < round->request_count; i++)
        if (round->results[i] == SENDING_YES)
            paths_oracle_meter(n, router->site, &round->requests[i]);
    if (router != n->liar || n->lie != LIE_RANDOM)
        return;
    for (size_t i = 0; i < round->request_count; i++)
        round->results[i] = draw(n, SENDING_UNABLE + 1);
    round->arrival_count = draw(n, n->site_count);
    for (size_t i = 0; i < round->arrival_count; i++) {
        unsigned family = draw(n, SITE_FAMILIES), site = draw(n, n->site_count), len = draw(n, UINT16_MAX);
        round->arrivals[i] =
            (struct probe){probes_address(family, site, 0).addr, len % 4 == 0, .len = (uint16_t)len};
    }
}

static void ignore(struct host *host)
{
    (void)host;
}

struct edge_router *network_add_router(struct network *n, unsigned site)
{
    static const struct host_ops ops = {reaches, ignore, ignore, carries, on_probed};
    struct addr address = addr_v4(10, 1, 30, (uint8_t)(FIRST_ADDRESS + n->router_count));
    struct edge_router *router = &n->routers[n->router_count++];
    struct gm_config *c = &router->host.config;
    router->network = n;
    router->site = site;
    router->is_standby = site < n->site_count;
    n->site_count += !router->is_standby;
    addr_format(&address, router->identity);
    router->host = (struct host){.sim = n->sim, .ops = &ops, .context = router};
    host_configure(&router->host, (struct endpoint){address, GDOI_PORT}, SIM_GROUP,
                   strcmp(n->protocol, "both") == 0 ? draw(n, 2) == 0 : strcmp(n->protocol, "gikev2") == 0);
    c->group = identity_from_number(sim_group_number);
    c->report_interval_s = settings_agent()->report_interval_s;
    if (secret_set(&c->psk, bytes_of_text(SECRET)) != E_OK)
        abort();
    c->server_count = SERVERS;
    for (size_t i = 0, first = draw(n, SERVERS); i < SERVERS; i++)
        c->servers[i] = (struct endpoint){n->sim->servers[(first + i) % SERVERS].addr, GDOI_PORT};
    probes_attach(&router->host, n->families, site, router->is_standby);
    return router;
}

void network_start_routers(struct network *n)
{
    uint64_t gap_ms = draw(n, 2) == 0 ? SECOND_MS : 30 * SECOND_MS;
    for (struct edge_router *router = n->routers; router < n->routers + n->router_count; router++) {
        if (router->host.running)
            continue;
        sim_trace(n->sim, "router %s of site %u starts", router->identity, router->site);
        n->disturbed_ms = n->sim->now_ms;
        host_start(&router->host, (struct bytes){0});
        advance(n, draw(n, gap_ms));
    }
}

/* The agent is restarted, crashes, or loses its keys in a reboot. */
void network_restart_agent(struct edge_router *router, uint64_t down_ms)
{
    static uint8_t buffer[HANDOVER_LEN_MAX];
    struct network *n = router->network;
    struct host *host = &router->host;
    struct writer w = writer_over(buffer, sizeof(buffer));
    bool orderly = draw(n, 2) == 0, reboots = draw(n, 3) == 0;
    sim_trace(n->sim, "router %s: its agent %s for %u ms%s", router->identity, orderly ? "stops" : "crashes",
              (unsigned)down_ms, reboots ? " and loses its keys" : "");
    if (orderly)
        host_step(host, (struct agent_event){.kind = AGENT_EVENT_STOP});
    if (!reboots)
        handover_encode(&w, &host->agent, host_mono_ms(host));
    EXPECT(n, "handover", writer_end(&w) == E_OK, "%s cannot write it", router->identity);
    host_stop(host);
    n->disturbed_ms = router->started_ms = n->sim->now_ms + down_ms;
    advance(n, down_ms);
    host->handover = writer_bytes(&w);
    host->reboots += reboots;
    host_start(host, (struct bytes){0});
}
