/* nft_tally.h - counts the XFRM backend's packets by DSCP.
 *
 * Each direction has a dynamic set, to which the kernel adds an element with a counter for each DSCP that it
 * sees. The counts survive a replacement of the rules, and are lost only with the table. A packet that GRO
 * has merged counts once, with all its bytes. The module performs no I/O. */
#ifndef GM_AGENT_DATAPATH_XFRM_NFT_TALLY_H
#define GM_AGENT_DATAPATH_XFRM_NFT_TALLY_H

#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/datapath/packet/dscp.h"
#include "gm-agent/datapath/xfrm/xfrm_plan.h"

/* Creates the sets and counters in the current table. */
void nft_tally_new(struct nft_batch *b);
/* Expressions that count the packet. nft(8) cannot parse them, so they must follow nft_comment_begin. */
void nft_tally_count(struct nft_batch *b, bool outbound);
/* Most packets have DSCP 0, for which a plain counter is cheaper than the set. */
void nft_tally_match_default(struct nft_batch *b);
void nft_tally_count_default(struct nft_batch *b, bool outbound);
/* Adds a dumped counter to sum if it is one of those for DSCP 0. */
void nft_tally_add_default(struct dscp_table *sum, const struct nft_counter *counter);

/* Returns the name of the set. */
const char *nft_tally_set(bool outbound);
/* Adds the counters in one message of a set dump to sum. Returns E_UNEXPECTED for another message type, table
 * or set, and E_TRUNCATED or E_BAD_LENGTH for a malformed message. */
err_t nft_tally_parse(struct dscp_table *sum, const char *table, const struct nlmsghdr *message);

#endif
