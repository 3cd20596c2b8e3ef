/* nft_match.h - conditions of a rule about IPv4 packets unless said, each a few expressions. All use NFT_REG_1. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NFT_MATCH_H
#define GM_AGENT_DATAPATH_KERNEL_NFT_MATCH_H

#include "gm-agent/datapath/kernel/nft_message.h"
#include "proto/gdoi/group_policy.h"

enum { IP_PROTOCOL_AT = 9, IP_SRC_AT = 12, IP_DST_AT = 16, IP6_SRC_AT = 8, IP6_DST_AT = 24 };

/* Always true. key: as below, of a device that the hook knows. nft(8) shows what stands behind it in the rule as a comment, since it
 * could not read it again: it knows no way from an address to a mark, for one. So a router may save all its rules ("nft list ruleset")
 * and load them. */
void nft_comment_begin(struct nft_batch *b, uint32_t key);
/* key: NFT_META_IIFNAME or NFT_META_OIFNAME. To load a name costs ten times what a comparison does: with several, and in front of a
 * comment, the loaded one is asked again. */
void nft_match_device(struct nft_batch *b, uint32_t key, const char *name, bool equal);
void nft_match_loaded_device(struct nft_batch *b, const char *name, bool equal);
void nft_comment_begin_loaded(struct nft_batch *b); /* behind one of these two */
/* The interface name, or an address of either family, is in the set. */
void nft_match_device_in(struct nft_batch *b, uint32_t key, const char *set);
void nft_match_device_not_in(struct nft_batch *b, uint32_t key, const char *set);
void nft_match_address_in(struct nft_batch *b, bool destination, const char *set);
uint32_t nft_address_at(const struct nft_batch *b, bool destination); /* The offset in the IP header. */
void nft_match_transport_byte(struct nft_batch *b, uint32_t at, uint8_t mask, uint8_t value);
void nft_match_protocol(struct nft_batch *b, uint8_t protocol, bool equal);
/* In either family, behind extension headers. */
void nft_match_transport(struct nft_batch *b, uint8_t protocol);
void nft_match_address(struct nft_batch *b, uint32_t at, const uint8_t addr[4]);
/* No condition for a prefix of 0 bits. */
void nft_match_prefix(struct nft_batch *b, uint32_t at, const struct prefix *prefix);
/* Source and destination, of the selector's own family; it is for the caller to ask nft_in_family. */
void nft_match_prefixes(struct nft_batch *b, const struct selector *s);
/* at: 0 source, 2 destination. No condition for port 0. */
void nft_match_port(struct nft_batch *b, uint32_t at, uint16_t port);
/* A fragment behind the first, which shows no ports. Either family. */
void nft_match_later_fragment(struct nft_batch *b);
/* Is the selector of the family of the batch's table? */
bool nft_in_family(const struct nft_batch *b, const struct selector *s);
void nft_match_selector(struct nft_batch *b, const struct selector *s);
/* 1: will be encrypted (outbound), was decrypted (inbound); 0: not. */
void nft_match_flag(struct nft_batch *b, bool outbound, uint8_t value);
/* By an SA with this reqid. */
void nft_match_reqid(struct nft_batch *b, bool outbound, uint32_t reqid);

#endif
