#include "gm-agent/site/router_site.h"

#include <stdio.h>
#include <stdlib.h>

#include "gm-agent/host/site_choice.h"

struct ranked_network {
    struct site_network network;
    int rank; /* The highest are omitted first. */
};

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

struct search {
    const struct router_check *check;
    enum site_rank last_rank;
    const struct topology_address *lan; /* the best LAN address, once it is known */
};

/* An ACL may protect loopback addresses only towards a management network, where no other site would hear them. */
static bool reaches_as_far(const struct router_check *check, const struct addr *source,
                           const struct addr *lan)
{
    const struct prefix host = {*source, (uint8_t)(8 * addr_len(source))};
    for (const struct selector *entry = check->acl; entry < check->acl + check->acl_count; entry++)
        if (!entry->deny && prefix_has(&entry->src, lan) && !addr_is_multicast(&entry->dst.addr) &&
            !router_protects(check, &(struct selector){host, .dst = entry->dst}, &(struct selector){0}))
            return false;
    return true;
}

/* The deny entries of a multihop routing session name the loopback addresses of both routers. */
static bool is_denied_alone(const struct selector *entries, size_t count, const struct addr *source,
                            const struct addr *lan)
{
    for (const struct selector *entry = entries; entry < entries + count; entry++)
        if (entry->deny && entry->protocol == 0 && prefix_has(&entry->src, source) &&
            !prefix_has(&entry->src, lan))
            return true;
    return false;
}

static bool can_probe(const struct topology_address *address, enum site_rank rank, const void *context)
{
    const struct search *search = context;
    const bool is_loopback = rank == SITE_RANK_LOOPBACK;
    const struct router_check *check = search->check;
    const struct addr *own = &address->local, *lan = search->lan != NULL ? &search->lan->local : NULL;
    if (is_loopback && lan != NULL &&
        (!reaches_as_far(check, own, lan) || is_denied_alone(check->acl, check->acl_count, own, lan) ||
         is_denied_alone(check->config->deny, check->config->deny_count, own, lan)))
        return false;
    return rank <= search->last_rank && router_networks_protect(search->check, &address->local);
}

static bool is_protected_lan(const struct topology_address *address, enum site_rank rank, const void *check)
{
    return (rank == SITE_RANK_LAN || rank == SITE_RANK_TRANSIT) &&
           router_networks_protect(check, &address->local);
}

const struct topology_address *router_site_address(const struct router_check *check,
                                                   const struct local_networks *networks, uint8_t family)
{
    const struct search search = {check, networks->router_is_host ? SITE_RANK_UPLINK : SITE_RANK_TRANSIT,
                                  site_choice_find(check->topology, family, is_protected_lan, check)};
    return site_choice_find(check->topology, family, can_probe, &search);
}

/* The prefix length tells the key servers which routers form one site. */
static struct site_address describe_address(const struct router_check *check,
                                            const struct topology_address *address)
{
    if (address == NULL)
        return (struct site_address){0};
    const struct site_address *configured = &check->config->site_address[site_family_index(&address->local)];
    if (address->is_configured && configured->bits != 0)
        return *configured;
    const bool is_lan = check->topology->links[address->link].role == LINK_LAN && !address->spans_sites;
    return (struct site_address){address->local,
                                 is_lan ? address->network.bits : (uint8_t)(8 * addr_len(&address->local))};
}

void router_site_describe(const struct router_check *check, const struct local_networks *networks,
                          struct site *out)
{
    add_networks(networks, out);
    out->addresses[0] = describe_address(check, router_site_address(check, networks, AF_INET));
    out->addresses[1] = describe_address(check, router_site_address(check, networks, AF_INET6));
}

static bool is_configured(const struct topology_address *address, enum site_rank rank, const void *context)
{
    (void)rank;
    (void)context;
    return address->is_configured;
}

bool router_site_problem(const struct router_check *check, const struct local_networks *networks,
                         size_t family, char out[ROUTER_TEXT_MAX])
{
    const struct addr *configured = &check->config->site_address[family].addr;
    const char *fault = NULL;
    char text[ADDR_TEXT_MAX];
    struct site site = {0};
    if (configured->family != 0 &&
        site_choice_find(check->topology, configured->family, is_configured, NULL) == NULL)
        fault = "is not assigned to any of this agent's interfaces";
    else if (configured->family != 0 && check->acl_count != 0 && !router_networks_protect(check, configured))
        fault = "is not inside the ACL";
    if (fault != NULL) {
        snprintf(out, ROUTER_TEXT_MAX, "datapath.site_address %s %s, so it is not used",
                 addr_format(configured, text), fault);
        return true;
    }
    const struct topology_address *chosen =
        router_site_address(check, networks, family != 0 ? AF_INET6 : AF_INET);
    if (chosen != NULL && site_choice_rank(check->topology, chosen) == SITE_RANK_TRANSIT) {
        snprintf(out, ROUTER_TEXT_MAX, "the site address %s is on a transit link, which is often not routed",
                 addr_format(&chosen->local, text));
        return true;
    }
    router_site_describe(check, networks, &site);
    if (!site_lacks_address(&site, family) || networks->down_lan[0] != '\0')
        return false;
    snprintf(out, ROUTER_TEXT_MAX,
             "no LAN or loopback has an %s address inside the ACL, so this site's paths are not checked",
             family != 0 ? "IPv6" : "IPv4");
    return true;
}
