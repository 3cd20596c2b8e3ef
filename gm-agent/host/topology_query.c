/* topology_query.c - answers questions about a topology that has been read. Pure. */
#include <string.h>

#include "gm-agent/host/site_choice.h"
#include "gm-agent/host/topology.h"

const struct topology_link *topology_find(const struct topology *topology, const char *name)
{
    for (size_t i = 0; i < topology->link_count; i++)
        if (strcmp(topology->links[i].name, name) == 0)
            return &topology->links[i];
    return nullptr;
}

const struct topology_link *topology_find_index(const struct topology *topology, uint32_t index)
{
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].index == index)
            return &topology->links[i];
    return nullptr;
}

bool topology_is_uplink_table(const struct topology *topology, uint32_t table)
{
    for (size_t i = 0; i < topology->uplink_table_count; i++)
        if (topology->uplink_tables[i] == table)
            return true;
    return false;
}

bool topology_has_routes(const struct topology *topology, enum link_role role)
{
    for (const struct topology_link *link = topology->links; link < topology->links + topology->link_count;
         link++)
        if (link->role == role && (link->has_route[0] || link->has_route[1]))
            return true;
    return false;
}

bool topology_trusts_lan(const struct topology *topology, const char *name)
{
    const struct topology_link *link = topology->roles_swapped ? topology_find(topology, name) : nullptr;
    return link == nullptr || !link->is_swapped;
}

bool topology_may_be_forgotten_lan(const struct topology_link *link)
{
    return link->role != LINK_WAN && !topology_is_local(link) && !topology_has_default(link);
}

bool topology_is_uplink_source(const struct topology *topology, const struct topology_address *address)
{
    const struct topology_link *link = &topology->links[address->link];
    return !topology_is_local(link) || (address->is_route_source && link->role != LINK_LAN) ||
           topology->lacks_uplink_source[address->local.family == AF_INET6];
}

bool topology_has_uplink_source(const struct topology *topology, const struct addr *source)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, source) &&
            topology_is_uplink_source(topology, &topology->addresses[i]))
            return true;
    return false;
}

static bool is_within(const struct topology_address *address, enum site_rank rank, const void *prefix)
{
    return rank != SITE_RANK_UPLINK && prefix_has(prefix, &address->local);
}

const struct addr *topology_lan_address(const struct topology *topology, const struct prefix *within)
{
    const struct topology_address *best = site_choice_find(topology, within->addr.family, is_within, within);
    return best != nullptr ? &best->local : nullptr;
}

const struct addr *topology_borrowed_ipv4(const struct topology *topology,
                                          const struct gm_datapath_config *config)
{
    for (size_t i = 0; i < topology->address_count && config->agent_address.family == AF_INET; i++) {
        const struct topology_address *address = &topology->addresses[i];
        if (addr_equal(&address->local, &config->agent_address) && topology->links[address->link].loopback)
            return &address->local;
    }
    if (!topology_has_routes(topology, LINK_WAN) && !topology_has_routes(topology, LINK_TRANSIT))
        return nullptr;
    return topology_lan_address(topology, &(struct prefix){.addr.family = AF_INET});
}

const struct addr *topology_ipv4_of(const struct topology *topology, const struct topology_link *link)
{
    for (size_t i = 0; i < topology->address_count; i++)
        if (&topology->links[topology->addresses[i].link] == link &&
            topology->addresses[i].local.family == AF_INET)
            return &topology->addresses[i].local;
    return nullptr;
}
