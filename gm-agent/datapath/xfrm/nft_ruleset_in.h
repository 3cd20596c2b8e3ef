/* nft_ruleset_in.h - the rules of nft_ruleset.h for inbound ESP and decrypted packets. Pure.
 *
 * An unreached tproxy rule enables reassembly. A "ct state" rule is only the fallback, because it tracks
 * every connection in the network namespace. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_RULESET_IN_H
#define GM_AGENT_DATAPATH_XFRM_NFT_RULESET_IN_H

#include "gm-agent/datapath/xfrm/nft_rules.h"

/* Appends the rules to the current table, which must have its base chains, sets, counters and "mss" chain. */
void nft_ruleset_in_write(struct nft_batch *b, const struct xfrm_site *site,
                          const struct datapath_state *state);

#endif
