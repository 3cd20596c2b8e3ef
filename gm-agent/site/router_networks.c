#include "gm-agent/site/router_networks.h"

#include <netinet/in.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/packet/policy.h"
#include "proto/group/coverage.h"

enum {
    COMPARISONS_MAX = 100000, /* for one network */
    LISTED_ROUTES_MAX = 256,
    SEARCH_COMPARISONS_MAX = 400000, /* for all further routes together */
    CONNECTED_MAX = 16,              /* LAN networks that are ruled out as destinations */
};

static bool stop(void *context, const struct coverage_region *region)
{
    (void)context;
    (void)region;
    return false;
}

static const struct selector multicast[] = {
    {.src.addr.family = AF_INET, .dst = {{AF_INET, {224}}, 4}},
    {.src.addr.family = AF_INET6, .dst = {{AF_INET6, {0xff}}, 8}},
};

static bool is_multicast(const struct selector *entry)
{
    return prefix_covers(&multicast[0].dst, &entry->dst) || prefix_covers(&multicast[1].dst, &entry->dst);
}

static bool is_tunnel(const struct selector *entry)
{
    return entry->protocol == IPPROTO_GRE || entry->protocol == IPPROTO_IPIP ||
           entry->protocol == IPPROTO_IPV6;
}

static bool permits_only(const struct router_check *check, bool (*is_kind)(const struct selector *entry))
{
    for (size_t i = 0; i < check->acl_count; i++)
        if (!check->acl[i].deny && !is_kind(&check->acl[i]))
            return false;
    return true;
}

/* Selects the packets to connected LANs, which cross no uplink. The last place is kept for the sender's network.
 * Routed networks are left out, because a summary route may include other sites. */
static size_t select_local(const struct topology *topology, const struct prefix *sender,
                           struct selector out[CONNECTED_MAX])
{
    size_t count = 0;
    for (size_t i = 0; i < topology->address_count && count < CONNECTED_MAX; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        if ((link->role == LINK_LAN || link->on_lan) && !address->spans_sites &&
            address->local.family == sender->addr.family &&
            (count < CONNECTED_MAX - 1 || prefix_covers(&address->network, sender)))
            out[count++] = (struct selector){.src.addr.family = sender->addr.family, .dst = address->network};
    }
    return count;
}

/* Subtracts from the ACL the first deny_count local deny entries, multicast, local traffic, and all packets from other
 * networks or from own, which may be NULL. Looks for a remainder. A search that runs out of comparisons counts as
 * finding one. */
static bool encrypts_some(const struct router_check *check, const struct prefix *network,
                          const struct prefix *own, size_t deny_count, struct coverage_walk *walk)
{
    struct selector ignored[GM_DENY_MAX + CONNECTED_MAX + ARRAY_LEN(multicast) + 2 + POLICY_EVERYTHING];
    size_t count = 0;
    for (; count < deny_count; count++) {
        ignored[count] = check->config->deny[count];
        ignored[count].deny = false;
    }
    for (size_t i = 0; i < ARRAY_LEN(multicast) && !permits_only(check, is_multicast); i++)
        ignored[count++] = multicast[i];
    count += select_local(check->topology, network, &ignored[count]);
    if (own != NULL)
        ignored[count++] = (struct selector){*own, .dst.addr.family = own->addr.family};
    ignored[count++] = (struct selector){*network, .dst.addr.family = network->addr.family, .deny = true};
    for (size_t i = 0; i < POLICY_EVERYTHING; i++)
        ignored[count++] = policy_everything[i];
    return !coverage_subtract((struct coverage_acl){check->acl, check->acl_count},
                              (struct coverage_acl){ignored, count}, walk);
}

static bool has_source_within(const struct selector *entries, size_t count, const struct prefix *network)
{
    for (size_t i = 0; i < count; i++)
        if (entries[i].src.bits > network->bits && prefix_covers(network, &entries[i].src))
            return true;
    return false;
}

