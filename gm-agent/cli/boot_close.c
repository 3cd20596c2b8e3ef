#include "gm-agent/cli/boot_close.h"

#include <linux/rtnetlink.h>
#include <stdlib.h>

#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/guard.h"
#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/datapath/policy_build.h"
#include "gm-agent/datapath/xfrm/xfrm_source.h"

enum { CLOSE_TRIES = 3, SWEEP_STEP_MAX = 1 << 16 };

struct inputs {
    struct topology_peers peers;
    struct topology topology;
    struct policy_list rules;
};

/* The boot unit may not connect to the status socket, but a TUN device has a carrier only while it is open. */
static bool user_backend_runs(struct netlink_socket *route, const struct gm_datapath_config *config)
{
    struct link_info link;
    return route != NULL && netlink_link_info(route, config->tun, &link) == E_OK && link.open_tun;
}

/* Without a snapshot, the guard treats every unlisted interface as an uplink, which is safe. */
static err_t install(struct guard *guard, struct netlink_socket *route,
                     const struct gm_datapath_config *config, struct datapath_state state, bool expects_xfrm)
{
    struct inputs *in = calloc(1, sizeof(*in));
    bool changed;
    if (in == NULL)
        return E_NO_MEMORY;
    in->topology.table = RT_TABLE_MAIN;
    IGNORE(guard_read_peers(guard, &in->peers, &changed));
    if (route != NULL)
        IGNORE(topology_read(&in->topology, config, route, &in->peers));
    state.topology = &in->topology;
    state.rules = &in->rules;
    policy_build(&in->rules, &state, config);
    err_t err = guard_apply(guard, &state);
    const char *why = NULL;
    for (unsigned i = 0; i < SWEEP_STEP_MAX && err == E_OK && guard_sweep_flows(guard, &why) == E_AGAIN; i++)
        continue;
    if (why != NULL)
        event(DATAPATH_ERROR, "guard", why);
    if (err == E_OK && route != NULL && expects_xfrm && xfrm_source_at_boot(route, config, &state) != E_OK)
        event(DATAPATH_ERROR, "xfrm",
              "sockets that connect before the agent starts do not get the site address");
    free(in);
    return err;
}

err_t boot_close(const struct gm_datapath_config *config, const struct datapath_state *closed,
                 bool agent_answers, bool expects_xfrm)
{
    struct netlink_socket *route = NULL;
    err_t err = E_IO;
    if (config->fail_open || config->backend == GM_BACKEND_NONE)
        return E_OK;
    IGNORE(netlink_socket_open(&route, NETLINK_ROUTE, 0));
    const bool agent_runs = agent_answers || user_backend_runs(route, config);
    for (unsigned i = 0; i < CLOSE_TRIES && err != E_OK; i++) {
        struct guard *guard = NULL;
        const bool has_policy =
            backend_traits(closed->backend)->outlives_agent && datapath_xfrm_has_policy(config);
        err = guard_open(config, has_policy, &guard);
        if (err == E_OK && !(agent_runs && guard_is_inherited(guard)))
            err = install(guard, route, config, *closed, expects_xfrm);
        guard_free(guard);
    }
    netlink_socket_close(route);
    return err;
}
