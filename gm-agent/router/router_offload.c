/* router_offload.c - finds firewall rules that may offload a connection which the kernel encrypts. The guard claims
 * protected connections, but each claim lapses for an instant. Reads only the rules of tables that have a flowtable. */
#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nfnetlink.h>
#include <string.h>

#include "base/ignore.h"
#include "gm-agent/host/nft_table.h"
#include "gm-agent/router/firewall_parts.h"
#include "gm-agent/router/router_checks.h"

static void dump(uint16_t type, uint8_t family, const char *table, netlink_dump_fn take, void *report)
{
    _Alignas(struct nlmsghdr) char buffer[2 * NFT_NAME_MAXLEN] = {0};
    struct nlmsghdr *request = nftnl_nlmsg_build_hdr(buffer, type, family, NLM_F_DUMP, 0);
    struct netlink_socket *nft = NULL;
    if (table != NULL)
        mnl_attr_put_strz(request, NFTA_RULE_TABLE, table);
    if (netlink_socket_open(&nft, NETLINK_NETFILTER, 0) == E_OK)
        IGNORE(netlink_socket_dump(nft, request, take, NULL, report));
    netlink_socket_close(nft);
}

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
        router_say(report,
                   "chain %.32s of table %.32s can offload a protected connection, whose forged cleartext "
                   "then passes the guard: put \"rt ipsec missing\" before \"flow add\"",
                   netlink_text(nft_attribute(message, NFTA_RULE_CHAIN)), nft_table_of(message));
    return true;
}

static bool on_flowtable(const struct nlmsghdr *message, void *report)
{
    const struct nfgenmsg *header = mnl_nlmsg_get_payload(message);
    if (!firewall_is_own(message))
        dump(NFT_MSG_GETRULE, header->nfgen_family, nft_table_of(message), on_rule, report);
    return true;
}

void router_look_offload(struct router_report *out)
{
    dump(NFT_MSG_GETFLOWTABLE, NFPROTO_UNSPEC, NULL, on_flowtable, out);
}
