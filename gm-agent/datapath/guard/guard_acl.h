/* guard_acl.h - translates the rule list (policy.h) to nftables chains. Pure.
 *
 * The ACL is stored once, in the chain "acl", which accepts what it does not protect and returns for the rest.
 * Each path jumps there and then checks its own exemptions. */
#ifndef GM_AGENT_DATAPATH_GUARD_GUARD_ACL_H
#define GM_AGENT_DATAPATH_GUARD_GUARD_ACL_H

#include "gm-agent/datapath/guard/guard_rules.h"
#include "gm-agent/datapath/kernel/nft_acl.h"

enum {
    TCP_FLAGS_AT = 13,
    EPHEMERAL_PORT_BIT = POLICY_EPHEMERAL_PORT_MIN >> 8, /* In the port's high byte. */
};

/* True if forwarding is closed for the address family of the batch's table. */
bool guard_acl_is_closed(const struct nft_batch *b, const struct guard_policy *policy);
/* True if the ACL protects some traffic of that family on one of the paths. */
bool guard_acl_protects(const struct nft_batch *b, const struct guard_policy *policy, unsigned paths);
bool guard_reassembles(const struct nft_batch *b, const struct guard_input *in);
/* Creates the chain that guard_acl_check needs. */
void guard_acl_create(struct nft_batch *b, const struct guard_input *in);
/* Appends a rule that accepts a packet if its destination (outbound) or source differs from that of every permit entry
 * in the first byte. Outbound packets that may contain a protected one are left out. Appends nothing if the
 * ACL is too wide, the member is closed, or the backend is "user". */
void guard_acl_accept_early(struct nft_batch *b, const struct guard_input *in, const char *chain,
                            bool outbound);
/* Completes a chain: what the list protects or blocks on the path gets the action, and the rest is accepted.
 * On the router's own paths, the caller must have accepted IPv4 ESP. While forwarding is open,
 * POLICY_FORWARD_OUT checks only ESP correctly; postrouting checks the rest. */
void guard_acl_check(struct nft_batch *b, const char *chain, const struct guard_input *in,
                     enum policy_path path, struct nft_action action);
/* The same for postrouting, where drop counts the packet. A host's imitation of a routing session is dropped without being
 * counted, because any host could otherwise fail the branch. */
void guard_acl_check_egress(struct nft_batch *b, const char *chain, const struct guard_input *in,
                            struct nft_action drop);
/* Appends a rule that gives ICMP errors the action if they quote a protected packet. Once per table. */
void guard_acl_quoted(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                      struct nft_action action);
/* The same for PIM Register messages. */
void guard_acl_registered(struct nft_batch *b, const char *chain, const struct guard_policy *policy,
                          struct nft_action action);

#endif
