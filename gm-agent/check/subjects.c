#include "gm-agent/check/subjects.h"

#include <sys/param.h>

const struct topology_link *check_link_to(const struct check *check, const struct addr *src,
                                          const struct addr *dst)
{
    const struct topology *topology = check->router.topology;
    const struct addr any = {.family = dst->family};
    const struct route_query query = {src != nullptr ? *src : any, *dst, .vrf = topology->vrf_index};
    struct table_route route;
    if (addr_equal(dst, &any) || !check->facts->find_route(&query, &route))
        return nullptr;
    return topology_find_index(topology, route.index);
}

/* The kernel uses the larger of the two values. */
char check_rp_filter(const struct check *check, const char *device)
{
    return (char)MAX(check->facts->all.rp_filter, facts_device(check->facts, device)->rp_filter);
}

bool check_a_lan_forwards(const struct check *check)
{
    for (size_t i = 0; i < check->router.config->lan_count; i++)
        if (facts_device(check->facts, check->router.config->lan[i])->forwarding > '0')
            return true;
    return false;
}

bool check_protects_lan(const struct check *check, const char *lan)
{
    const struct selector sent = {.src = router_network(check->router.topology, lan),
                                  .dst.addr.family = AF_INET};
    return router_protects(&check->router, &sent, &(struct selector){});
}

/* With "xfrm", outbound packets show the first listed uplink that is up, whichever uplink they take.
 * If none is up, they show the one with the preferred default route. */
const char *check_shown_uplink(const struct check *check, const char *uplink)
{
    const struct topology *topology = check->router.topology;
    if (check->router.backend != GM_BACKEND_XFRM)
        return uplink;
    for (size_t i = 0; i <= check->router.config->more_wan_count; i++) {
        const struct topology_link *link = topology_find(topology, gm_config_wan(check->router.config, i));
        if (link != nullptr && link->up)
            return link->name;
    }
    const struct topology_link *preferred = topology_find_index(topology, topology->default_route[0].index);
    return preferred != nullptr && preferred->role == LINK_TRANSIT ? preferred->name : uplink;
}
