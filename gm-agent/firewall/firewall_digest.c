/* firewall_digest.c - notices changes of the rules that filter or translate forwarded packets. */
#include <stdio.h> /* libnftnl needs it first. */

#include <libnftnl/expr.h>
#include <linux/netfilter.h>
#include <string.h>

#include "gm-agent/firewall/firewall_ruleset.h"
#include "gm-agent/host/digest.h"

enum { EXPRESSION_TEXT_MAX = 256 };

/* The chains that have been reached, as positions in the firewall. Each appears once. */
struct chain_queue {
    size_t count;
    uint16_t positions[FIREWALL_CHAIN_MAX];
    bool reached[FIREWALL_CHAIN_MAX];
};

static void reach(struct chain_queue *queue, size_t position)
{
    if (!queue->reached[position])
        queue->positions[queue->count++] = (uint16_t)position;
    queue->reached[position] = true;
}

/* Other expressions hold state, or the names of anonymous sets, which a reload may change. */
static bool has_stable_text(const char *expression)
{
    static const char *const names[] = {"meta",  "payload",   "ct",  "bitwise", "cmp",
                                        "range", "immediate", "nat", "match",   "target"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++)
        if (strcmp(expression, names[i]) == 0)
            return true;
    return false;
}

static void reach_target(const struct firewall *f, struct nftnl_rule *rule, const char *target,
                         struct chain_queue *queue)
{
    for (size_t i = 0; i < f->chain_count; i++)
        if (strcmp(nftnl_chain_get_str(f->chains[i], NFTNL_CHAIN_NAME), target) == 0 &&
            firewall_rule_is_in(rule, f->chains[i], nftnl_rule_get_str(rule, NFTNL_RULE_CHAIN)))
            reach(queue, i);
}

static uint64_t digest_rule(const struct firewall *f, struct nftnl_rule *rule, uint64_t digest,
                            struct chain_queue *queue)
{
    struct nftnl_expr_iter *all = nftnl_expr_iter_create(rule);
    if (all == NULL)
        return digest;
    for (struct nftnl_expr *e = nftnl_expr_iter_next(all); e != NULL; e = nftnl_expr_iter_next(all)) {
        const char *name = nftnl_expr_get_str(e, NFTNL_EXPR_NAME);
        char text[EXPRESSION_TEXT_MAX] = "";
        if (has_stable_text(name))
            nftnl_expr_snprintf(text, sizeof(text), e, NFTNL_OUTPUT_DEFAULT, 0);
        digest = digest_add(digest_add(digest, name, strlen(name)), text, strlen(text));
        if (strcmp(name, "immediate") == 0 && nftnl_expr_is_set(e, NFTNL_EXPR_IMM_CHAIN))
            reach_target(f, rule, nftnl_expr_get_str(e, NFTNL_EXPR_IMM_CHAIN), queue);
    }
    nftnl_expr_iter_destroy(all);
    return digest;
}

uint64_t firewall_forwarding_digest(const struct firewall *f)
{
    struct chain_queue queue = {0};
    uint64_t sum = 0; /* A reload may list the chains in another order. */
    for (size_t i = 0; i < f->chain_count; i++) {
        const uint32_t hook = nftnl_chain_get_u32(f->chains[i], NFTNL_CHAIN_HOOKNUM);
        if (hook == NF_INET_FORWARD || hook == NF_INET_POST_ROUTING)
            reach(&queue, i);
    }
    for (size_t next = 0; next < queue.count; next++) {
        const struct nftnl_chain *chain = f->chains[queue.positions[next]];
        const char *name = nftnl_chain_get_str(chain, NFTNL_CHAIN_NAME);
        const uint32_t policy = nftnl_chain_get_u32(chain, NFTNL_CHAIN_POLICY);
        uint64_t digest = digest_add(DIGEST_START, &policy, sizeof(policy));
        for (size_t i = 0; i < f->rule_count; i++)
            if (firewall_rule_is_in(f->rules[i], chain, name))
                digest = digest_rule(f, f->rules[i], digest, &queue);
        sum += digest;
    }
    return sum;
}
