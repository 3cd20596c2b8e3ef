/* net.c - datagrams: lost, doubled, late, out of order, changed on the way. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/check_traffic.h"

enum { UDP_OVERHEAD = 28 };

struct flight {
    int from, to;
    bool cast; /* sent to the multicast group */
    size_t len;
    uint8_t *data;
};

static bool is_away(const struct sim *sim, int end)
{
    return end >= SIM_SERVER_MAX && sim->members[end - SIM_SERVER_MAX].away_until_ms > sim->now_ms;
}

bool net_is_cut(const struct sim *sim, int from, int to)
{
    bool apart = (sim->split_side >> from & 1) != (sim->split_side >> to & 1);
    return sim->cut[from][to] || is_away(sim, from) || is_away(sim, to) ||
           (apart && sim->now_ms < sim->split_until_ms);
}

struct addr net_addr(const struct sim *sim, int end)
{
    return end < SIM_SERVER_MAX ? sim->servers[end].addr : sim->members[end - SIM_SERVER_MAX].addr;
}

int net_end_of(const struct sim *sim, const struct addr *addr)
{
    for (int i = 0; i < (int)sim->server_count; i++)
        if (addr_equal(&sim->servers[i].addr, addr))
            return i;
    for (int i = 0; i < (int)sim->member_count; i++)
        if (addr_equal(&sim->members[i].addr, addr))
            return sim_member_end(i);
    return -1;
}

/* Who has lost all copies of a rekey can be asked for less. */
static void note(struct sim *sim, int to, struct bytes datagram, bool came)
{
    if (sim->op != NULL && to >= SIM_SERVER_MAX)
        traffic_fate(sim, to - SIM_SERVER_MAX, datagram, came);
}

static void on_arrival(struct sim *sim, void *arg, bool live)
{
    struct flight *f = arg;
    if (live) {
        struct addr from = net_addr(sim, f->from);
        struct bytes datagram = {f->data, f->len};
        note(sim, f->to, datagram, true);
        if (f->to < SIM_SERVER_MAX)
            server_datagram(&sim->servers[f->to], &from, datagram);
        else
            member_datagram(&sim->members[f->to - SIM_SERVER_MAX], &from, f->cast, datagram);
    }
    free(f->data);
    free(f);
}

/* Some octet differs, or the end is missing: whoever takes it must stay upright. */
static void mangle(struct sim *sim, struct flight *f)
{
    sim->counts.mangled++;
    if (sim_chance(sim, 300))
        f->len = sim_below(sim, (uint32_t)f->len) + 1;
    else
        for (uint32_t n = 1 + sim_below(sim, 4); n > 0; n--)
            f->data[sim_below(sim, (uint32_t)f->len)] ^= (uint8_t)(1 + sim_below(sim, 255));
    uint8_t *exact = sim_copy((struct bytes){f->data, f->len});
    free(f->data);
    f->data = exact;
}

static void fly(struct sim *sim, int from, int to, bool cast, struct bytes datagram)
{
    if (datagram.len == 0)
        return;
    sim_trace_output(sim, datagram);
    /* The network replicates multicast, so its copies take no room on the sender's uplink. */
    uint64_t arrival_ms = uplink_send(&sim->uplinks[from], sim->now_ms, cast ? 0 : datagram.len + UDP_OVERHEAD);
    if (arrival_ms == 0 || net_is_cut(sim, from, to)) {
        note(sim, to, datagram, false);
        return;
    }
    unsigned copies = !sim->calm && sim_chance(sim, sim->dup) ? 2 : 1;
    for (unsigned i = 0; i < copies; i++) {
        if ((!sim->calm || sim->op != NULL) && sim_chance(sim, sim->loss)) {
            note(sim, to, datagram, false);
            continue;
        }
        struct flight *f = sim_alloc(sizeof(*f));
        *f = (struct flight){from, to, cast, datagram.len, sim_copy(datagram)};
        if (!sim->calm && sim_chance(sim, sim->mangle))
            mangle(sim, f);
        sim_at_any(sim, arrival_ms + 1 + sim_below(sim, sim->calm ? 5 : sim->delay_ms), to, on_arrival, f);
    }
}

void net_send(struct sim *sim, int from, int to, struct bytes datagram)
{
    fly(sim, from, to, false, datagram);
}

/* To one of the group's: each branch of the tree loses, doubles and delays on its own. */
void net_cast(struct sim *sim, int from, int to, struct bytes datagram)
{
    fly(sim, from, to, true, datagram);
}
