#include "gm-agent/datapath/transit.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/host/nft_table.h"

enum { PATH_LEN_MAX = 64 };

/* Masquerading is harmless, because its replies are addressed to the router. */
static bool on_rule(const struct nlmsghdr *message, void *context)
{
    static const char *const names[] = {"nat", "redir", "SNAT", "DNAT", "NETMAP", "REDIRECT"};
    const struct nlattr *list = nft_attribute(message, NFTA_RULE_EXPRESSIONS), *expression;
    if (list == NULL)
        return true;
    mnl_attr_for_each_nested(expression, list)
    {
        const char *name = netlink_text(netlink_nested(expression, NFTA_EXPR_NAME));
        if (strcmp(name, "target") == 0)
            name = netlink_text(netlink_nested(netlink_nested(expression, NFTA_EXPR_DATA), NFTA_TARGET_NAME));
        for (size_t i = 0; i < ARRAY_LEN(names); i++)
            *(bool *)context |= strcmp(name, names[i]) == 0;
    }
    return true;
}

static bool is_module_loaded(const char *prefix, const char *name)
{
    char path[PATH_LEN_MAX];
    snprintf(path, sizeof(path), "/sys/module/%s%s/initstate", prefix, name);
    return access(path, F_OK) == 0;
}

/* The rules of iptables-legacy are not read, so its NAT table counts as NAT. Only root can list the tables. The
 * service therefore assumes one, unless the kernel's modules show that there is none. prefix is "ip" or "ip6". */
static bool has_legacy_nat(const char *prefix)
{
    char path[PATH_LEN_MAX], line[NFT_NAME_MAX];
    bool found = false;
    snprintf(path, sizeof(path), "/proc/net/%s_tables_names", prefix);
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return errno == EACCES &&
               (!is_module_loaded(prefix, "_tables") || is_module_loaded(prefix, "table_nat"));
    while (!found && fgets(line, sizeof(line), file) != NULL)
        found = strcmp(line, "nat\n") == 0;
    fclose(file);
    return found;
}

/* After an error, the next call searches again. */
static void find_nat(struct transit *transit)
{
    struct netlink_socket *nft = NULL;
    uint32_t generation = 0;
    transit->has_nat = has_legacy_nat("ip") || has_legacy_nat("ip6");
    err_t err = netlink_socket_open(&nft, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = nft_generation(nft, &generation);
    if (err == E_OK && generation != transit->generation && guard_table_finds_nat(nft))
        err = nft_dump(nft, (struct nft_query){.type = NFT_MSG_GETRULE}, on_rule, NULL, &transit->has_nat);
    if (err == E_OK)
        transit->generation = generation;
    netlink_socket_close(nft);
}

static bool has_policy_routing(const struct topology *topology, const struct lan_routes *lan_routes)
{
    for (size_t i = 0; i < topology->uplink_table_count; i++)
        if (topology->uplink_tables[i] != topology->table)
            return true;
    for (size_t i = 0; lan_routes != NULL && i < lan_routes->count; i++)
        if (lan_routes->tables[i] != topology->table)
            return true;
    return false;
}

bool transit_is_enabled(struct transit *transit, const struct gm_datapath_config *config,
                        const struct datapath_state *state)
{
    if (config->transit != GM_TRANSIT_AUTO || config->backend == GM_BACKEND_NONE)
        return config->transit == GM_TRANSIT_ON;
    if (!transit->has_nat)
        find_nat(transit);
    return !transit->has_nat && !has_policy_routing(state->topology, state->lan_routes);
}

static void remember_lan(struct transit *transit, const struct prefix *network)
{
    for (size_t i = 0; i < transit->lan_count; i++)
        if (prefix_equal(&transit->lans[i], network))
            return;
    if (transit->lan_count < TRANSIT_LAN_MAX)
        transit->lans[transit->lan_count++] = *network;
}

void transit_find_lost_lans(struct transit *transit, const struct topology *topology, struct lost_lans *out)
{
    const struct topology_address *first = topology->addresses, *end = first + topology->address_count;
    for (const struct topology_address *address = first; address < end; address++)
        if (topology_is_local(&topology->links[address->link]) && !topology->links[address->link].loopback)
            remember_lan(transit, &address->network);
    out->count = 0;
    for (size_t i = 0; i < transit->lan_count && out->count < LOST_LAN_MAX; i++) {
        const struct topology_address *address = first;
        while (address < end && !prefix_equal(&address->network, &transit->lans[i]))
            address++;
        if (address == end)
            out->networks[out->count++] = transit->lans[i];
    }
}
