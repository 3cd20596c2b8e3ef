#include "gm-agent/datapath/xfrm/xfrm_source.h"

#include <linux/rtnetlink.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/kernel/tun.h"

static const char no_dummy[] =
    "cannot create a dummy interface (modprobe dummy): local packets without an explicit source "
    "address and ICMP errors about decrypted packets are dropped";

void xfrm_source_init(struct xfrm_source *source, const struct xfrm_host *host)
{
    const uint32_t table = steer_first_table(host->config->tun) + STEER_TABLE_OWN;
    *source = (struct xfrm_source){
        .host = host,
        .routing = {.netlink = host->route, .config = host->config, .family = AF_INET, .table = table}};
    source->routing6 = source->routing;
    source->routing6.family = AF_INET6;
}

/* Changes only what differs, because each change causes a notification and another apply. */
static err_t ensure_device(const struct xfrm_host *host, uint32_t last_index, struct link_info *link)
{
    struct netlink_socket *netlink = host->route;
    if (last_index != 0 && netlink_link_by_index(netlink, last_index, link) == E_OK && link->dummy &&
        strcmp(link->name, host->config->tun) != 0)
        IGNORE(netlink_link_delete(netlink, link->index)); /* It was renamed. */
    err_t err = netlink_link_info(netlink, host->config->tun, link);
    if (err == E_NOT_FOUND) {
        err = netlink_link_dummy(netlink, host->config->tun);
        if (err == E_OK)
            err = netlink_link_info(netlink, host->config->tun, link);
    }
    if (err == E_OK && !link->dummy)
        return E_EXISTS;
    if (err == E_OK && link->master != 0)
        err = netlink_link_master(netlink, link->index, 0);
    if (err == E_OK && (!link->up || link->mtu != host->site.wan_mtu))
        err = netlink_link_set(netlink, link->index, host->site.wan_mtu, true);
    return err;
}

void xfrm_source_prepare(struct xfrm_source *source)
{
    struct link_info link;
    if (source->host->site.vrf_index != 0) {
        if (source->host->site.own.index != 0) /* The VRF was not known at boot. */
            xfrm_source_remove(source);
        return;
    }
    const err_t err = ensure_device(source->host, source->routing.device, &link);
    source->routing.device = err == E_OK ? link.index : 0;
    if (err != E_OK && source->limitation == NULL)
        event(DATAPATH_STATE, "xfrm", no_dummy);
    source->limitation = err == E_OK ? NULL : no_dummy;
}

/* New interfaces may have IPv6 disabled, although the uplink and the LANs use it. */
static bool enable_ipv6(const char *device, const struct topology *topology)
{
    if (!tun_ipv6_is_on(device) && topology_lan_address(topology, &policy_everything[1].src) != NULL)
        tun_relax(device);
    return tun_ipv6_is_on(device);
}

err_t xfrm_source_apply(struct xfrm_source *source, const struct datapath_state *state, bool ipv6,
                        const char **why)
{
    bool repaired, repaired6 = false;
    if (source->routing.device == 0)
        return E_OK;
    *why = "the kernel rejected the policy rules for locally originated packets";
    source->routing6.device =
        ipv6 && enable_ipv6(source->host->config->tun, state->topology) ? source->routing.device : 0;
    err_t err = local_source_apply(&source->routing, state, &repaired);
    if (err == E_OK)
        err = local_source_apply(&source->routing6, state, &repaired6);
    if (repaired || repaired6)
        event(DATAPATH_STATE, "xfrm", "routing policy rules were deleted externally; restored");
    return err;
}

err_t xfrm_source_take_over(struct xfrm_source *source, const struct datapath_state *state)
{
    const struct xfrm_uplink *own = &source->host->site.own;
    source->routing.device = own->index;
    source->routing6.device = own->ipv6 ? own->index : 0;
    if (own->index == 0)
        return E_OK;
    const err_t err = local_source_take_over(&source->routing, state);
    return err == E_OK ? local_source_take_over(&source->routing6, state) : err;
}

