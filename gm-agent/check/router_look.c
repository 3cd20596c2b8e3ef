/* router_look.c - checks kernel settings, interfaces and the configuration against protected traffic. */
#include <stdio.h>
#include <unistd.h>

#include "gm-agent/check/router_checks.h"
#include "gm-agent/datapath/packet/policy.h"
#include "gm-agent/datapath/packet/selector_text.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"
#include "gm-agent/host/sysctl.h"

static char setting_of(const char *device, const char *name)
{
    char path[96];
    snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/%s", device, name);
    return sysctl_get(path);
}

/* The kernel uses the larger of the two values. */
bool router_filters_strictly(const char *device)
{
    const char all = setting_of("all", "rp_filter"), own = setting_of(device, "rp_filter");
    return (all > own ? all : own) == '1';
}

bool router_protects_lan(const struct router_check *check, const char *lan)
{
    const struct selector sent = {.src = router_network(check->topology, lan), .dst.addr.family = AF_INET};
    return router_protects(check, &sent, &(struct selector){0});
}

bool router_wan_is_routed(const struct topology *topology)
{
    for (const struct topology_link *link = topology->links; link < topology->links + topology->link_count;
         link++)
        if (link->role == LINK_WAN && (link->has_route[0] || link->has_route[1]))
            return true;
    return false;
}

static bool a_lan_forwards(const struct gm_datapath_config *config)
{
    for (size_t i = 0; i < config->lan_count; i++)
        if (setting_of(config->lan[i], "forwarding") > '0')
            return true;
    return false;
}

static void look_at_forwarding(const struct router_check *check)
{
    const struct gm_datapath_config *config = check->config;
    struct router_report *out = check->out;
    if (setting_of("all", "forwarding") == '0' && !a_lan_forwards(config)) {
        router_say(out, "net.ipv4.ip_forward is 0, so LAN traffic is not forwarded: set "
                        "datapath.enable_forwarding = true in gm-agent.conf");
        return;
    }
    for (size_t i = 0; i < config->lan_count; i++)
        if (setting_of(config->lan[i], "forwarding") == '0')
            router_find(out, router_protects_lan(check, config->lan[i]) ? FINDING_LOSES : FINDING_ADVICE,
                        "net.ipv4.conf.%s.forwarding is 0, so traffic from that interface is not forwarded: "
                        "sysctl -w net/ipv4/conf/%s/forwarding=1",
                        config->lan[i], config->lan[i]);
}

/* A LAN with a default route has another gateway, for which this router is only a host. */
static bool is_gateway(const struct topology *topology, bool ipv6)
{
    bool has_lan = false, has_uplink = false;
    for (size_t i = 0; i < topology->address_count; i++)
        has_lan |= topology->links[topology->addresses[i].link].role == LINK_LAN &&
                   (topology->addresses[i].local.family == AF_INET6) == ipv6;
    for (size_t i = 0; i < topology->link_count; i++)
        has_uplink |= topology->links[i].has_route[ipv6];
    return has_lan && has_uplink && !topology->lan_has_default[ipv6];
}

static bool forwards(const struct gm_datapath_config *config, bool ipv6)
{
    return ipv6 ? sysctl_is_on("/proc/sys/net/ipv6/conf/all/forwarding") : a_lan_forwards(config);
}

bool router_forwards_dual_stack(const struct gm_datapath_config *config)
{
    static struct topology topology;
    router_read_topology(&topology, config);
    return topology.vrf_index == 0 && is_gateway(&topology, false) && is_gateway(&topology, true) &&
           forwards(config, false) && forwards(config, true);
}

/* True if the site routes a family for which the agent does not enable forwarding, and nobody has chosen that. */
static bool is_family_left_out(const struct router_check *check, bool ipv6)
{
    const struct gm_datapath_config *config = check->config;
    const uint8_t family = ipv6 ? AF_INET6 : AF_INET;
    return config->enable_forwarding && !config->is_dual_stack_chosen && check->acl_count != 0 &&
           !policy_acl_has_family(check->acl, check->acl_count, family) &&
           !policy_acl_has_family(config->fail_close_allow, config->fail_close_allow_count, family) &&
           is_gateway(check->topology, ipv6);
}

