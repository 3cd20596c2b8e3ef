/* check_uplinks.c - checks the interfaces, and the routes through the uplinks. */
#include <string.h>
#include <sys/param.h>

#include "gm-agent/check/subjects.h"
#include "gm-agent/datapath/kernel/xfrm_site.h"

static void check_routes(const struct check *check)
{
    const struct gm_datapath_config *config = check->router.config;
    const struct topology *topology = check->router.topology;
    const bool routed = topology_has_routes(topology, LINK_WAN);
    const char *unlisted = nullptr;
    size_t uplinks = 1 + config->more_wan_count;
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role != LINK_TRANSIT)
            continue;
        unlisted = unlisted != nullptr ? unlisted : link->name;
        uplinks += link->up;
        if (uplinks > XFRM_UPLINK_MAX && check->router.backend == GM_BACKEND_XFRM)
            finding_add(check->out, FINDING_TOO_MANY_UPLINKS,
                        "xfrm serves only %d uplinks, so protected traffic is dropped on the others: "
                        "list those that must carry it with %s interface wan NAME",
                        XFRM_UPLINK_MAX, config->command);
        if (link->has_route[0] && (!routed || link->index == topology->default_route[0].index) &&
            facts_device(check->facts, link->name)->forwarding == '0' && check_a_lan_forwards(check))
            finding_add(check->out, FINDING_UPLINK_NOT_FORWARDING,
                        "the uplink %s does not forward, so traffic from it fails: sysctl -w "
                        "net/ipv4/conf/%s/forwarding=1",
                        link->name, link->name);
    }
    if (check->router.backend != GM_BACKEND_USER || routed || topology_find(topology, config->wan) == nullptr)
        return;
    if (unlisted != nullptr)
        finding_add(check->out, FINDING_ONLY_UNLISTED_ROUTE,
                    "no route uses %s, so ESP follows the routes through unlisted interfaces such as %s",
                    config->wan, unlisted);
    else
        finding_add(
            check->out, FINDING_NO_UPLINK_ROUTE,
            "no route uses %s, the uplink for all protected traffic: ip route add default via GATEWAY "
            "dev %s metric 500",
            config->wan, config->wan);
}

static void report_unlisted(const struct check *check, enum host_finding_id id,
                            const struct topology_link *link)
{
    struct host_finding *added = finding_add(
        check->out, id,
        "protected traffic is blocked on %s: it is not listed, so if it is inside the site, run %s "
        "interface lan %s (for an uplink, replace lan with wan)",
        link->name, check->router.config->command, link->name);
    if (added != nullptr)
        memcpy(added->unlisted, link->name, sizeof(added->unlisted));
}

/* An interface that leads to other routers may have protected hosts behind it, or be an uplink. The guard's drops
 * show which, but not before the step to passive mode. */
static void check_unlisted(const struct check *check)
{
    const struct topology *topology = check->router.topology;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct prefix *network = &topology->addresses[i].network;
        const struct topology_link *link = &topology->links[topology->addresses[i].link];
        const struct selector flow = {.src.addr.family = network->addr.family, .dst = *network};
        if (link->role == LINK_STUB && topology_may_be_forgotten_lan(link) &&
            router_protects(&check->router, &flow, &(struct selector){}))
            report_unlisted(check, FINDING_UNLISTED_LAN, link);
    }
    for (const struct topology_link *link = topology->links; link < topology->links + topology->link_count;
         link++)
        if (link->role == LINK_TRANSIT && link->has_address && topology_may_be_forgotten_lan(link))
            report_unlisted(
                check, check->router.sends_cleartext ? FINDING_UNLISTED_LAN : FINDING_UNLISTED_ROUTER, link);
}

