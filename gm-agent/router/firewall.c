/* firewall.c - the way of a packet through the chains of one hook. */
#include "gm-agent/router/firewall.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>
#include <string.h>

#include "gm-agent/router/firewall_parts.h"

static const char *table_of(const struct nftnl_chain *chain)
{
    return nftnl_chain_get_str(chain, NFTNL_CHAIN_TABLE);
}

bool firewall_rule_is_in(struct nftnl_rule *rule, const struct nftnl_chain *chain, const char *name)
{
    return nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY) == nftnl_chain_get_u32(chain, NFTNL_CHAIN_FAMILY) &&
           strcmp(nftnl_rule_get_str(rule, NFTNL_RULE_TABLE), table_of(chain)) == 0 &&
           strcmp(nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN), name) == 0;
}

/* All that may become of the packet in the chain of that name, beside the base chain. MAY_GO_ON: it comes to its end. */
static unsigned walk(struct firewall *f, const struct nftnl_chain *base, const char *name,
                     const struct firewall_packet *packet, unsigned depth)
{
    unsigned all = 0;
    f->steps += f->rule_count;
    if (depth == FIREWALL_DEPTH_MAX || f->steps > FIREWALL_STEP_MAX)
        return MAY_PASS | MAY_DROP | MAY_GO_ON;
    for (size_t i = 0; i < f->rule_count; i++) {
        struct firewall_verdict verdict;
        if (!firewall_rule_is_in(f->rules[i], base, name))
            continue;
        enum firewall_match match = firewall_follow(f, f->rules[i], packet, &verdict);
        if (match == MATCH_NO)
            continue;
        f->decider = match == MATCH_YES ? f->rules[i] : f->decider;
        unsigned now =
            verdict.chain[0] != '\0' ? walk(f, base, verdict.chain, packet, depth + 1) : verdict.outcome;
        bool goes_on = match == MATCH_MAYBE || ((now & MAY_GO_ON) != 0 && !verdict.leaves);
        all |= verdict.leaves ? now : now & ~(unsigned)MAY_GO_ON;
        if (!goes_on)
            return all;
    }
    return all | MAY_GO_ON;
}

static void note(const struct nftnl_chain *chain, struct firewall_place *where)
{
    uint32_t family = nftnl_chain_get_u32(chain, NFTNL_CHAIN_FAMILY);
    snprintf(where->family, sizeof(where->family), "%s", family == NFPROTO_INET ? "inet" : "ip");
    snprintf(where->table, sizeof(where->table), "%s", table_of(chain));
    snprintf(where->chain, sizeof(where->chain), "%s", nftnl_chain_get_str(chain, NFTNL_CHAIN_NAME));
}

static bool is_at(const struct nftnl_chain *chain, unsigned hook, bool ipv6)
{
    uint32_t family = nftnl_chain_get_u32(chain, NFTNL_CHAIN_FAMILY);
    return nftnl_chain_is_set(chain, NFTNL_CHAIN_HOOKNUM) &&
           nftnl_chain_get_u32(chain, NFTNL_CHAIN_HOOKNUM) == hook &&
           (family == (ipv6 ? NFPROTO_IPV6 : NFPROTO_IPV4) || family == NFPROTO_INET);
}

/* Does this, and nothing else, become of it in some chain of the hook? */
static bool becomes(struct firewall *f, unsigned hook, const struct firewall_packet *packet, unsigned outcome,
                    struct firewall_place *where)
{
    for (size_t i = 0; i < f->chain_count; i++) {
        const struct nftnl_chain *chain = f->chains[i];
        if (!is_at(chain, hook, packet->ipv6))
            continue;
        unsigned now = walk(f, chain, nftnl_chain_get_str(chain, NFTNL_CHAIN_NAME), packet, 0);
        bool drops = nftnl_chain_is_set(chain, NFTNL_CHAIN_POLICY) &&
                     nftnl_chain_get_u32(chain, NFTNL_CHAIN_POLICY) == NF_DROP;
        if ((now & MAY_GO_ON) != 0)
            now = (now & ~(unsigned)MAY_GO_ON) | (drops ? MAY_DROP : MAY_PASS);
        if (now != outcome)
            continue;
        note(chain, where);
        return true;
    }
    return false;
}

bool firewall_drops(struct firewall *f, unsigned hook, const struct firewall_packet *packet,
                    struct firewall_place *where)
{
    struct firewall_packet seen = *packet;
    if (f->vrf[0] != '\0' && hook != NF_INET_PRE_ROUTING)
        seen.master = f->vrf;
    const bool drops = becomes(f, hook, &seen, MAY_DROP, where);
    where->master = seen.master;
    return drops;
}

bool firewall_masquerades(struct firewall *f, const struct firewall_packet *packet,
                          struct firewall_place *where)
{
    where->master = NULL;
    return becomes(f, NF_INET_POST_ROUTING, packet, MAY_CHANGE, where);
}
