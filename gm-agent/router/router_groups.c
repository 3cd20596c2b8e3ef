/* router_groups.c - multicast: rekeys that come to a group, and that of hosts, which the policy protects. */
#include <netinet/in.h> /* before the kernel's own */

#include <linux/netfilter.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/router/router_checks.h"

enum { VIF_TEXT_MAX = 4096, STRICT = 1, DST_AT = 16 };

static void ask_firewall(struct firewall *firewall, const char *wan, const struct addr *group,
                         struct router_report *out)
{
    struct firewall_packet rekey = router_rekey(wan);
    struct firewall_place at;
    char what[96], nft[96], old[96], text[ADDR_TEXT_MAX];
    memcpy(rekey.header + DST_AT, group->bytes, 4);
    memset(rekey.known + DST_AT, true, 4);
    rekey.to_us = false;
    if (!firewall_drops(firewall, NF_INET_LOCAL_IN, &rekey, &at) &&
        !firewall_drops(firewall, NF_INET_PRE_ROUTING, &rekey, &at))
        return;
    addr_format(group, text);
    snprintf(what, sizeof(what), "the firewall drops multicast rekeys from %s", wan);
    snprintf(nft, sizeof(nft), "ip daddr %s udp dport 848", text);
    snprintf(old, sizeof(old), "-d %s -p udp --dport 848", text);
    router_name_rule(out, what, &at, wan, nft, old);
}

/* The kernel takes the larger of "all" and the device's. */
bool router_filters_strictly(const char *device)
{
    char path[96];
    int most = 0;
    const char *const names[] = {"all", device};
    for (size_t i = 0; i < 2; i++) {
        snprintf(path, sizeof(path), "/proc/sys/net/ipv4/conf/%s/rp_filter", names[i]);
        FILE *file = fopen(path, "re");
        int digit = file != NULL ? fgetc(file) - '0' : 0;
        if (file != NULL)
            fclose(file);
        most = digit > most ? digit : most;
    }
    return most == STRICT;
}

/* A strict filter takes a key server's multicast only from where unicast to it goes. */
static void ask_filter(const struct gm_datapath_config *config, const struct addr *server,
                       struct router_report *out)
{
    struct netlink_socket *netlink = NULL;
    struct route_hop hop;
    struct link_info link = {0};
    bool by_uplink = false;
    char text[ADDR_TEXT_MAX];
    if (server->family != AF_INET || netlink_socket_open(&netlink, NETLINK_ROUTE, 0) != E_OK)
        return;
    if (netlink_hop_to(netlink, NULL, server, &hop) != E_OK ||
        netlink_link_by_index(netlink, hop.index, &link) != E_OK)
        by_uplink = true; /* not known */
    netlink_socket_close(netlink);
    for (size_t i = 0; i < 1 + config->more_wan_count; i++)
        by_uplink = by_uplink || strcmp(gm_config_wan(config, i), link.name) == 0;
    for (size_t i = 0; i < 1 + config->more_wan_count && !by_uplink; i++)
        if (router_filters_strictly(gm_config_wan(config, i)))
            router_say(out,
                       "rp_filter drops multicast rekeys from %s because the route to key server %s uses %s: "
                       "sysctl -w net/ipv4/conf/%s/rp_filter=2",
                       gm_config_wan(config, i), addr_format(server, text), link.name,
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

bool router_groups_stay(const struct gm_datapath_config *config, const char *vifs)
{
    bool lan = false, out = config->backend == GM_BACKEND_USER && has_vif(vifs, config->tun);
    for (size_t i = 0; i < config->lan_count; i++)
        lan = lan || has_vif(vifs, config->lan[i]);
    for (size_t i = 0; i < 1 + config->more_wan_count; i++)
        out = out || has_vif(vifs, gm_config_wan(config, i));
    return lan && !out;
}

static void look_at_vifs(const struct gm_datapath_config *config, const struct router_groups *groups,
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
    if (uplinks > 1 && config->backend == GM_BACKEND_XFRM)
        router_say(out,
                   "several uplinks route multicast, but xfrm sends protected multicast only through the "
                   "first of them: route it through one uplink, or set backend = \"user\"");
    if (groups->protects && router_groups_stay(config, vifs))
        router_say(out,
                   "protected multicast is not routed through %s, so it does not reach the group: add %s to "
                   "the multicast routing (smcroute, pimd)",
                   config->wan, config->wan);
}

void router_look_groups(const struct gm_config *config, const struct topology *topology,
                        const struct router_groups *groups, struct router_report *out)
{
    const struct gm_datapath_config *datapath = &config->datapath;
    struct firewall *firewall = NULL;
    if (datapath->backend == GM_BACKEND_NONE)
        return;
    if (groups->covers)
        look_at_vifs(datapath, groups, out);
    if (groups->rekeys.family != AF_INET)
        return;
    ask_filter(datapath, &groups->server, out);
    if (firewall_read(topology->vrf, &firewall) != E_OK)
        return;
    for (size_t i = 0; i < 1 + datapath->more_wan_count; i++)
        ask_firewall(firewall, gm_config_wan(datapath, i), &groups->rekeys, out);
    firewall_free(firewall);
}
