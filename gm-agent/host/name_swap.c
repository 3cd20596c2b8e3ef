#include "gm-agent/host/name_swap.h"

static const struct topology_link *link_of(const struct topology *topology, const struct addr *address)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, address))
            return topology_find_index(topology, topology->addresses[i].link);
    return nullptr;
}

static bool has_lan_route(const struct lan_routes *routes, uint32_t index, bool only_default)
{
    for (size_t i = 0; i < routes->count; i++)
        if (routes->indexes[i] == index && (!only_default || routes->networks[i].bits == 0))
            return true;
    return false;
}

/* Enrolment found the site address on a LAN, so it shows a swap if it is now on another interface. Without one, the
 * agent's address and a default route have to show it. */
bool name_swap_is_evident(const struct topology *topology, const struct lan_routes *routes,
                          const struct gm_datapath_config *config, const struct topology_link *lan)
{
    const struct topology_link *agent = link_of(topology, &config->agent_address);
    const struct topology_link *site = link_of(topology, &config->site_address[0].addr);
    if (site == nullptr)
        site = link_of(topology, &config->site_address[1].addr);
    const bool has_default = has_lan_route(routes, lan->index, true);
    const bool has_all_routes =
        has_lan_route(routes, lan->index, false) && !topology_has_routes(topology, LINK_WAN);
    if (site == nullptr || site->loopback)
        return lan == agent && has_default && has_all_routes;
    if (topology_is_local(site))
        return false;
    if (site == agent) /* The router may itself be the protected host. */
        return site->role == LINK_WAN && has_default && has_all_routes;
    if (agent != nullptr && agent->role == LINK_LAN)
        return lan == agent;
    const bool a_lan_has_default = topology->lan_has_default[0] || topology->lan_has_default[1];
    return site->role == LINK_WAN && (a_lan_has_default ? has_default : has_all_routes);
}
