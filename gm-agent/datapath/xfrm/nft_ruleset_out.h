/* nft_ruleset_out.h - the rules of nft_ruleset.h for outbound packets, before and after encryption. Pure. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_RULESET_OUT_H
#define GM_AGENT_DATAPATH_XFRM_NFT_RULESET_OUT_H

#include "gm-agent/datapath/xfrm/nft_rules.h"

/* Creates the maps that the rules use. Call it once for each new table. */
void nft_ruleset_out_add_maps(struct nft_batch *b, const struct xfrm_site *site);
/* Appends the rules to the current table, which must have its base chains, sets, counters and "mss" chain. */
void nft_ruleset_out_write(struct nft_batch *b, const struct xfrm_site *site,
                           const struct datapath_state *state);

#endif
