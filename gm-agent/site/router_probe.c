#include "gm-agent/site/router_probe.h"

#include <sys/param.h>

#include "gm-agent/host/site_choice.h"

bool router_probe_host_query(const struct topology *topology, const struct site_address *source,
                             const struct addr *peer, struct route_query *out)
{
    *out = (struct route_query){source->addr, .dst = *peer};
    if (source->bits == 8 * addr_len(&source->addr))
        return false;
    out->src.bytes[source->bits / 8] ^= (uint8_t)(0x80 >> (source->bits % 8));
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, &source->addr))
            out->iif = topology->links[topology->addresses[i].link].index;
    return true;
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

bool router_probe_prepare(const struct probe_path *path, struct probe *probe, uint8_t buffer[PROBE_LEN_MAX],
                          struct ip_packet *packet, enum path_sending *result)
{
    const uint32_t own = path->own.index, hosts = path->hosts.index;
    uint32_t len = lower(lower(PROBE_LEN_MAX, path->plaintext_mtu), path->known_mtu);
    len = lower(lower(len, path->own.mtu), path->hosts.mtu);
    probe->len = (uint16_t)MAX(lower(len, probe->is_full_size ? 0 : probe->len),
                               probe->is_notice ? PROBE_NOTICE_LEN : PROBE_LEN_MIN);
    *packet = probe_packet_encode(buffer, &path->source, probe);

    /* If a routing rule gives the hosts another uplink, the probe would say nothing about their path. */
    const bool is_diverted = hosts != own && is_uplink(path->topology, hosts) &&
                             (path->topology->uplink_table_count > 1 || own == 0);
    if (!probe->is_notice && !policy_protects_probe(path->rules, packet))
        *result = SENDING_UNPROTECTED;
    else if (path->plaintext_mtu == 0 || (is_diverted && !probe->is_notice))
        *result = SENDING_UNABLE;
    else if (own == 0) /* The hosts have no route either, so the probe counts as lost. */
        *result = SENDING_YES;
    else if (!is_uplink(path->topology, own) && own != path->tun_index)
        *result = SENDING_NO_UPLINK;
    else
        return true;
    return false;
}

struct echo_request {
    const struct router_check *check;
    const struct addr *target; /* NULL if the request need not be protected */
};

static bool can_send_echo(const struct topology_address *address, enum site_rank rank, const void *context)
{
    const struct echo_request *request = context;
    if (request->target == NULL)
        return request->check->topology->links[address->link].role == LINK_LAN;
    const struct selector echo = {{address->local, 32}, {*request->target, 32}, .protocol = IPPROTO_ICMP};
    return rank != SITE_RANK_UPLINK && rank != SITE_RANK_UNLISTED &&
           router_protects(request->check, &echo, &(struct selector){0});
}

const struct addr *router_probe_echo_source(const struct router_check *check, const struct addr *target,
                                            bool *is_protected)
{
    struct echo_request request = {check, target};
    const struct topology_address *best = site_choice_find(check->topology, AF_INET, can_send_echo, &request);
    *is_protected = best != NULL;
    request.target = NULL;
    if (best == NULL)
        best = site_choice_find(check->topology, AF_INET, can_send_echo, &request);
    return best != NULL ? &best->local : NULL;
}
