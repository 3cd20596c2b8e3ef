/* nft_ruleset_parts.h - the rules of the XFRM data path, chain by chain, among nft_ruleset*.c. Each adds rules to chains of
 * the table in hand; errors are the batch's. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_RULESET_PARTS_H
#define GM_AGENT_DATAPATH_XFRM_NFT_RULESET_PARTS_H

#include "gm-agent/datapath/xfrm/nft_ruleset.h"

extern const char nft_spi_set[]; /* The SPIs of the inbound SAs. */

bool nft_ruleset_notes_arrivals(const struct xfrm_site *site);

/* Parts of rules, for the address family of the current table. */
uint8_t nft_rules_family(const struct nft_batch *b);
void nft_rules_match_next(struct nft_batch *b, uint8_t protocol, bool equal); /* in the fixed header */
void nft_rules_match_dst(struct nft_batch *b, const struct xfrm_site *site, enum xfrm_address which);
/* Ends the rule. */
void nft_rules_drop(struct nft_batch *b, enum nft_counter_id counter);
/* A whole rule, which clamps the TCP MSS. */
void nft_rules_clamp(struct nft_batch *b, const char *chain);

void nft_rules_in(struct nft_batch *b, const struct xfrm_site *site, const struct datapath_state *state);
void nft_rules_out(struct nft_batch *b, const struct xfrm_site *site, const struct datapath_state *state);
/* Creates the map that nft_rules_out uses. */
void nft_rules_pair_map(struct nft_batch *b, const struct xfrm_site *site);

#endif
