/* probes.c - the part of a host's data path that sends and records path probes. Each seed has its own process,
 * so the list of hosts is static. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/product/promise/promise.h"

enum { HOSTS_MAX = 64 };

static struct host *hosts[HOSTS_MAX];
static size_t host_count;

struct site_address probes_address(unsigned family, unsigned lan, unsigned router)
{
    const uint8_t ipv6[16] = {0xfd, [7] = (uint8_t)lan, [15] = (uint8_t)(1 + router)};
    struct site_address address = {addr_v4(192, 168, (uint8_t)lan, (uint8_t)(1 + router)), family ? 64 : 24};
    if (family != 0 && addr_from_bytes(&address.addr, (struct bytes){ipv6, sizeof(ipv6)}) != E_OK)
        abort();
    return address;
}

void probes_attach(struct host *host, unsigned families, unsigned lan, unsigned router)
{
    host->site = (struct site){.is_probing = true};
    snprintf(host->site.host_name, sizeof(host->site.host_name), "router-%u-%u", lan, router);
    EACH (family, families) {
        host->site.addresses[family] = probes_address(family, lan, router);
        host->lans[family] = site_address_lan(&host->site.addresses[family]);
        site_add_network(&host->site, &(struct site_network){host->lans[family], SITE_ENCRYPTED});
    }
    for (size_t i = 0; i < host_count; i++)
        if (hosts[i] == host)
            return;
    if (host_count == HOSTS_MAX)
        abort();
    hosts[host_count++] = host;
}

static enum path_sending sending_to(const struct host *host, const struct addr *peer)
{
    const struct addr *source = &host->site.addresses[site_family_index(peer)].addr;
    struct datapath_state state;
    agent_datapath_state(&host->agent, &state);
    if (!host->keys.has_out || source->family == 0)
        return SENDING_UNABLE;
    for (size_t i = 0; i < state.selector_count; i++) {
        const struct selector *entry = &state.selectors[i];
        if ((prefix_has(&entry->src, source) && prefix_has(&entry->dst, peer)) ||
            (prefix_has(&entry->dst, source) && prefix_has(&entry->src, peer)))
            return entry->deny ? SENDING_UNPROTECTED : host->lacks_uplink ? SENDING_NO_UPLINK : SENDING_YES;
    }
    return SENDING_UNPROTECTED;
}

static void transmit(const struct host *from, const struct probe *probe)
{
    size_t family = site_family_index(&probe->peer);
    for (size_t i = 0; i < host_count; i++) {
        struct host *to = hosts[i];
        if (!prefix_has(&to->lans[family], &probe->peer) ||
            (from->ops->carries != NULL && !from->ops->carries(from, to, probe)) ||
            !host_accepts(to, from->keys.out))
            continue;
        if (probe->is_notice)
            replay_receive_notice(from, to, probe);
        if (probe->is_notice || to->arrival_count == PROBE_ARRIVAL_MAX)
            continue;
        to->arrivals[to->arrival_count] = *probe;
        to->arrivals[to->arrival_count++].peer = from->site.addresses[family].addr;
    }
}

void probes_complete(struct host *host, struct probe_round *round)
{
    for (size_t i = 0; i < round->request_count; i++) {
        struct probe *probe = &round->requests[i];
        if (probe->is_full_size || probe->len > PROBES_FULL_LEN)
            probe->len = PROBES_FULL_LEN;
        round->results[i] = sending_to(host, &probe->peer);
        if (round->results[i] == SENDING_YES || (probe->is_notice && host->keys.has_out))
            transmit(host, probe);
    }
    round->is_listening = true;
    round->arrival_count = host->arrival_count;
    memcpy(round->arrivals, host->arrivals, host->arrival_count * sizeof(host->arrivals[0]));
    host->arrival_count = 0;
    if (host->ops->probed != NULL)
        host->ops->probed(host, round);
}
