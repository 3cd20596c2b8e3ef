/* guard_acl.h - translates the rule list (policy.h) to nftables chains. Pure. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_ACL_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_ACL_H

#include "gm-agent/datapath/guard/guard_rules.h"

enum {
    TCP_FLAGS_AT = 13,
    EPHEMERAL_PORT_BIT = POLICY_EPHEMERAL_PORT_MIN >> 8, /* In the port's high byte. */
};

/* True if forwarding is closed for the address family of the batch's table. */
bool guard_acl_is_closed(const struct nft_batch *b, const struct guard_policy *policy);
/* Creates the chains of exemptions that guard_acl_chain and guard_acl_unbound share. */
void guard_acl_exemptions(struct nft_batch *b, const struct guard_policy *policy);
/* Creates a chain for one path. It accepts what the list passes in cleartext, sends what the list protects or
 * blocks to the chain target, and otherwise returns. */
void guard_acl_chain(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                     enum policy_path path, const char *target);
/* Appends a rule with this verdict for each outbound permit entry, and ignores the other entries. */
void guard_acl_permits(struct nft_batch *b, const char *chain, const struct guard_policy *policy, int verdict,
                       const char *target);
/* Appends rules that send the router's packets to target if a LAN source address would make them protected. */
void guard_acl_unbound(struct nft_batch *b, const char *chain, const struct guard_input *in,
                       const char *target);
/* Creates a chain that sends ICMP errors to target if they quote a protected packet. It accepts nothing. */
void guard_acl_quoted(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                      const char *target);

#endif
