/* nft_tally.h - packets by DSCP, counted by rules of the XFRM data path. A set for each direction, whose
 * elements the kernel makes itself as classes come by, each with a counter of its own. Rules may be replaced
 * without a loss of count; only the table takes the sets with it. Pure. A packet that the kernel has joined
 * from several (GRO) counts as one, with all its octets. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_TALLY_H
#define GM_AGENT_DATAPATH_XFRM_NFT_TALLY_H

#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/datapath/packet/dscp.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

/* Creates the sets in the current table. */
void nft_tally_new(struct nft_batch *b);
/* Expressions that count the packet. nft(8) cannot parse them, so they must follow nft_comment_begin. */
void nft_tally_count(struct nft_batch *b, bool out);
/* Most packets have DSCP 0, for which a plain counter is cheaper than the set. */
void nft_tally_match_default(struct nft_batch *b);
void nft_tally_count_default(struct nft_batch *b, bool out);
void nft_tally_add_default(struct dscp_table *sum, const struct nft_counter *counter);

const char *nft_tally_set(bool out);
/* Adds what one message of a set's dump says. E_UNEXPECTED: something else, or of another table or set;
 * E_TRUNCATED, E_BAD_LENGTH. */
err_t nft_tally_parse(struct dscp_table *sum, const char *table, const struct nlmsghdr *message) MUST_USE;

#endif
