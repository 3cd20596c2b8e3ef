/* nft_message.h - an nftables batch, message by message: tables, chains, sets, counters, and rules as the
 * kernel's own expressions (libnftnl), also those that nft(8) cannot write. Pure: nothing is sent here.
 * Errors are sticky: check nft_batch_end. Registers hold 16 octets: NFT_REG_1, NFT_REG_2. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NFT_MESSAGE_H
#define GM_AGENT_DATAPATH_KERNEL_NFT_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/wire.h"

struct nlattr;
struct nlmsghdr;
struct nftnl_rule;

enum {
    NFT_MESSAGE_MAX = 8192,              /* octets of one message of a batch: far more than any rule here */
    NFT_NAME_MAX = 32,                   /* bytes with NUL of a table, chain, set or counter */
    NFT_SET_ELEM_MAX = 64,               /* of one message */
    NFT_SET_SIZE = 2 * NFT_SET_ELEM_MAX, /* The old and the new elements of one batch. */
    NFT_BATCH_MIN = 2 * NFT_MESSAGE_MAX,
};

/* nft(8) needs its own type numbers to list a set. In a concatenation, each takes NFT_TYPE_BITS. */
enum { NFT_TYPE_BITS = 6, NFT_TYPE_IPV4 = 7, NFT_TYPE_IPV6 = 8, NFT_TYPE_PORT = 13, NFT_TYPE_IFNAME = 41 };

struct nft_batch {
    uint8_t *data; /* the caller's */
    size_t len;
    size_t cap;
    err_t err; /* E_FULL, E_NO_MEMORY */
    uint32_t seq;
    uint32_t last_seq; /* of the last message that changes something */
    size_t last_at;    /* where it begins */
    uint8_t family;    /* of the table in hand */
    const char *table;
    struct nftnl_rule *rule; /* being made */
    uint64_t chains;         /* A digest of the names of the chains that it creates. */
};

struct nft_hook {
    const char *type; /* "filter", "route" */
    uint32_t hook;    /* NF_INET_FORWARD ... */
    int32_t priority;
    const char *device; /* netdev only; else NULL */
};

/* cap at least NFT_BATCH_MIN. seq: the number of the first message. */
void nft_batch_begin(struct nft_batch *b, uint8_t *data, size_t cap, uint32_t seq);
/* Asks for the acknowledgement of the last change and closes the batch. Nothing to be freed afterwards. */
err_t nft_batch_end(struct nft_batch *b);
/* The same; *out is the batch, borrowed, *last_seq the number of the message to be acknowledged. */
err_t nft_batch_finish(struct nft_batch *b, struct bytes *out, uint32_t *last_seq);

/* What follows is about this table. name outlives the batch. */
void nft_table_use(struct nft_batch *b, uint8_t family, const char *name);
void nft_table_new(struct nft_batch *b); /* no error when it is there */
/* Like nft_table_new, but only the sending socket may change the table, which ends when that is closed. */
void nft_table_own(struct nft_batch *b);
void nft_table_delete(struct nft_batch *b);
/* Takes a table of this family away; no error when it is not there. */
void nft_table_remove(struct nft_batch *b, uint8_t family, const char *name);
void nft_chain_new(struct nft_batch *b, const char *name, const struct nft_hook *hook); /* NULL: no hook */
void nft_rules_flush(struct nft_batch *b);                                              /* of all chains */
void nft_counter_new(struct nft_batch *b, const char *name);
/* A set, or a map if it has a data_len. Rules may fill it if it has a timeout or the flag NFT_SET_EVAL.
 * With a size, the kernel selects a faster hash table. */
struct nft_set {
    const char *name;
    uint32_t id, key_type, key_len, data_type, data_len, size, timeout_ms, flags;
};
void nft_set_new(struct nft_batch *b, const struct nft_set *set);
/* A set of interface names. With a timeout, nft_set_update fills the set. */
void nft_name_set_new(struct nft_batch *b, const char *name, uint32_t timeout_ms);
void nft_set_add_key(struct nft_batch *b, const char *name, struct bytes key);
void nft_set_add_name(struct nft_batch *b, const char *name, const char *device);
uint32_t nft_address_type(const struct nft_batch *b);
struct nft_keys {
    const uint8_t *first;
    size_t len, stride, count;
    const uint64_t *timeouts_ms; /* one for each key, or NULL */
};
/* Creates a constant set, which the next rule must use and which ends with that rule. Returns its ID. */
uint32_t nft_anonymous_set_new(struct nft_batch *b, uint32_t key_type, struct nft_keys keys);
/* A flowtable without interfaces, which therefore forwards nothing. */
void nft_flowtable_new(struct nft_batch *b, const char *name);
void nft_set_flush(struct nft_batch *b, const char *name);
/* count keys of 4 octets each, in network order; at most NFT_SET_ELEM_MAX, E_LIMIT. */
void nft_set_add(struct nft_batch *b, const char *name, const uint32_t *keys, size_t count);
/* The same for a set with NFT_SET_TIMEOUT. No timeout may be 0. */
void nft_set_add_expiring(struct nft_batch *b, const char *name, const uint32_t *keys, const uint64_t *timeouts_ms,
                          size_t count);

