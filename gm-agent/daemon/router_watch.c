#include "gm-agent/daemon/router_watch.h"

#include <stdio.h>
#include <string.h>

/* The member needs an address first, and then its interfaces. */
static void find_awaited(const struct router_watch *watch, char out[ROUTER_TEXT_MAX])
{
    char text[ADDR_TEXT_MAX];
    const struct gm_addresses *addresses = watch->ike->addresses;
    const struct gm_config *config = addresses->config;
    const char *name = gm_addresses_missing_name(addresses);
    if (name != NULL)
        snprintf(out, ROUTER_TEXT_MAX, "the address of key server %s", name);
    else if (config->vrf[0] != '\0' && !router_has_device(config->vrf))
        snprintf(out, ROUTER_TEXT_MAX, "the VRF %s", config->vrf);
    else if (watch->ike->lacks_address && config->follows)
        snprintf(out, ROUTER_TEXT_MAX, "a route to the key servers");
    else if (watch->ike->lacks_address)
        snprintf(out, ROUTER_TEXT_MAX, "the local address %s", addr_format(&addresses->local.addr, text));
    else
        router_lacks_device(&config->datapath, datapath_driver_choice(watch->datapath),
                            reconciler_snapshot(watch->datapath->reconciler), out);
}

void router_watch_update_awaited(struct router_watch *watch)
{
    char awaited[ROUTER_TEXT_MAX] = "";
    find_awaited(watch, awaited);
    if (strcmp(awaited, watch->awaited) == 0)
        return;
    if (awaited[0] != '\0')
        event(GM_WAITS, awaited);
    else
        event(GM_WAITS_NO_MORE);
    memcpy(watch->awaited, awaited, sizeof(awaited));
}
