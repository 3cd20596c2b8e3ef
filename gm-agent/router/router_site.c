#include "gm-agent/router/router_site.h"

#include <stdlib.h>

struct ranked_network {
    struct site_network network;
    int rank; /* The highest are omitted first. */
};

/* The kinds of probe address, best first. */
enum source_kind { SOURCE_LAN, SOURCE_LOOPBACK, SOURCE_UPLINK, SOURCE_NONE };

static int compare_networks(const void *left, const void *right)
{
    const struct ranked_network *a = left, *b = right;
    const int order = addr_compare(&a->network.prefix.addr, &b->network.prefix.addr);
    if (a->rank != b->rank)
        return a->rank - b->rank;
    return order != 0 ? order : a->network.prefix.bits - b->network.prefix.bits;
}

static void add_networks(const struct local_networks *networks, struct site *out)
{
    static const enum site_protection protections[PROTECTION_COUNT] = {
        [PROTECTS_NO_HOST] = SITE_CLEARTEXT,
        [PROTECTS_SOME_HOSTS] = SITE_PARTLY_ENCRYPTED,
        [PROTECTS_ALL_HOSTS] = SITE_ENCRYPTED,
    };
    struct ranked_network list[ROUTER_NETWORK_MAX];
    for (size_t i = 0; i < networks->count; i++) {
        const struct local_network *network = &networks->list[i];
        const int rank = (i < networks->connected_count ? 0 : PROTECTION_COUNT) + (int)network->protection;
        list[i] = (struct ranked_network){{network->prefix, protections[network->protection]}, rank};
    }
    qsort(list, networks->count, sizeof(list[0]), compare_networks);
    for (size_t i = 0; i < networks->count; i++)
        site_add_network(out, &list[i].network);
}

/* The route to a LAN that is down may have been withdrawn. */
static enum source_kind kind_of(const struct topology *topology, const struct topology_address *address)
{
    const struct topology_link *link = &topology->links[address->link];
    if (address->tentative || address->secondary || !link->running || link->on_lan || link->role == LINK_PEER)
        return SOURCE_NONE;
    if (link->role == LINK_LAN)
        return SOURCE_LAN;
    if (link->loopback)
        return SOURCE_LOOPBACK;
    return link->role == LINK_WAN ? SOURCE_UPLINK : SOURCE_NONE;
}

/* Prefers the largest network, and then the lowest. */
static bool is_better(const struct topology *topology, const struct topology_address *a,
                      const struct topology_address *b)
{
    const int order[] = {(int)kind_of(topology, a) - (int)kind_of(topology, b),
                         a->network.bits - b->network.bits, addr_compare(&a->network.addr, &b->network.addr),
                         a->skips_dad - b->skips_dad, addr_compare(&a->local, &b->local)};
    for (size_t i = 0; i < ARRAY_LEN(order); i++)
        if (order[i] != 0)
            return order[i] < 0;
    return false;
}

static struct site_address choose_address(const struct router_check *check, bool router_is_host,
                                          uint8_t family)
{
    const struct topology *topology = check->topology;
    const struct topology_address *best = NULL;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (address->local.family == family &&
            kind_of(topology, address) <= (router_is_host ? SOURCE_UPLINK : SOURCE_LOOPBACK) &&
            (best == NULL || is_better(topology, address, best)) &&
            router_networks_protect(check, &address->local))
            best = address;
    }
    if (best == NULL)
        return (struct site_address){0};
    const bool is_lan = kind_of(topology, best) == SOURCE_LAN && !best->spans_sites;
    return (struct site_address){best->local,
                                 is_lan ? best->network.bits : (uint8_t)(8 * addr_len(&best->local))};
}

void router_site_describe(const struct router_check *check, const struct local_networks *networks,
                          struct site *out)
{
    add_networks(networks, out);
    out->addresses[0] = choose_address(check, networks->router_is_host, AF_INET);
    out->addresses[1] = choose_address(check, networks->router_is_host, AF_INET6);
}
