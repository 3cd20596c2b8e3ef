/* router_offload.c - finds firewall rules that may offload a connection which the kernel encrypts. */
#include <stdio.h> /* libnftnl/expr.h names FILE */

#include <libnftnl/expr.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "gm-agent/router/firewall_parts.h"
#include "gm-agent/router/router_checks.h"

/* True if the rule adds connections to a flowtable without asking whether their route is an IPsec policy's. */
static bool offloads_ipsec(const struct nftnl_rule *rule)
{
    struct nftnl_expr_iter *all = nftnl_expr_iter_create(rule);
    bool offloads = false, asks = false;
    if (all == NULL)
        return false;
    for (struct nftnl_expr *e; (e = nftnl_expr_iter_next(all)) != NULL;) {
        const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_NAME);
        offloads = offloads || strcmp(name, "flow_offload") == 0;
        asks = asks || (strcmp(name, "rt") == 0 && nftnl_expr_get_u32(e, NFTNL_EXPR_RT_KEY) == NFT_RT_XFRM);
    }
    nftnl_expr_iter_destroy(all);
    return offloads && !asks;
}

void router_ask_offload(const struct firewall *firewall, struct router_report *out)
{
    for (size_t i = 0; i < firewall->rule_count; i++) {
        const char *table = nftnl_rule_get_str(firewall->rules[i], NFTNL_RULE_TABLE);
        if (strncmp(table, "quorate_", strlen("quorate_")) != 0 && offloads_ipsec(firewall->rules[i]))
            router_say(
                out,
                "chain %.32s of table %.32s can offload a protected connection, whose forged cleartext "
                "then passes the guard: put \"rt ipsec missing\" before \"flow add\"",
                nftnl_rule_get_str(firewall->rules[i], NFTNL_RULE_CHAIN), table);
    }
}
