/* firewall.c - the way of a packet through the chains of one hook. */
#include "gm-agent/firewall/firewall.h"

#include <stdio.h> /* libnftnl/expr.h names FILE */

#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "gm-agent/firewall/firewall_ruleset.h"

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

unsigned firewall_rule_number(const struct firewall *f, size_t index)
{
    const struct nftnl_rule *rule = f->rules[index];
    unsigned number = 1;
    for (size_t i = 0; i < index; i++)
        if (nftnl_rule_get_u32(f->rules[i], NFTNL_RULE_FAMILY) ==
                nftnl_rule_get_u32(rule, NFTNL_RULE_FAMILY) &&
            strcmp(nftnl_rule_get_str(f->rules[i], NFTNL_RULE_TABLE),
                   nftnl_rule_get_str(rule, NFTNL_RULE_TABLE)) == 0 &&
            strcmp(nftnl_rule_get_str(f->rules[i], NFTNL_RULE_CHAIN),
                   nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN)) == 0)
            number += 1U + f->suggested[i];
    return number;
}

struct rule_summary {
    bool selects;      /* It tests addresses, ports or other packet contents. */
    const char *calls; /* The chain that it jumps to, or NULL. */
};

static struct rule_summary summarize(struct nftnl_rule *rule)
{
    static const char *const general[] = {"comment", "conntrack", "limit", "state"};
    struct rule_summary summary = {0};
    struct nftnl_expr_iter *all = nftnl_expr_iter_create(rule);
    if (all == NULL)
        return (struct rule_summary){.selects = true};
    for (struct nftnl_expr *e; (e = nftnl_expr_iter_next(all)) != NULL;) {
        const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_NAME);
        const char *match = strcmp(name, "match") == 0 ? nftnl_expr_get_str(e, NFTNL_EXPR_MT_NAME) : NULL;
        for (size_t i = 0; i < ARRAY_LEN(general) && match != NULL; i++)
            match = strcmp(match, general[i]) != 0 ? match : NULL;
        summary.selects |= match != NULL || strcmp(name, "payload") == 0;
        if (strcmp(name, "immediate") == 0)
            summary.calls = nftnl_expr_get_str(e, NFTNL_EXPR_IMM_CHAIN);
    }
    nftnl_expr_iter_destroy(all);
    return summary;
}

static void record_end(struct firewall *f, const char *chain, size_t rule)
{
    f->end.kind = rule < f->rule_count ? POSITION_BEFORE_RULE : POSITION_LAST;
    f->end.rule = rule;
    snprintf(f->end.chain, sizeof(f->end.chain), "%s", chain);
}

/* The rule at index caller has sent the packet to a chain that drops it, and f->end is a position in that chain.
 * An accept rule there also overrides other rules that call the chain to block something, as with LOGDROP.
 * One before the caller overrides the chain's own rules instead. */
static void avoid_shared_chain(struct firewall *f, const struct nftnl_chain *base, size_t caller,
                               const char *called)
{
    bool is_shared = false, caller_selects = false, chain_selects = false;
    for (size_t i = 0; i < f->rule_count; i++) {
        const char *chain = nftnl_rule_get_str(f->rules[i], NFTNL_RULE_CHAIN);
        if (i == caller || !firewall_rule_is_in(f->rules[i], base, chain))
            continue;
        const struct rule_summary rule = summarize(f->rules[i]);
        const bool calls = rule.calls != NULL && strcmp(rule.calls, called) == 0;
        is_shared |= calls;
        caller_selects |= calls && rule.selects;
        chain_selects |= strcmp(chain, called) == 0 && (rule.selects || rule.calls != NULL);
    }
    if (caller_selects && chain_selects) {
        record_end(f, called, f->rule_count);
        f->end.kind = POSITION_NONE;
    } else if (is_shared && !chain_selects) {
        record_end(f, nftnl_rule_get_str(f->rules[caller], NFTNL_RULE_CHAIN), caller);
    }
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
        if (goes_on)
            continue;
        if (verdict.chain[0] == '\0')
            record_end(f, name, i);
        else if ((now & MAY_PASS) == 0)
            avoid_shared_chain(f, base, i, verdict.chain);
        return all;
    }
    record_end(f, name, f->rule_count);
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
        where->remedy = f->end;
        if (outcome == MAY_CHANGE) { /* A NAT exemption must precede every translation, and opens nothing. */
            where->remedy.kind = POSITION_FIRST;
            memcpy(where->remedy.chain, where->chain, sizeof(where->chain));
        }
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