/* Halves the network until all entries treat its hosts alike. The depth is at most that of an address. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static bool encrypts_all(const struct router_check *check, const struct prefix *network,
                         struct coverage_walk *walk)
{
    const struct gm_datapath_config *config = check->config;
    if (!has_source_within(check->acl, check->acl_count, network) &&
        !has_source_within(config->deny, config->deny_count, network))
        return encrypts_some(check, network, NULL, config->deny_count, walk) && walk->budget >= 0;
    struct prefix low = {network->addr, (uint8_t)(network->bits + 1)}, high = low;
    high.addr.bytes[network->bits / 8] |= (uint8_t)(0x80 >> (network->bits % 8));
    return encrypts_all(check, &low, walk) && encrypts_all(check, &high, walk);
}

/* Tests a network, less the router's address if own is not NULL. */
static enum protection protection_of(const struct router_check *check, const struct prefix *network,
                                     const struct prefix *own)
{
    struct coverage_walk walk = {stop, NULL, COMPARISONS_MAX};
    if (!encrypts_some(check, network, own, check->config->deny_count, &walk))
        return PROTECTS_NO_HOST;
    return encrypts_all(check, network, &walk) ? PROTECTS_ALL_HOSTS : PROTECTS_SOME_HOSTS;
}

bool router_networks_protect(const struct router_check *check, const struct addr *host)
{
    return protection_of(check, &(struct prefix){*host, (uint8_t)(8 * addr_len(host))}, NULL) !=
           PROTECTS_NO_HOST;
}

/* Returns count if the network is not listed yet. */
static size_t position_of(const struct local_networks *networks, const struct prefix *network)
{
    size_t i = 0;
    while (i < networks->count && !prefix_equal(&networks->list[i].prefix, network))
        i++;
    return i;
}

/* Returns true if the network has protected hosts. own is the router's address in it, or NULL if that counts as a
 * host's. */
static bool add(const struct router_check *check, const struct prefix *network, const struct prefix *own,
                struct local_networks *out)
{
    const size_t i = position_of(out, network);
    if (i == ROUTER_NETWORK_MAX) {
        out->incomplete = true;
        return false;
    }
    struct local_network *entry = &out->list[i];
    if (i == out->count) {
        struct coverage_walk walk = {stop, NULL, COMPARISONS_MAX};
        const bool router_only = own != NULL && prefix_equal(own, network);
        own = router_only ? NULL : own;
        *entry = (struct local_network){*network, protection_of(check, network, own), router_only, ""};
        out->count++;
        if (entry->protection == PROTECTS_NO_HOST && check->config->deny_count != 0 &&
            encrypts_some(check, network, own, 0, &walk))
            out->denied_locally = true;
    }
    return entry->protection != PROTECTS_NO_HOST && !entry->router_only;
}

/* What the addresses and routes show about the LANs. */
struct lan_survey {
    bool has_network;
    bool reaches_hosts;               /* A LAN with a protected network is up. */
    const struct topology_link *down; /* One with a protected network that is not. */
};

static void survey_lan(struct lan_survey *survey, const struct topology_link *link, bool is_protected)
{
    survey->has_network = true;
    if (is_protected && (link == NULL || link->running))
        survey->reaches_hosts = true;
    else if (is_protected)
        survey->down = link;
}

static bool overlaps_permit(const struct router_check *check, const struct prefix *network)
{
    for (const struct selector *entry = check->acl; entry < check->acl + check->acl_count; entry++)
        if (!entry->deny && (prefix_covers(&entry->src, network) || prefix_covers(network, &entry->src)))
            return true;
    return false;
}

/* Lists the first routes. The others are only searched until a protected network is reachable. */
static void survey_routes(const struct router_check *check, const struct lan_routes *routes,
                          struct lan_survey *survey, struct local_networks *out)
{
    struct coverage_walk walk = {stop, NULL, SEARCH_COMPARISONS_MAX};
    for (size_t i = 0; i < routes->count && (i < LISTED_ROUTES_MAX || !survey->reaches_hosts); i++) {
        const struct prefix *network = &routes->networks[i];
        const bool listed =
            i < LISTED_ROUTES_MAX || (overlaps_permit(check, network) &&
                                      encrypts_some(check, network, NULL, check->config->deny_count, &walk));
        walk.budget -= (int64_t)check->acl_count;
        if (walk.budget < 0) {
            out->incomplete = true;
            return;
        }
        if (listed)
            survey_lan(survey, topology_find_index(check->topology, routes->indexes[i]),
                       add(check, network, NULL, out));
    }
}

static bool is_internal(const struct topology_link *link)
{
    return topology_is_local(link) && link->role != LINK_PEER && !link->loopback;
}