static void look_at_omitted_family(const struct router_check *check, bool ipv6)
{
    if (is_family_left_out(check, ipv6) && !forwards(check->config, ipv6))
        router_find(check->out, FINDING_RISK,
                    "IPv%d is not forwarded, because the ACL has no entry for it: %s to forward it in "
                    "cleartext, or set datapath.forward_dual_stack = false, and restart the agent",
                    ipv6 ? 6 : 4,
                    ipv6 && check->topology->vrf_index != 0
                        ? "set net.ipv6.conf.all.forwarding = 1 in sysctl.d"
                        : "set datapath.forward_dual_stack = true");
}

void router_look_next_boot(const struct router_check *check)
{
    for (int ipv6 = 0; ipv6 <= (check->topology->vrf_index == 0); ipv6++)
        if (is_family_left_out(check, ipv6) && forwards(check->config, ipv6))
            router_say(
                check->out,
                "IPv%d forwarding ends at the next boot unless another program enables it, because the "
                "ACL has no entry for it: set datapath.forward_dual_stack = true",
                ipv6 ? 6 : 4);
}

static void look_at_uplinks(const struct router_check *check)
{
    const struct gm_datapath_config *config = check->config;
    const struct topology *topology = check->topology;
    struct router_report *out = check->out;
    const bool routed = router_wan_is_routed(topology);
    const char *unlisted = NULL;
    size_t uplinks = 1 + config->more_wan_count;
    for (size_t i = 0; i < topology->link_count; i++) {
        const struct topology_link *link = &topology->links[i];
        if (link->role != LINK_TRANSIT)
            continue;
        unlisted = unlisted != NULL ? unlisted : link->name;
        uplinks += link->up;
        if (uplinks > XFRM_UPLINK_MAX && check->backend == GM_BACKEND_XFRM)
            router_find(out, FINDING_DROPS,
                        "xfrm serves only %d uplinks, so protected traffic is dropped on the others: "
                        "add those that must carry it to datapath.wan",
                        XFRM_UPLINK_MAX);
        if (link->has_route[0] && (!routed || link->index == topology->default_route[0].index) &&
            setting_of(link->name, "forwarding") == '0' && a_lan_forwards(config))
            router_find(out, FINDING_BLOCKS,
                        "the uplink %s does not forward, so traffic from it fails: sysctl -w "
                        "net/ipv4/conf/%s/forwarding=1",
                        link->name, link->name);
    }
    if (check->backend != GM_BACKEND_USER || routed || topology_find(topology, config->wan) == NULL)
        return;
    if (unlisted != NULL)
        router_say(out, "no route uses %s, so ESP follows the routes through unlisted interfaces such as %s",
                   config->wan, unlisted);
    else
        router_find(
            out, FINDING_BLOCKS,
            "no route uses %s, the uplink for all protected traffic: ip route add default via GATEWAY "
            "dev %s metric 500",
            config->wan, config->wan);
}

static void look_at_unlisted(const struct router_check *check)
{
    const struct topology *topology = check->topology;
    for (size_t i = 0; i < topology->address_count; i++) {
        const struct prefix *network = &topology->addresses[i].network;
        const struct topology_link *link = &topology->links[topology->addresses[i].link];
        const struct selector flow = {.src.addr.family = network->addr.family, .dst = *network};
        if (!topology_may_be_forgotten_lan(link))
            continue;
        if (link->role == LINK_TRANSIT || router_protects(check, &flow, &(struct selector){0}))
            router_find(check->out, FINDING_DROPS,
                        "protected cleartext is blocked on %s, which is not listed: add it to datapath.lan "
                        "if it is inside the site, otherwise to datapath.wan",
                        link->name);
    }
}

