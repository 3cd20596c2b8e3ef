/* nft_ruleset.h - the nftables rules that make kernel IPsec preserve addresses, as one batch. Pure.
 * Cleartext is the concern of the guard. See docs/design/data-path.md#the-xfrm-backend.
 *
 *   inward     prerouting: redirects ESP with a known SPI to the inbound SA
 *   decrypted  checks decrypted packets against the ACL
 *   stash      postrouting: saves the addresses, mark and priority of a packet that is about to be encrypted
 *   restore    output: gives them to the ESP packet, which the kernel then routes again
 *   rerouted   output: undoes changes that were made only for that route lookup
 *   multicast  postrouting: restores multicast, which cannot be routed again
 *
 * The security mark of an encrypted packet is overwritten. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_RULESET_H
#define GM_AGENT_DATAPATH_XFRM_NFT_RULESET_H

#include "gm-agent/datapath/kernel/nft_counters.h"
#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

enum {
    NFT_RULESET_RULE_OCTETS = 1024, /* room for one rule */
    NFT_RULESET_MAX =
        (POLICY_ENTRY_MAX + 4 * (POLICY_SELECTOR_MAX + GM_DENY_MAX) + 320) * NFT_RULESET_RULE_OCTETS,
    NFT_RULESET_LOG_GROUP = 8480, /* plus the instance number */
};

/* Hooks cost time for every packet, so they exist only if the ACL needs them. A change requires a fresh batch. */
enum { NFT_PART_IPV4 = 1 /* always */, NFT_PART_IPV6 = 2, NFT_PART_REROUTE = 4, NFT_PART_ARRIVALS = 8 };
unsigned nft_ruleset_parts(const struct xfrm_site *site, const struct datapath_state *state);
/* True if the router's routing rules need ESP to be routed with another mark or protocol than it leaves with. */
bool nft_ruleset_reroutes(const struct xfrm_site *site);
void nft_ruleset_table(const struct xfrm_site *site, char out[NFT_NAME_MAX]);
/* fresh: everything is made anew, counters from zero. Else rules and SPIs are replaced, which fails when the
 * table is not there. Either way the kernel changes from one to the other at once. seq: of the first message.
 * *last_seq: of the one to be acknowledged. E_FULL, E_NO_MEMORY. */
err_t nft_ruleset_build(const struct xfrm_site *site, const struct datapath_state *state, bool fresh,
                        uint32_t seq, uint8_t *buffer, size_t cap, struct bytes *out,
                        uint32_t *last_seq) MUST_USE;
/* Takes the table away; no error when it is not there. */
err_t nft_ruleset_remove(const struct xfrm_site *site, uint32_t seq, uint8_t *buffer, size_t cap,
                         struct bytes *out, uint32_t *last_seq) MUST_USE;

#endif