/* Uses the room that the networks of the listed LANs have left. */
static void add_unlisted(const struct router_check *check, struct local_networks *out)
{
    const struct topology *topology = check->topology;
    for (size_t i = 0; i < topology->address_count && out->count < ROUTER_NETWORK_MAX; i++) {
        const struct prefix *network = &topology->addresses[i].network;
        const struct topology_link *link = &topology->links[topology->addresses[i].link];
        if (!is_internal(link) || position_of(out, network) < out->count)
            continue;
        struct local_network *entry = &out->list[out->count++];
        *entry = (struct local_network){*network, .protection = protection_of(check, network, NULL)};
        snprintf(entry->unlisted_link, sizeof(entry->unlisted_link), "%s", link->name);
    }
}

/* A LAN needs no address if it is a bridge port or a trunk whose hosts are behind an unlisted interface, or if it
 * carries the virtual MAC of a VRRP standby. */
static const struct topology_link *find_empty_lan(const struct router_check *check,
                                                  const struct lan_routes *routes)
{
    const struct topology *topology = check->topology;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        if (is_internal(link) && link->running &&
            protection_of(check, &address->network, NULL) != PROTECTS_NO_HOST)
            return NULL;
    }
    for (size_t i = 0; i < topology->link_count && !routes->has_macvlan; i++)
        if (topology->links[i].role == LINK_LAN && topology->links[i].running)
            return &topology->links[i];
    return NULL;
}

void router_networks_find(const struct router_check *check, const struct lan_routes *routes,
                          struct local_networks *out)
{
    const struct topology *topology = check->topology;
    const bool has_lans = check->config->lan_count != 0;
    struct lan_survey survey = {0};
    out->router_is_host = !has_lans || permits_only(check, is_tunnel);
    out->count = 0;
    out->incomplete = routes->incomplete;
    out->denied_locally = false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        const struct prefix local = {address->local, (uint8_t)(8 * addr_len(&address->local))};
        const struct prefix *own = out->router_is_host ? NULL : &local;
        if (link->role == LINK_LAN || link->on_lan)
            survey_lan(&survey, link, add(check, &address->network, own, out));
        else if (!has_lans && link->role == LINK_STUB && is_internal(link))
            add(check, &address->network, own, out);
        else if (link->role != LINK_PEER &&
                 (!has_lans || (link->loopback && protection_of(check, &local, NULL) != PROTECTS_NO_HOST)))
            add(check, &local, own, out);
    }
    out->connected_count = out->count;
    survey_routes(check, routes, &survey, out);
    if (has_lans)
        add_unlisted(check, out);
    const struct topology_link *down = survey.reaches_hosts || out->incomplete ? NULL : survey.down;
    const struct topology_link *empty = survey.has_network ? NULL : find_empty_lan(check, routes);
    snprintf(out->down_lan, sizeof(out->down_lan), "%s", down != NULL ? down->name : "");
    snprintf(out->empty_lan, sizeof(out->empty_lan), "%s", empty != NULL ? empty->name : "");
}

bool router_networks_unprotected(const struct local_networks *networks)
{
    bool found = false;
    for (const struct local_network *n = networks->list; n < networks->list + networks->count; n++) {
        if (n->unlisted_link[0] != '\0')
            continue;
        if (n->protection != PROTECTS_NO_HOST && !n->router_only)
            return false;
        found = found || n->protection == PROTECTS_NO_HOST;
    }
    return found;
}

const char *router_networks_text(const struct local_networks *networks, enum protection protection,
                                 char out[NETWORKS_TEXT_MAX])
{
    char text[PREFIX_TEXT_MAX];
    size_t len = 0;
    unsigned omitted = 0;
    out[0] = '\0';
    for (const struct local_network *n = networks->list; n < networks->list + networks->count; n++) {
        if (n->protection != protection)
            continue;
        const char *separator = n->unlisted_link[0] != '\0' ? " on " : "";
        prefix_format(&n->prefix, text);
        if (len + strlen(text) + strlen(n->unlisted_link) + sizeof(",  on  and 999 more") > NETWORKS_TEXT_MAX)
            omitted++;
        else
            len += (size_t)snprintf(out + len, NETWORKS_TEXT_MAX - len, "%s%s%s%s", len != 0 ? ", " : "",
                                    text, separator, n->unlisted_link);
    }
    if (omitted != 0)
        snprintf(out + len, NETWORKS_TEXT_MAX - len, " and %u more", omitted);
    return out;
}

const char *protection_label(enum protection protection, bool encrypts)
{
    static const char *const labels[PROTECTION_COUNT] = {"Not encrypted", "Partly encrypted", "Encrypted"};
    static const char *const planned[PROTECTION_COUNT] = {"Not encrypted", "Partly in ACL", "In the ACL"};
    return encrypts ? labels[protection] : planned[protection];
}
