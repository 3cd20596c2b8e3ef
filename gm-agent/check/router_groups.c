/* router_groups.c - multicast: rekeys that come to a group, and that of hosts, which the policy protects. */
#include <stdio.h>
#include <string.h>

#include "gm-agent/check/router_checks.h"

enum { VIF_TEXT_MAX = 4096 };

/* A strict filter takes a key server's multicast only from where unicast to it goes. */
static void ask_filter(const struct router_check *check)
{
    const struct gm_datapath_config *config = check->config;
    const struct topology_link *link = router_link_to(check->topology, NULL, &check->server.addr);
    char text[ADDR_TEXT_MAX];
    for (size_t i = 0; i < 1 + config->more_wan_count && link != NULL && link->role != LINK_WAN; i++)
        if (router_filters_strictly(gm_config_wan(config, i)))
            router_say(check->out,
                       "rp_filter drops multicast rekeys from %s because the route to key server %s uses %s: "
                       "sysctl -w net/ipv4/conf/%s/rp_filter=2",
                       gm_config_wan(config, i), addr_format(&check->server.addr, text), link->name,
                       gm_config_wan(config, i));
}

/* The second word of a line is a device. */
static bool has_vif(const char *vifs, const char *device)
{
    for (const char *line = strchr(vifs, '\n'); line != NULL && line[1] != '\0';
         line = strchr(line + 1, '\n')) {
        char name[GM_DEVICE_MAX] = "";
        if (sscanf(line + 1, "%*d %15s", name) == 1 && strcmp(name, device) == 0)
            return true;
    }
    return false;
}

bool router_groups_stay(const struct gm_datapath_config *config, enum gm_backend backend, const char *vifs)
{
    bool lan = false, out = backend_traits(backend)->uses_tun && has_vif(vifs, config->tun);
    for (size_t i = 0; i < config->lan_count; i++)
        lan = lan || has_vif(vifs, config->lan[i]);
    for (size_t i = 0; i < 1 + config->more_wan_count; i++)
        out = out || has_vif(vifs, gm_config_wan(config, i));
    return lan && !out;
}

static void look_at_vifs(const struct gm_datapath_config *config, enum gm_backend backend, bool protects,
                         struct router_report *out)
{
    char vifs[VIF_TEXT_MAX] = "";
    FILE *file = fopen("/proc/net/ip_mr_vif", "re");
    size_t len = file != NULL ? fread(vifs, 1, sizeof(vifs) - 1, file) : 0;
    if (file != NULL)
        fclose(file);
    vifs[len] = '\0';
    size_t uplinks = 0;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++)
        uplinks += has_vif(vifs, gm_config_wan(config, i));
    if (uplinks > 1 && backend == GM_BACKEND_XFRM)
        router_say(out,
                   "several uplinks route multicast, but xfrm sends protected multicast only through the "
                   "first of them: route it through one uplink, or set backend = \"user\"");
    if (protects && router_groups_stay(config, backend, vifs))
        router_find(out, FINDING_RISK,
                    "protected multicast is not routed through %s, so it does not reach the group: add %s to "
                    "the multicast routing (smcroute, pimd)",
                    config->wan, config->wan);
}

void router_look_groups(const struct router_check *check)
{
    static const struct selector multicast = {.src.addr.family = AF_INET, .dst = {{AF_INET, {224}}, 4}};
    bool named = false;
    for (size_t i = 0; i < check->acl_count; i++)
        named = named || (!check->acl[i].deny && addr_is_multicast(&check->acl[i].dst.addr));
    if (router_protects(check, &multicast, &(struct selector){0}))
        look_at_vifs(check->config, check->backend, named, check->out);
    if (check->rekey_group.family == AF_INET)
        ask_filter(check);
}
