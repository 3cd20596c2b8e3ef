/* loop_uv_paths.c - describes the site to the member, and completes its rounds of path probes. */
#include <net/if.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <sys/utsname.h>

#include "gm-agent/host/route_lookup.h"
#include "gm-agent/daemon/loop_uv_parts.h"
#include "gm-agent/router/router_site.h"

bool loop_site_update(struct gm_loop *loop, const struct router_check *check,
                      const struct local_networks *networks)
{
    struct utsname host;
    struct site site = {0};
    const bool has_name = uname(&host) == 0 && host.nodename[0] != '\0';
    snprintf(site.host_name, sizeof(site.host_name), "%s", has_name ? host.nodename : "localhost");
    if (check->backend != GM_BACKEND_NONE) {
        router_site_describe(check, networks, &site);
        site.is_probing =
            !check->config->path_probes_off && gm_keys_mode(&loop->agent.keys) != GROUP_MODE_RECEIVE_ONLY;
    }
    const bool changed = !site_equal(&site, &loop->site);
    loop->site = site;
    return changed;
}

/* The result is zeroed if there is no route. */
static struct table_route find_route(struct netlink_socket *netlink, const struct route_query *query)
{
    struct table_route route;
    return route_get(netlink, query, &route) == E_OK ? route : (struct table_route){0};
}

/* Returns the route that a host in the other half of the source's LAN would get. */
static struct table_route find_host_route(struct netlink_socket *netlink, const struct topology *topology,
                                          const struct site_address *source, const struct addr *peer)
{
    struct route_query query = {source->addr, .dst = *peer};
    if (source->bits == 8 * addr_len(&source->addr))
        return (struct table_route){0};
    query.src.bytes[source->bits / 8] ^= (uint8_t)(0x80 >> (source->bits % 8));
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, &source->addr))
            query.iif = topology->links[topology->addresses[i].link].index;
    return find_route(netlink, &query);
}

static bool is_uplink(const struct topology *topology, uint32_t index)
{
    const struct topology_link *link = topology_find_index(topology, index);
    return link != NULL && topology_is_uplink(link);
}

static uint32_t lower(uint32_t len, uint32_t limit)
{
    return limit != 0 ? MIN(len, limit) : len;
}

static enum path_sending send_probe(struct gm_loop *loop, struct netlink_socket *netlink, struct probe *probe)
{
    const struct topology *topology = reconciler_snapshot(loop->datapath.reconciler);
    const struct site_address *source = &loop->site.addresses[site_family_index(&probe->peer)];
    struct datapath *backend = reconciler_backend(loop->datapath.reconciler);
    uint8_t buffer[PROBE_LEN_MAX];
    if (source->addr.family == 0 || source->addr.family != probe->peer.family)
        return SENDING_UNABLE;
    const struct route_query query = {source->addr, probe->peer, .vrf = topology->vrf_index};
    const struct table_route own = find_route(netlink, &query);
    const struct table_route hosts = find_host_route(netlink, topology, source, &probe->peer);
    const uint32_t mtu = backend->ops->plaintext_mtu(backend, probe->peer.family);
    uint32_t len = lower(lower(PROBE_LEN_MAX, mtu), backend->ops->fits(backend, &probe->peer));
    len = lower(lower(len, own.mtu), hosts.mtu);
    probe->len = (uint16_t)MAX(lower(len, probe->is_full_size ? 0 : probe->len), PROBE_LEN_MIN);

    const struct ip_packet packet = probe_packet_encode(buffer, &source->addr, probe);
    if (policy_interpret(reconciler_rules(loop->datapath.reconciler), &packet, POLICY_SENT).action !=
        POLICY_PROTECT)
        return SENDING_UNPROTECTED;
    /* If a routing rule gives the hosts another uplink, the probe would say nothing about their path. */
    const bool is_diverted = hosts.index != own.index && is_uplink(topology, hosts.index) &&
                             (topology->uplink_table_count > 1 || own.index == 0);
    if (mtu == 0 || is_diverted)
        return SENDING_UNABLE;
    if (own.index == 0)
        return SENDING_YES;
    if (!is_uplink(topology, own.index) && own.index != if_nametoindex(loop->config->datapath.tun))
        return SENDING_NO_UPLINK;
    return backend->ops->send_probe(backend, &packet, own.index);
}

void loop_paths_probe(struct gm_loop *loop, struct probe_round *round)
{
    struct datapath *backend = reconciler_backend(loop->datapath.reconciler);
    struct netlink_socket *netlink = NULL;
    /* Otherwise the rule list may differ from what the backend enforces. */
    const bool works = backend != NULL && backend->ops->send_probe != NULL && !backend->inherited &&
                       !loop->agent.datapath.failed;
    struct probe_record record = {.incomplete = !works};
    if (works)
        backend->ops->collect_probes(backend, &record);
    round->is_listening = !record.incomplete;
    round->arrival_count = record.count;
    memcpy(round->arrivals, record.probes, sizeof(round->arrivals));

    const bool can_send = works && netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK;
    for (size_t i = 0; i < round->request_count; i++)
        round->results[i] = can_send ? send_probe(loop, netlink, &round->requests[i]) : SENDING_UNABLE;
    netlink_socket_close(netlink);
}
