/* datapath_xfrm_site.c - derives the back end's view of the uplinks from the host snapshot. */
#include <errno.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

/* An interface that does not exist has only a name. */
static void add_uplink(struct xfrm_site *site, const struct topology *topology, const char *name)
{
    for (size_t i = 0; i < site->wan_count; i++)
        if (strcmp(site->wan[i].name, name) == 0)
            return;
    struct xfrm_uplink *wan = &site->wan[site->wan_count++];
    const struct topology_link *link = topology_find(topology, name);
    memcpy(wan->name, name, sizeof(wan->name));
    if (link == NULL)
        return;
    const struct addr *addr = topology_ipv4_of(topology, link);
    if (addr != NULL)
        memcpy(wan->addr, addr->bytes, sizeof(wan->addr));
    wan->index = link->index;
    wan->ethernet = link->ethernet;
    wan->up = link->up;
    wan->ipv6 = tun_ipv6_is_on(wan->name);
}

/* The uplink with the preferred default route comes first. An interface that leads only to internal routers is no uplink. */
static void add_unlisted_uplinks(struct xfrm_site *site, const struct topology *topology)
{
    for (int any = 0; any < 2; any++)
        for (size_t i = 0; i < topology->link_count && site->wan_count < XFRM_UPLINK_MAX; i++) {
            const struct topology_link *link = &topology->links[i];
            if (link->up && !topology_is_local(link) && (any || link->index == topology->default_route[0].index))
                add_uplink(site, topology, link->name);
        }
}

/* Returns UINT32_MAX if no uplink exists. While a listed uplink works, ESP is fragmented on a narrower unlisted one.
 * ESP that may not be fragmented must fit every uplink and route. */
static uint32_t lowest_mtu(const struct xfrm_site *site, const struct topology *topology)
{
    uint32_t mtu = UINT32_MAX;
    size_t count = site->wan_count;
    for (size_t i = 0; i < count; i++) {
        const struct topology_link *link = topology_find(topology, site->wan[i].name);
        if (link != NULL && link->mtu < mtu)
            mtu = link->mtu;
        if (link != NULL && link->running && i < site->listed_count && !site->copy_df)
            count = site->listed_count;
    }
    for (size_t i = 0; i < topology->mtu_route_count && site->copy_df; i++)
        if (topology->mtu_routes[i].dst.addr.family == AF_INET && topology->mtu_routes[i].mtu < mtu)
            mtu = topology->mtu_routes[i].mtu;
    return mtu;
}

/* The snapshot omits the agent's own devices. */
static void read_own(struct netlink_socket *route, struct xfrm_uplink *own)
{
    struct link_info link;
    if (netlink_link_info(route, own->name, &link) != E_OK)
        return;
    own->index = link.index;
    own->up = link.up;
    own->ipv6 = tun_ipv6_is_on(own->name);
}

/* The address of the inbound SAs. Listed uplinks come first, so that an unlisted one does not move the SAs. */
static bool choose_address(struct xfrm_site *site, const struct gm_datapath_config *config)
{
    static const uint8_t none[4];
    if (config->address.family == AF_INET) {
        memcpy(site->wan_addr, config->address.bytes, 4);
        return true;
    }
    for (int down = 0; down < 2; down++)
        for (size_t i = 0; i < (down != 0 ? site->wan_count : site->listed_count); i++)
            if (memcmp(site->wan[i].addr, none, 4) != 0 && (down != 0 || site->wan[i].up)) {
                memcpy(site->wan_addr, site->wan[i].addr, 4);
                return true;
            }
    return false;
}

static err_t read_wan(const struct topology *topology, struct xfrm_site *site,
                      const struct gm_datapath_config *config, const char **why)
{
    for (size_t i = 0; i <= config->more_wan_count; i++)
        add_uplink(site, topology, gm_config_wan(config, i));
    site->listed_count = site->wan_count;
    add_unlisted_uplinks(site, topology);
    for (uint32_t i = (uint32_t)site->listed_count; i-- > 0;)
        if (site->wan[i].up && tun_routes_multicast(site->wan[i].name))
            site->multicast_wan = i;
    site->wan_mtu = lowest_mtu(site, topology);
    *why = "the WAN interface does not exist";
    if (site->wan_mtu == UINT32_MAX)
        return E_NOT_FOUND;
    *why = "the WAN interface has no IPv4 address";
    return choose_address(site, config) ? E_OK : E_NOT_FOUND;
}

/* All uplinks are in one VRF, or none is: our end of the tunnels is an address in it. */
static err_t read_vrf(const struct topology *topology, struct xfrm_site *site, const char **why)
{
    const struct topology_link *first = NULL;
    for (size_t i = 0; i < site->wan_count; i++) {
        const struct topology_link *wan = topology_find(topology, site->wan[i].name);
        *why = "the uplinks are in different VRFs: one agent serves one VRF";
        if (wan != NULL && first != NULL && wan->vrf_index != first->vrf_index)
            return E_UNSUPPORTED;
        first = first != NULL ? first : wan;
    }
    if (first != NULL && first->vrf_index != 0) {
        memcpy(site->vrf, topology->vrf, sizeof(site->vrf));
        site->vrf_index = topology->vrf_index;
        site->table = topology->table;
    }
    return E_OK;
}

/* Switched on or off, now or later: in the kernel at all. */
static bool has_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool has = fd >= 0 || errno != EAFNOSUPPORT;
    if (fd >= 0)
        close(fd);
    return has;
}

err_t xfrm_site_read(struct xfrm_site *site, const struct xfrm_datapath *dp, const struct topology *topology,
                     const char **why)
{
    const struct gm_datapath_config *config = dp->config;
    memset(site, 0, sizeof(*site));
    site->table = RT_TABLE_MAIN;
    memcpy(site->instance, config->tun, sizeof(site->instance));
    memcpy(site->anchor, config->anchor.bytes, sizeof(site->anchor));
    site->copy_df = config->copy_df;
    site->wan_is_source = config->own_by_routes; /* A local route slows down forwarding as rules do. */
    site->inner_mtu = config->mtu;
    site->number = gm_config_instance(config);
    memcpy(site->own.name, config->tun, sizeof(site->own.name));
    site->ipv6 = has_ipv6();
    read_own(dp->route, &site->own);
    err_t err = read_wan(topology, site, config, why);
    if (err == E_OK)
        err = read_vrf(topology, site, why);
    if (err == E_OK)
        *why = NULL;
    return err;
}
