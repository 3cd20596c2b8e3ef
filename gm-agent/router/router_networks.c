#include "gm-agent/router/router_networks.h"

#include <stdio.h>

#include "gm-agent/datapath/packet/policy.h"
#include "proto/group/coverage.h"

enum { COMPARISONS_MAX = 100000 }; /* for one network */

static bool stop(void *context, const struct coverage_region *region)
{
    (void)context;
    (void)region;
    return false;
}

/* Subtracts from the ACL the first deny_count local deny entries and all packets from other networks, and looks for
 * a remainder. A search that runs out of comparisons counts as finding one. */
static bool encrypts_some(const struct router_check *check, const struct prefix *network, size_t deny_count,
                          struct coverage_walk *walk)
{
    struct selector ignored[GM_DENY_MAX + 1 + POLICY_EVERYTHING];
    size_t count = 0;
    for (; count < deny_count; count++) {
        ignored[count] = check->config->deny[count];
        ignored[count].deny = false;
    }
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
        return encrypts_some(check, network, config->deny_count, walk) && walk->budget >= 0;
    struct prefix low = {network->addr, (uint8_t)(network->bits + 1)}, high = low;
    high.addr.bytes[network->bits / 8] |= (uint8_t)(0x80 >> (network->bits % 8));
    return encrypts_all(check, &low, walk) && encrypts_all(check, &high, walk);
}

static void add(const struct router_check *check, const struct prefix *network, bool if_protected,
                struct local_networks *out)
{
    for (size_t i = 0; i < out->count; i++)
        if (prefix_equal(&out->list[i].prefix, network))
            return;
    if (out->count == ROUTER_NETWORK_MAX) {
        out->incomplete = true;
        return;
    }
    struct coverage_walk walk = {stop, NULL, COMPARISONS_MAX};
    enum protection protection = PROTECTS_NO_HOST;
    if (encrypts_some(check, network, check->config->deny_count, &walk))
        protection = encrypts_all(check, network, &walk) ? PROTECTS_ALL_HOSTS : PROTECTS_SOME_HOSTS;
    else if (if_protected)
        return;
    else if (check->config->deny_count != 0 && encrypts_some(check, network, 0, &walk))
        out->denied_locally = true;
    out->list[out->count++] = (struct local_network){*network, protection};
}

void router_networks_find(const struct router_check *check, const struct lan_routes *routes,
                          struct local_networks *out)
{
    const struct topology *topology = check->topology;
    const bool has_lans = check->config->lan_count != 0;
    out->count = 0;
    out->incomplete = routes->incomplete;
    out->denied_locally = false;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct topology_address *address = &topology->addresses[i];
        const struct topology_link *link = &topology->links[address->link];
        const struct prefix own = {address->local, (uint8_t)(8 * addr_len(&address->local))};
        if (link->role == LINK_LAN || link->on_lan ||
            (!has_lans && link->role == LINK_STUB && !link->loopback))
            add(check, &address->network, false, out);
        else if (link->role != LINK_PEER && (link->loopback || !has_lans))
            add(check, &own, has_lans, out);
    }
    for (size_t i = 0; i < routes->count; i++)
        add(check, &routes->networks[i], false, out);
}

bool router_networks_unprotected(const struct local_networks *networks)
{
    for (size_t i = 0; i < networks->count; i++)
        if (networks->list[i].protection != PROTECTS_NO_HOST)
            return false;
    return networks->count != 0 && !networks->incomplete;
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
        if (len + PREFIX_TEXT_MAX + sizeof(",  and 999 more") > NETWORKS_TEXT_MAX)
            omitted++;
        else
            len += (size_t)snprintf(out + len, NETWORKS_TEXT_MAX - len, "%s%s", len != 0 ? ", " : "",
                                    prefix_format(&n->prefix, text));
    }
    if (omitted != 0)
        snprintf(out + len, NETWORKS_TEXT_MAX - len, " and %u more", omitted);
    return out;
}

const char *protection_label(enum protection protection)
{
    static const char *const labels[PROTECTION_COUNT] = {"Not encrypted", "Partly encrypted", "Encrypted"};
    return labels[protection];
}
