/* router_offload.c - finds firewall rules that may offload a connection which the kernel encrypts. The guard claims
 * protected connections, but each claim lapses for an instant. Reads only the rules of tables that have a flowtable. */
#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/check/router_checks.h"
#include "gm-agent/host/nft_table.h"

static bool on_rule(const struct nlmsghdr *message, void *report)
{
    const struct nlattr *list = nft_attribute(message, NFTA_RULE_EXPRESSIONS), *expression = NULL;
    bool offloads = false, checks_route = false;
    if (list == NULL)
        return true;
    mnl_attr_for_each_nested(expression, list)
    {
        const char *name = netlink_text(netlink_nested(expression, NFTA_EXPR_NAME));
        const struct nlattr *key = netlink_nested(netlink_nested(expression, NFTA_EXPR_DATA), NFTA_RT_KEY);
        offloads = offloads || strcmp(name, "flow_offload") == 0;
        checks_route = checks_route || (strcmp(name, "rt") == 0 && ntohl(netlink_u32(key)) == NFT_RT_XFRM);
    }
    if (offloads && !checks_route)
        router_find(report, FINDING_RISK,
                    "chain %.32s of table %.32s can offload a protected connection, whose forged cleartext "
                    "then passes the guard: put \"rt ipsec missing\" before \"flow add\"",
                    netlink_text(nft_attribute(message, NFTA_RULE_CHAIN)), nft_table_of(message));
    return true;
}

static bool on_flowtable(const struct nlmsghdr *message, void *report)
{
    const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);
    const struct nft_query rules = {NFT_MSG_GETRULE, header->nfgen_family, .table = nft_table_of(message)};
    if (!nft_is_agents(message))
        IGNORE(nft_dump(NULL, rules, on_rule, NULL, report));
    return true;
}

void router_look_offload(struct router_report *out)
{
    IGNORE(nft_dump(NULL, (struct nft_query){.type = NFT_MSG_GETFLOWTABLE}, on_flowtable, NULL, out));
}
