/* branches.c - the members: gm-agents that keep their state file over a restart. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/one_cluster/estate.h"

enum { BRANCHES_MIN = 3, VISITOR_HOST = 99, VISIT_MS = 4000 };

const char branch_secret[] = "the pre-shared key of all simulated branches";

/* A witness does not listen for members. */
static bool listens(const struct estate *e, const struct sim_server *s)
{
    return e->machines[s->index].role != JOIN_WITNESS;
}

static bool reaches(const struct host *host, const struct sim_server *s)
{
    const struct branch *b = host->context;
    return listens(b->estate, s) && !net_is_cut(host->sim, sim_member_end(b->index), s->index);
}

static void observe(struct host *host)
{
    struct branch *b = host->context;
    harm_check_reset(b);
    if (b->registrations == host->agent.stats.registrations)
        return;
    b->registrations = host->agent.stats.registrations;
    int machine = net_end_of(host->sim, &host->agent.keys.registered_with.addr);
    sim_trace(host->sim, "member %d: registered with server %d", b->index, machine);
    if (b->estate->machines[machine].cluster != NONE)
        keys_registered(b, b->estate->machines[machine].cluster);
}

static void install(struct host *host)
{
    struct datapath_state state;
    agent_datapath_state(&host->agent, &state);
    keys_installed(host->context, &state);
}

static void configure(struct host *host, uint8_t number, bool gikev2)
{
    struct gm_config *c = &host->config;
    host_configure(host, (struct endpoint){addr_v4(10, 1, 30, number), GDOI_PORT}, SIM_GROUP, gikev2);
    c->group = identity_from_number(sim_group_number);
    if (secret_set(&c->psk, bytes_of_text(branch_secret)) != E_OK)
        abort();
}

void branches_open(struct estate *e, const char *protocol)
{
    static const struct host_ops ops = {.reaches = reaches, .observe = observe, .install = install};
    e->branch_count = BRANCHES_MIN + (int)draw(e, SIM_MEMBER_MAX - BRANCHES_MIN + 1);
    EACH (i, branches_all(e)) {
        struct branch *b = &e->branches[i];
        b->estate = e;
        b->index = (int)i;
        b->cluster = NONE;
        b->host = (struct host){.sim = e->sim, .ops = &ops, .context = b};
        probes_attach(&b->host, PROBES_IPV4, i, 0);
        b->host.config.gikev2 = strcmp(protocol, "both") == 0 ? draw(e, 2) == 0 : !e->gdoi_only;
    }
    branches_list_servers(e, (1U << e->listed) - 1);
}

void branches_list_servers(struct estate *e, unsigned machines)
{
    EACH (i, branches_all(e)) {
        struct branch *b = &e->branches[i];
        unsigned before = 0;
        for (size_t k = 0; k < b->server_count; k++)
            before |= 1U << net_end_of(e->sim, &b->servers[k].addr);
        b->host.servers_replaced |= before != 0 && (before & machines) == 0;
        b->server_count = 0;
        for (unsigned rest = machines; rest != 0;) {
            int machine = draw_one(e, rest);
            rest &= ~(1U << machine);
            b->servers[b->server_count++] = (struct endpoint){e->sim->servers[machine].addr, GDOI_PORT};
        }
    }
    branches_restart(e, branches_all(e));
}

unsigned branches_all(const struct estate *e)
{
    return (1U << e->branch_count) - 1;
}

unsigned branches_of(const struct estate *e, int cluster)
{
    unsigned set = 0;
    EACH (i, branches_all(e))
        set |= e->branches[i].cluster == cluster ? 1U << i : 0;
    return set;
}

bool branch_is_active(const struct branch *b)
{
    return b->host.running && b->host.paused_until_ms <= b->host.sim->now_ms;
}