/* Returns the length from which a route may be a LAN's: it is more specific than the ACL, or than a summary route. */
static uint32_t bits_within_acl(const struct datapath_state *state)
{
    constexpr uint32_t summary_bits_max = 16;
    uint32_t bits = summary_bits_max;
    for (const struct selector *entry = state->selectors; entry < state->selectors + state->selector_count;
         entry++)
        if (!entry->deny && entry->dst.addr.family == AF_INET && !addr_is_multicast(&entry->dst.addr))
            bits = MIN(bits, entry->dst.bits);
    return bits + 1;
}

/* The kernel accepts a route's source only if it is local, but keeps the route when that temporary entry goes. */
static err_t route_from(struct xfrm_source *source, const struct datapath_state *state,
                        const struct addr *site)
{
    struct netlink_socket *netlink = source->host->route;
    const struct table_route local = {
        {*site, 32}, .index = source->routing.device, .type = RTN_LOCAL, .protocol = NETLINK_ROUTE_PROTOCOL};
    bool repaired;
    err_t err = netlink_route_change(netlink, RT_TABLE_LOCAL, &local, ROUTE_CREATE);
    if (err != E_OK)
        return err;
    source->routing.inside_bits = bits_within_acl(state);
    err = local_source_apply(&source->routing, state, &repaired);
    const err_t deleted = netlink_route_change(netlink, RT_TABLE_LOCAL, &local, ROUTE_DELETE);
    return err != E_OK ? err : deleted;
}

err_t xfrm_source_at_boot(struct netlink_socket *route, const struct gm_datapath_config *config,
                          const struct datapath_state *closed)
{
    constexpr uint32_t ethernet_mtu = 1500;
    const struct addr *site = &config->site_address[0].addr;
    const struct xfrm_host host = {.config = config, .route = route, .site.wan_mtu = ethernet_mtu};
    struct xfrm_source source;
    struct link_info link;
    const bool is_in_vrf = config->vrf[0] != '\0' || closed->topology->vrf_index != 0;
    if (site->family != AF_INET || closed->selector_count == 0 || is_in_vrf || config->own_by_routes ||
        netlink_link_info(route, config->tun, &link) != E_NOT_FOUND)
        return E_OK;
    struct datapath_state state = *closed;
    struct topology *topology = calloc(1, sizeof(*topology));
    if (topology == nullptr)
        return E_NO_MEMORY;
    topology->links[topology->link_count++] = (struct topology_link){.role = LINK_LAN};
    topology->addresses[topology->address_count++] =
        (struct topology_address){*site, {*site, 32}, .is_configured = true};
    state.topology = topology;
    xfrm_source_init(&source, &host);
    err_t err = ensure_device(&host, 0, &link);
    if (err == E_OK) {
        source.routing.device = link.index;
        err = route_from(&source, &state, site);
    }
    free(topology);
    return err;
}

void xfrm_source_end_boot(const struct gm_datapath_config *config)
{
    struct xfrm_host host = {.config = config};
    struct xfrm_source source;
    if (netlink_socket_open(&host.route, NETLINK_ROUTE, 0) != E_OK)
        return;
    xfrm_source_init(&source, &host);
    if (local_source_is_from_boot(&source.routing))
        xfrm_source_remove(&source);
    netlink_socket_close(host.route);
}

void xfrm_source_remove(struct xfrm_source *source)
{
    const struct xfrm_host *host = source->host;
    struct link_info link;
    if (host == NULL)
        return;
    local_source_close(&source->routing);
    local_source_close(&source->routing6);
    if (netlink_link_info(host->route, host->config->tun, &link) == E_OK && link.dummy)
        IGNORE(netlink_link_delete(host->route, link.index)); /* If it remains, the next start reuses it. */
}