/* With "xfrm", inbound ESP is addressed to the router when its source is checked. A policy rule for the LAN then
 * does not lead past a blackhole route. */
static void look_at_rejects(const struct router_check *check)
{
    const struct topology *topology = check->topology;
    const struct addr *own = topology_ipv4_of(topology, topology_find(topology, check->config->wan));
    struct selector flow;
    char text[PREFIX_TEXT_MAX];
    for (size_t i = 0; i < topology->reject_count && own != NULL; i++) {
        if (!router_protects(
                check, &(struct selector){.src.addr.family = AF_INET, .dst = topology->rejects[i]}, &flow))
            continue;
        const struct topology_link *link =
            router_link_to(topology, topology_lan_address(topology, &flow.src), &flow.dst.addr);
        if (link != NULL && topology_is_uplink(link) &&
            router_link_to(topology, own, &flow.dst.addr) == NULL &&
            (setting_of("all", "rp_filter") > '0' || setting_of(link->name, "rp_filter") > '0'))
            router_find(check->out, FINDING_LOSES,
                        "rp_filter drops ESP from %s, to which only the LAN has a route: set it to 0 for %s "
                        "and for all",
                        prefix_format(&flow.dst, text), link->name);
    }
}

void router_look(const struct router_check *check)
{
    const struct gm_datapath_config *config = check->config;
    struct selector part;
    char text[SELECTOR_TEXT_MAX];
    if (check->backend == GM_BACKEND_NONE)
        return;
    if (!config->enable_forwarding)
        look_at_forwarding(check);
    look_at_omitted_family(check, false);
    look_at_omitted_family(check, true);
    if (check->backend == GM_BACKEND_XFRM && xfrm_try_has_offload(AF_INET))
        router_find(check->out, check->uses_cbc ? FINDING_ADVICE : FINDING_BLOCKS,
                    "the kernel module esp4_offload is loaded and would reuse nonces, so AES-GCM traffic "
                    "is not sent: stop gm-agent, run modprobe -r esp4_offload and start it again, or set "
                    "backend = \"user\"");
    if (check->backend == GM_BACKEND_XFRM) {
        router_look_offload(check->out);
        look_at_rejects(check);
    }
    look_at_uplinks(check);
    look_at_unlisted(check);
    router_look_rules(check);
    router_look_groups(check);
    router_look_own(check);
    for (size_t i = 0; i < config->fail_close_allow_count; i++)
        if (router_protects(check, &config->fail_close_allow[i], &part))
            router_find(check->out, FINDING_RISK,
                        "datapath.fail_close_allow entry %zu overlaps the ACL, so %s passes in cleartext "
                        "until the member registers: narrow or remove the entry",
                        i + 1, selector_format(&part, text));
}

void router_look_interfaces(const struct router_check *check)
{
    const struct gm_datapath_config *config = check->config;
    for (size_t i = 0; i <= config->more_wan_count; i++)
        if (!router_has_device(gm_config_wan(config, i)))
            router_say(check->out, "the WAN interface %s does not exist: see ip -br link",
                       gm_config_wan(config, i));
    for (size_t i = 0; i < config->lan_count; i++)
        if (!router_has_device(config->lan[i]))
            router_say(check->out, "the LAN interface %s does not exist: see ip -br link", config->lan[i]);
    for (size_t i = 0; i < check->topology->address_count; i++) {
        const struct topology_link *link = &check->topology->links[check->topology->addresses[i].link];
        if (config->enable_forwarding && (link->role == LINK_STUB || link->role == LINK_TRANSIT) &&
            !(link->has_default[0] || link->has_default[1]) && !link->loopback && !link->on_lan &&
            setting_of(link->name, "forwarding") == '0')
            router_find(check->out, FINDING_DROPS,
                        "with forwarding, packets can be routed to and from %s: add it to "
                        "datapath.lan or datapath.wan, or block that traffic in the firewall",
                        link->name);
    }
}
