/* nft_ruleset.h - the nftables half of the XFRM data path as one batch: what XFRM cannot do alone for a
 * group (docs/design/data-path.md#nftables-rules). Pure. One table in the families ip, netdev and, where there is
 * IPv6, ip6 (which holds nft_closed.h alone), named after the instance:
 *
 * - inward: ESP under a known SPI from the WAN is led to our WAN address, where the inbound SAs are
 * - defrag: fragments of ESP are put together before "inward" looks at the SPI
 * - clear: from the WAN, what a selector protects and did not come in ESP: dropped and counted
 * - passing: what is forwarded; TCP segments are made to fit
 * - meant: what will be encrypted gets a security mark, by which "guard" knows it again when source NAT has taken it out of the policy
 * - guard: the hosts' addresses are laid into mark and priority of a packet that will be encrypted. What a selector protects and leaves
 *   by a device outside in clear all the same (masquerade, flushed policies, an uplink that nobody named), errors that quote such a
 *   packet (nft_quoted.h), and ESP that still goes to the anchor: dropped and counted
 * - restore: the addresses are written into the ESP packet, which is then routed anew; multicast at the egress
 *
 * Mark, priority and security mark of encrypted packets are ours from source NAT to the WAN. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_RULESET_H
#define GM_AGENT_DATAPATH_XFRM_NFT_RULESET_H

#include "gm-agent/datapath/kernel/nft_counters.h"
#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

enum {
    NFT_RULESET_RULE_OCTETS = 1024, /* room for one rule */
    NFT_RULESET_MARKS =
        0xffffff, /* of a packet's mark, what its ESP has, too, where there are several uplinks */
    NFT_RULESET_MAX =
        (7 * (POLICY_SELECTOR_MAX + XFRM_PLAN_DENY_MAX) + 5 * XFRM_NEAR_MAX + 256) * NFT_RULESET_RULE_OCTETS,
};

/* Does the policy protect multicast? Only then there are chains at the egress of the uplinks, for which each packet of the machine pays:
 * what was built for one does not fit the table of the other, which is to be made anew. */
bool nft_ruleset_has_groups(const struct datapath_state *state);
void nft_ruleset_table(const struct xfrm_site *site, char out[NFT_NAME_MAX]);
/* fresh: everything is made anew, counters from zero. Else rules and SPIs are replaced, which fails when the
 * table is not there. Either way the kernel changes from one to the other at once. seq: of the first message.
 * *last_seq: of the one to be acknowledged. E_FULL, E_NO_MEMORY. */
err_t nft_ruleset_build(const struct xfrm_site *site, const struct datapath_state *state, bool fresh,
                        uint32_t seq, uint8_t *buffer, size_t cap, struct bytes *out,
                        uint32_t *last_seq) MUST_USE;
/* The table of IPv6 alone, made anew and closed: for rules of an earlier run, which stay beside it. */
err_t nft_ruleset_close_ipv6(const struct xfrm_site *site, uint32_t seq, uint8_t *buffer, size_t cap,
                             struct bytes *out, uint32_t *last_seq) MUST_USE;
/* Takes the table away; no error when it is not there. */
err_t nft_ruleset_remove(const struct xfrm_site *site, uint32_t seq, uint8_t *buffer, size_t cap,
                         struct bytes *out, uint32_t *last_seq) MUST_USE;

#endif
