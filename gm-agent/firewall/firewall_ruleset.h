/* firewall_ruleset.h - the chains and rules that were read, for code that examines single rules. */
#ifndef GM_AGENT_FIREWALL_FIREWALL_RULESET_H
#define GM_AGENT_FIREWALL_FIREWALL_RULESET_H

#include <libnftnl/chain.h>
#include <libnftnl/rule.h>
#include <libnftnl/set.h>

#include "gm-agent/firewall/firewall.h"
#include "gm-agent/host/netlink_socket.h"

struct firewall {
    const char *vrf;
    struct nftnl_chain *chains[FIREWALL_CHAIN_MAX];
    size_t chain_count;
    struct nftnl_rule *rules[FIREWALL_RULE_MAX];
    bool reported[FIREWALL_RULE_MAX];
    uint8_t suggested[FIREWALL_RULE_MAX]; /* The number of rules suggested directly before each rule. */
    size_t rule_count;
    uint64_t identities[FIREWALL_RULE_MAX]; /* Digests of the chains or rules in the current dump. */
    struct firewall_set {
        struct nftnl_set *elements;
        size_t count; /* Above FIREWALL_SET_MAX if they are not known. */
    } sets[FIREWALL_SETS_MAX];
    size_t set_count, steps;
    bool full;
    bool legacy_unread;               /* Only root can list the tables of iptables-legacy. */
    const struct nftnl_rule *decider; /* The last rule that certainly matched. */
    struct firewall_position end;     /* Where the last traversal of a chain ended. */
};

/* Which of these may follow. */
enum firewall_outcome { MAY_PASS = 1, MAY_DROP = 2, MAY_GO_ON = 4, MAY_CHANGE = 8 };
enum firewall_match { MATCH_NO, MATCH_MAYBE, MATCH_YES };

struct firewall_verdict {
    unsigned outcome;              /* what the rule itself does; MAY_GO_ON: the next rule is asked */
    char chain[FIREWALL_NAME_MAX]; /* one that is called before; empty: none */
    bool leaves;                   /* the chain of the rule is over */
};

/* firewall.c: true if the rule is in the chain of that name, in the same table as chain. */
bool firewall_rule_is_in(struct nftnl_rule *rule, const struct nftnl_chain *chain, const char *name);
/* The number that iptables gives the rule at this index, once the rules suggested at earlier positions exist. */
unsigned firewall_rule_number(const struct firewall *f, size_t index);
/* firewall_rule.c */
enum firewall_match firewall_follow(struct firewall *firewall, struct nftnl_rule *rule,
                                    const struct firewall_packet *packet, struct firewall_verdict *out);
/* Changes the packet's addresses, protocol and ports, where it can, so that the rule matches. */
void firewall_fit(struct firewall *firewall, struct nftnl_rule *rule, struct firewall_packet *packet);
/* firewall_read.c: the elements of a set, which the firewall owns; NULL: they are not known. */
struct nftnl_set *firewall_set(struct firewall *firewall, struct nftnl_rule *rule, const char *name);
/* firewall_legacy.c: adds the chains and rules of iptables-legacy, in tables whose names begin with this. */
err_t firewall_read_legacy(struct firewall *firewall);

#endif