void branches_stop(struct estate *e, unsigned set)
{
    EACH (i, set) {
        struct branch *b = &e->branches[i];
        if (!branch_is_active(b))
            continue;
        bool orderly = draw(e, 2) == 0, reboots = draw(e, 3) == 0;
        sim_trace(e->sim, "member %u: %s%s", i, orderly ? "stops" : "is killed",
                  reboots ? " and reboots" : "");
        e->steady &= ~(1U << i);
        b->host.reboots += reboots;
        if (orderly)
            host_step(&b->host, (struct agent_event){.kind = AGENT_EVENT_STOP});
        else if (reboots)
            keys_lose_power(b);
        if (b->host.agent.learned.acl_count != 0) {
            struct writer w = writer_over(b->state_file, sizeof(b->state_file));
            learned_encode(&w, &b->host.agent.learned, &b->host.agent.addresses);
            EXPECT(e, "state file", writer_end(&w) == E_OK, "member %u cannot write it", i);
            b->state_len = w.len;
        }
        host_stop(&b->host);
        b->sends = NULL;
        b->accept_count = b->registrations = 0;
    }
}

void branches_restart(struct estate *e, unsigned set)
{
    branches_stop(e, set);
    EACH (i, set) {
        struct branch *b = &e->branches[i];
        if (b->host.running)
            continue;
        configure(&b->host, (uint8_t)(1 + i), b->host.config.gikev2);
        memcpy(b->host.config.servers, b->servers, sizeof(b->servers));
        b->host.config.server_count = b->server_count;
        sim_trace(e->sim, "member %u: starts with %s", i, b->host.config.gikev2 ? "G-IKEv2" : "GDOI");
        host_start(&b->host, (struct bytes){b->state_file, b->state_len});
    }
}

static void on_restart(struct sim *sim, void *arg, bool live)
{
    const struct branch *b = arg;
    if (live && b->host.running)
        branches_restart(sim->one_cluster, 1U << b->index);
}

void branches_restart_during(struct estate *e, unsigned set, unsigned duration_ms)
{
    EACH (i, set)
        sim_at(e->sim, e->sim->now_ms + draw_delay_ms(e, duration_ms), -1, on_restart, &e->branches[i]);
    run_during(e, duration_ms);
}

void branches_hear(struct sim_server *s, const struct endpoint *to, struct bytes datagram)
{
    struct estate *e = s->sim->one_cluster;
    int cluster = e->machines[s->index].cluster;
    int end = net_end_of(s->sim, &to->addr);
    /* Routers other than gm-agent would accept its rekeys. */
    if (cluster != NONE && e->clusters[cluster]->rehearsal && !e->clusters[cluster]->was_isolated)
        EXPECT(e, "rehearsal", end >= 0 && end < SIM_SERVER_MAX, "server %d sends a datagram to members",
               s->index);
    keys_note_state(e, s);
    EACH (i, branches_all(e))
        host_offer(&e->branches[i].host, s, to, datagram);
    host_offer(&e->visitor, s, to, datagram);
}

static bool visitor_reaches(const struct host *host, const struct sim_server *s)
{
    const struct estate *e = host->context;
    return s->index == e->visited && listens(e, s);
}

static void ignore(struct host *host)
{
    (void)host;
}

/* The visitor stands for routers other than gm-agent, which know nothing of succession. */
bool visitor_gets_keys(struct estate *e, int machine)
{
    static const struct host_ops ops = {.reaches = visitor_reaches, .observe = ignore, .install = ignore};
    struct host *host = &e->visitor;
    host->sim = e->sim;
    host->ops = &ops;
    host->context = e;
    e->visited = machine;
    configure(host, VISITOR_HOST, e->branches[draw_one(e, branches_all(e))].host.config.gikev2);
    host->config.servers[host->config.server_count++] =
        (struct endpoint){e->sim->servers[machine].addr, GDOI_PORT};
    host_start(host, (struct bytes){0});
    run_during(e, VISIT_MS);
    bool served = host->agent.stats.registrations > 0;
    host_stop(host);
    return served;
}
