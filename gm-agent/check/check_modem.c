/* check_modem.c - finds an Internet modem whose IPv4 address is inside the ACL. Traffic to it is encrypted or
 * dropped, which cuts off its DNS resolver and its web interface. */
#include <netinet/in.h>

#include "gm-agent/check/subjects.h"

enum { HOST_BITS = 32, TRANSIT_LINK_BITS = 30 };

static const struct prefix home_networks = {{AF_INET, {192, 168}}, 16};
static const struct addr internet_host = {AF_INET, {192, 0, 2, 255}}; /* Used only for route lookups. */

/* Returns the uplink's default gateway, or its connected network if the gateway is unknown. */
static struct prefix find_modem(const struct check *check, const struct topology_link *link,
                                const struct topology_address *address)
{
    const struct route_query query = {address->local, internet_host, .vrf = link->index};
    struct table_route route;
    const bool found = check->facts->find_route(&query, &route) && route.gateway.family == AF_INET;
    return found ? (struct prefix){route.gateway, HOST_BITS} : address->network;
}

/* A listed uplink is an Internet line only if it has the preferred default route, and another uplink leads to the
 * key server. */
static bool is_private_wan(const struct check *check, const struct topology_link *link)
{
    const struct topology_link *to_server = check_link_to(check, nullptr, &check->router.server.addr);
    const bool server_is_elsewhere = to_server != nullptr && topology_is_uplink(to_server);
    const bool is_preferred = link->index == check->router.topology->default_route[0].index;
    return link == to_server || (link->role == LINK_WAN && !(is_preferred && server_is_elsewhere));
}

static bool is_cut_off(const struct check *check, const struct addr *own, struct prefix modem)
{
    struct selector flow = {.src = {*own, HOST_BITS}, .dst = modem}, part;
    bool found = router_protects(&check->router, &flow, &part);
    for (size_t i = 0; i < check->router.config->lan_count && !found; i++) {
        flow.src = router_network(check->router.topology, check->router.config->lan[i]);
        found = router_protects(&check->router, &flow, &part);
    }
    return found;
}

void check_modem(const struct check *check)
{
    char text[PREFIX_TEXT_MAX];
    for (size_t i = 0; i < check->router.topology->address_count; i++) {
        const struct topology_address *address = &check->router.topology->addresses[i];
        const struct topology_link *link = &check->router.topology->links[address->link];
        if (address->local.family != AF_INET || !link->has_default[0])
            continue;
        /* A provider's router is often inside the ACL too, but it offers no services to the site. */
        const struct prefix modem = find_modem(check, link, address);
        if ((address->network.bits >= TRANSIT_LINK_BITS && prefix_covers(&address->network, &modem)) ||
            (!prefix_covers(&home_networks, &modem) && is_private_wan(check, link)) ||
            !is_cut_off(check, &address->local, modem))
            continue;
        prefix_format(&modem, text);
        finding_add(
            check->out, FINDING_MODEM_IN_ACL,
            "the ACL covers the modem at %s on %s and cuts it off: renumber it, or add to datapath.deny: "
            "{ src = \"0.0.0.0/0\"; dst = \"%s\"; }, { src = \"%s\"; dst = \"0.0.0.0/0\"; }",
            text, link->name, text, text);
    }
}
