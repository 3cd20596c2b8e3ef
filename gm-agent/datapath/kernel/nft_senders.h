/* nft_senders.h - a small set in which a table records the addresses of the packets that it drops.
 * It needs no module besides nf_tables. While the set is full, further senders are not recorded. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NFT_SENDERS_H
#define GM_AGENT_DATAPATH_KERNEL_NFT_SENDERS_H

#include "gm-agent/datapath/kernel/nft_message.h"

/* A key consists of the source, the destination, and 4 bytes that begin with the detail. With
 * NFT_SENDERS_SEQUENCE, those are the SPI, and the sequence number follows. */
#define NFT_SENDERS_SET "senders"

enum nft_senders_detail { NFT_SENDERS_PROTOCOL, NFT_SENDERS_SPI, NFT_SENDERS_SEQUENCE };
enum { NFT_SENDERS_MAX = 64, NFT_SENDERS_TIMEOUT_MS = 10000 };
enum { NFT_LATE_SENDERS_MAX = 1024 }; /* with NFT_SENDERS_SEQUENCE, whose senders each need a time notice */

/* Creates the set unless it exists, and appends a rule without a verdict that records every packet. */
void nft_senders_record(struct nft_batch *b, const char *chain, enum nft_senders_detail detail);

#endif