void nft_rule_begin(struct nft_batch *b, const char *chain);
void nft_rule_end(struct nft_batch *b);
/* Ends the rule with a verdict. nft_rule_always adds a rule that has nothing else. */
void nft_rule_finish(struct nft_batch *b, int verdict, const char *target);
void nft_rule_always(struct nft_batch *b, const char *chain, int verdict, const char *target);
/* The expressions of a rule, in the kernel's words (linux/netfilter/nf_tables.h). */
void nft_load_meta(struct nft_batch *b, uint32_t key, uint32_t reg);
void nft_store_meta(struct nft_batch *b, uint32_t key, uint32_t reg);
void nft_load_payload(struct nft_batch *b, uint32_t base, uint32_t offset, uint32_t len, uint32_t reg);
/* ip_checksum: keep the IPv4 header checksum right. */
void nft_store_payload(struct nft_batch *b, uint32_t base, uint32_t offset, uint32_t len, uint32_t reg,
                       bool ip_checksum);
/* Loads from an IPv6 extension header; the rule ends if the packet has none of this type. */
void nft_load_extension(struct nft_batch *b, uint8_t type, uint32_t offset, uint32_t len, uint32_t reg);
void nft_load_ct(struct nft_batch *b, uint32_t key, uint32_t reg);
/* Loads a field of one direction of the connection. */
void nft_load_ct_of(struct nft_batch *b, uint32_t key, uint8_t direction, uint32_t reg);
void nft_flow_add(struct nft_batch *b, const char *flowtable);
void nft_load_rt(struct nft_batch *b, uint32_t key, uint32_t reg);
/* Loads the index of the interface through which the router would send to the packet's destination, or 0. With
 * through_input, only the input interface counts, and the lookup uses its VRF. */
void nft_load_route(struct nft_batch *b, bool through_input, uint32_t reg);
void nft_load_xfrm_reqid(struct nft_batch *b, bool outbound, uint32_t reg);
void nft_mask(struct nft_batch *b, uint32_t reg, const void *mask, uint32_t len);
void nft_mask_flip(struct nft_batch *b, uint32_t reg, const void *mask, const void *flip, uint32_t len);
void nft_compare(struct nft_batch *b, uint32_t reg, bool equal, const void *value, uint32_t len);
void nft_within(struct nft_batch *b, uint32_t reg, const void *first, const void *last, uint32_t len);
void nft_lookup(struct nft_batch *b, uint32_t reg, const char *set);
/* id names a set of this batch, or is 0. The rule continues if the result equals found. */
void nft_lookup_by_id(struct nft_batch *b, uint32_t reg, const char *set, uint32_t id, bool found);
void nft_immediate(struct nft_batch *b, uint32_t reg, const void *value, uint32_t len);
void nft_match_tcp_option(struct nft_batch *b, uint8_t kind);
void nft_store_mss(struct nft_batch *b, uint32_t reg);
/* Sends a copy of an IPv4 packet through the next hop and interface in the registers. */
void nft_duplicate(struct nft_batch *b, uint32_t address_reg, uint32_t index_reg);
void nft_notrack(struct nft_batch *b);
/* A transparent proxy to the port (2 octets) in reg; fragments of the table's family are put together in the whole
 * network namespace as long as such a rule exists, whether a packet ever comes to it or not. */
void nft_tproxy(struct nft_batch *b, uint32_t reg);
/* Hashes len bytes starting at register from to a nonzero value, with a random seed for each expression. */
void nft_hash(struct nft_batch *b, uint32_t from, uint32_t len, uint32_t to);
/* Adds an element or renews its timeout. Ends the rule if the map is full. */
void nft_map_update(struct nft_batch *b, const char *map, uint32_t key_reg, uint32_t data_reg);
void nft_map_lookup(struct nft_batch *b, const char *map, uint32_t key_reg, uint32_t data_reg);
void nft_load_inbound_spi(struct nft_batch *b, uint32_t reg);
/* Copies the packet to the listener of an NFLOG group. */
void nft_copy_to_group(struct nft_batch *b, uint16_t group);
/* Passes the packet to the listener of a queue, or drops it without one. xtables uses the NFQUEUE target instead. */
void nft_queue(struct nft_batch *b, uint16_t number, bool xtables);
void nft_count(struct nft_batch *b, const char *counter);
/* At the counter of the element that is in reg; the kernel adds it when it is not there. */
void nft_count_by(struct nft_batch *b, uint32_t reg, const char *set);
void nft_set_update(struct nft_batch *b, uint32_t reg, const char *set);
void nft_verdict(struct nft_batch *b, int verdict, const char *chain); /* chain: NULL, or with NFT_JUMP */

struct nft_counter {
    char table[NFT_NAME_MAX];
    char name[NFT_NAME_MAX];
    uint64_t packets, octets;
};
/* Of one message of a dump. E_UNEXPECTED: something else; E_TRUNCATED, E_BAD_LENGTH. */
err_t nft_parse_counter(struct nft_counter *out, const struct nlmsghdr *message);
/* Is it one of nf_tables, of this type (NFT_MSG_...), with whole attributes? E_UNEXPECTED: of another; E_TRUNCATED, E_BAD_LENGTH. */
err_t nft_check_message(const struct nlmsghdr *message, uint16_t type);
/* Values that the counter lacks are 0. */
void nft_read_counter(const struct nlattr *nest, uint64_t *packets, uint64_t *octets);

#endif
