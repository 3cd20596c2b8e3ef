#include "gm-agent/router/router.h"

#include <net/if.h>
#include <stdio.h>

#include "gm-agent/host/interface.h"

bool router_has_device(const char *name)
{
    return if_nametoindex(name) != 0;
}

/* One uplink that is there and has an address is enough. */
static bool lacks_uplink(const struct gm_datapath_config *config, char out[ROUTER_TEXT_MAX])
{
    bool there = false, needs_address = config->backend == GM_BACKEND_XFRM && config->address.family == 0;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++) {
        const char *name = gm_config_wan(config, i);
        if (!router_has_device(name))
            continue;
        if (!needs_address || interface_ipv4(name, &(struct prefix){0}))
            return false;
        if (!there)
            snprintf(out, ROUTER_TEXT_MAX, "an IPv4 address on the WAN interface %s", name);
        there = true;
    }
    if (!there)
        snprintf(out, ROUTER_TEXT_MAX, "the WAN interface %s", config->wan);
    return true;
}

bool router_lacks_device(const struct gm_datapath_config *config, char out[ROUTER_TEXT_MAX])
{
    if (config->backend == GM_BACKEND_NONE)
        return false;
    if (lacks_uplink(config, out))
        return true;
    for (size_t i = 0; i < config->lan_count; i++)
        if (!router_has_device(config->lan[i])) {
            snprintf(out, ROUTER_TEXT_MAX, "the LAN interface %s", config->lan[i]);
            return true;
        }
    return false;
}

bool router_has_a_way(const struct gm_datapath_config *config)
{
    char text[ROUTER_TEXT_MAX];
    bool lan = config->lan_count == 0 || config->backend == GM_BACKEND_NONE;
    for (size_t i = 0; i < config->lan_count; i++)
        lan = lan || router_has_device(config->lan[i]);
    return lan && (config->backend == GM_BACKEND_NONE || !lacks_uplink(config, text));
}
