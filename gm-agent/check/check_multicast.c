/* check_multicast.c - checks multicast rekeys, and the routing of the hosts' protected multicast. */
#include <stdio.h>
#include <string.h>

#include "gm-agent/check/subjects.h"

/* A strict filter accepts a key server's multicast only on the interface that leads to that server. */
static void check_rekeys(const struct check *check)
{
    const struct gm_datapath_config *config = check->router.config;
    const struct topology_link *link = check_link_to(check, nullptr, &check->router.server.addr);
    char text[ADDR_TEXT_MAX];
    for (size_t i = 0; i < 1 + config->more_wan_count && link != nullptr && link->role != LINK_WAN; i++)
        if (check_rp_filter(check, gm_config_wan(config, i)) == '1')
            finding_add(
                check->out, FINDING_RP_FILTER_REKEYS,
                "rp_filter drops multicast rekeys from %s because the route to key server %s uses %s: "
                "sysctl -w net/ipv4/conf/%s/rp_filter=2",
                gm_config_wan(config, i), addr_format(&check->router.server.addr, text), link->name,
                gm_config_wan(config, i));
}

/* The second word of a line is a device. */
static bool has_vif(const char *vifs, const char *device)
{
    for (const char *line = strchr(vifs, '\n'); line != nullptr && line[1] != '\0';
         line = strchr(line + 1, '\n')) {
        char name[GM_DEVICE_MAX] = "";
        if (sscanf(line + 1, "%*d %15s", name) == 1 && strcmp(name, device) == 0)
            return true;
    }
    return false;
}

/* True if the router routes its LANs' multicast, but through no interface that would protect it. */
static bool stays_in_site(const struct gm_datapath_config *config, enum gm_backend backend, const char *vifs)
{
    bool lan = false, out = backend_traits(backend)->uses_tun && has_vif(vifs, config->tun);
    for (size_t i = 0; i < config->lan_count; i++)
        lan = lan || has_vif(vifs, config->lan[i]);
    for (size_t i = 0; i < 1 + config->more_wan_count; i++)
        out = out || has_vif(vifs, gm_config_wan(config, i));
    return lan && !out;
}

static void check_vifs(const struct check *check, bool protects)
{
    const struct gm_datapath_config *config = check->router.config;
    const enum gm_backend backend = check->router.backend;
    const char *vifs = check->facts->vifs;
    size_t uplinks = 0;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++)
        uplinks += has_vif(vifs, gm_config_wan(config, i));
    if (uplinks > 1 && backend == GM_BACKEND_XFRM)
        finding_add(check->out, FINDING_MULTICAST_ON_SEVERAL_UPLINKS,
                    "several uplinks route multicast, but xfrm sends protected multicast only through the "
                    "first of them: route it through one uplink, or set backend = \"user\"");
    if (check->facts->scope == CHECK_COMMAND && check->facts->has_dropped_registers)
        finding_add(
            check->out, FINDING_PIM_REGISTER_DROPPED,
            "PIM Register messages have been dropped, because they would carry protected multicast in "
            "cleartext: use a rendezvous point that the ACL protects, or source-specific multicast");
    if (protects && stays_in_site(config, backend, vifs))
        finding_add(check->out, FINDING_MULTICAST_NOT_ROUTED,
                    "protected multicast is not routed through %s, so it does not reach the group: add %s to "
                    "the multicast routing (smcroute, pimd)",
                    config->wan, config->wan);
}

void check_multicast(const struct check *check)
{
    static const struct selector multicast = {.src.addr.family = AF_INET, .dst = {{AF_INET, {224}}, 4}};
    bool named = false;
    for (size_t i = 0; i < check->router.acl_count; i++)
        named = named || (!check->router.acl[i].deny && addr_is_multicast(&check->router.acl[i].dst.addr));
    if (router_protects(&check->router, &multicast, &(struct selector){}))
        check_vifs(check, named);
    if (check->router.rekey_group.family == AF_INET)
        check_rekeys(check);
}