/* Returns the uplink that the flow takes from a LAN, or from a network behind one, or NULL. */
static const struct topology_link *uplink_of_hosts(const struct check *check, const struct selector *flow)
{
    constexpr size_t lan_route_max = 16; /* Each costs a route lookup. */
    const struct topology *topology = check->router.topology;
    const struct lan_routes *routes = check->router.lan_routes;
    const struct addr *source = topology_lan_address(topology, &flow->src);
    if (source == nullptr) /* The entry may name only some hosts of the LAN. */
        source = topology_lan_address(topology, &(struct prefix){.addr.family = AF_INET});
    const struct topology_link *link = check_link_to(check, source, &flow->dst.addr);
    for (size_t i = 0; link == nullptr && routes != nullptr && i < MIN(routes->count, lan_route_max); i++) {
        const struct route_query query = {routes->networks[i].addr, flow->dst.addr,
                                          .iif = routes->indexes[i]};
        struct table_route route;
        if (query.src.family == AF_INET && check->facts->find_route(&query, &route))
            link = topology_find_index(topology, route.index);
    }
    return link != nullptr && topology_is_uplink(link) ? link : nullptr;
}

/* With "xfrm", inbound ESP is addressed to the router when its source is checked. A policy rule for the LAN then
 * does not lead past a blackhole route. */
static void check_rejects(const struct check *check)
{
    const struct topology *topology = check->router.topology;
    const struct addr *own = topology_ipv4_of(topology, topology_find(topology, check->router.config->wan));
    struct selector flow;
    char text[PREFIX_TEXT_MAX];
    for (size_t i = 0; i < topology->reject_count && own != nullptr; i++) {
        if (!router_protects(&check->router,
                             &(struct selector){.src.addr.family = AF_INET, .dst = topology->rejects[i]},
                             &flow))
            continue;
        const struct topology_link *link = uplink_of_hosts(check, &flow);
        if (link != nullptr && check_link_to(check, own, &flow.dst.addr) == nullptr &&
            check_rp_filter(check, link->name) > '0')
            finding_add(check->out, FINDING_RP_FILTER_REJECT_ROUTE,
                        "rp_filter drops ESP from %s, to which only the LAN has a route: set it to 0 for %s "
                        "and for all",
                        prefix_format(&flow.dst, text), link->name);
    }
}

static void check_swapped(const struct check *check)
{
    const struct topology *topology = check->router.topology;
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].is_swapped)
            finding_add(check->out, FINDING_NAMES_SWAPPED,
                        "the listed LAN %s is an uplink, so interface names may be swapped: restore them, or "
                        "run %s interface wan %s and list the real LAN",
                        topology->links[i].name, check->router.config->command, topology->links[i].name);
}

void check_uplinks(const struct check *check)
{
    if (check->router.topology->roles_swapped) { /* The other findings would only be its effects. */
        check_swapped(check);
        return;
    }
    if (check->router.backend == GM_BACKEND_XFRM)
        check_rejects(check);
    check_routes(check);
    check_unlisted(check);
}

/* Reports the interfaces that are missing, and unlisted ones that deserve a warning but may be intended. */
void check_interfaces(const struct check *check)
{
    const struct gm_datapath_config *config = check->router.config;
    for (size_t i = 0; i <= config->more_wan_count; i++)
        if (!facts_device(check->facts, gm_config_wan(config, i))->exists)
            finding_add(check->out, FINDING_INTERFACE_MISSING,
                        "the WAN interface %s does not exist: see ip -br link", gm_config_wan(config, i));
    for (size_t i = 0; i < config->lan_count; i++)
        if (!facts_device(check->facts, config->lan[i])->exists)
            finding_add(check->out, FINDING_INTERFACE_MISSING,
                        "the LAN interface %s does not exist: see ip -br link", config->lan[i]);
    for (size_t i = 0; i < check->router.topology->address_count; i++) {
        const struct topology_link *link =
            &check->router.topology->links[check->router.topology->addresses[i].link];
        if (config->enable_forwarding && (link->role == LINK_STUB || link->role == LINK_TRANSIT) &&
            !topology_has_default(link) && !link->loopback && !link->on_lan &&
            facts_device(check->facts, link->name)->forwarding == '0')
            finding_add(
                check->out, FINDING_UNLISTED_GETS_FORWARDING,
                "with forwarding, packets can be routed to and from %s: block that traffic in the firewall, "
                "or run %s interface lan %s (for an uplink, replace lan with wan)",
                link->name, config->command, link->name);
    }
}
