/* nft_acl.h - compiles an ordered list of selectors into a few nftables rules. Pure.
 *
 * Entries with the same action, prefix lengths and protocol share one rule, which looks up the masked addresses and
 * the ports in a hash set. An entry moves up to such a rule only past entries that cannot change its outcome, so
 * the first match still decides.
 *
 * The sets are anonymous, and change atomically with their rules. Interval sets would need fewer rules, but the
 * kernel fills them only after their rules have taken effect. */
#ifndef GM_AGENT_DATAPATH_KERNEL_NFT_ACL_H
#define GM_AGENT_DATAPATH_KERNEL_NFT_ACL_H

#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/datapath/packet/policy.h"

enum nft_field { NFT_FIELD_SRC, NFT_FIELD_DST, NFT_FIELD_SRC_PORT, NFT_FIELD_DST_PORT, NFT_FIELD_PROTOCOL };

struct nft_acl {
    const char *chain;
    struct nft_action {
        int verdict;        /* Any that leaves the chain for good, so not NFT_JUMP. */
        const char *target; /* For NFT_GOTO. */
    } permit, deny;
    /* The list ends the chain: a packet without a match is denied, usually after one lookup. */
    bool denies_rest;
    /* Loads a field of len bytes. NULL takes it from the packet's own headers. */
    void (*load)(struct nft_batch *b, enum nft_field field, uint32_t len, uint32_t reg, const void *context);
    const void *context;
    void (*qualify)(struct nft_batch *b); /* Adds a condition that all entries share. May be NULL. */
    size_t count;
    struct selector entries[POLICY_ENTRY_MAX];
};

/* Appends an entry, unless it is for another family than the batch's table or an earlier entry covers it. */
void nft_acl_add(struct nft_batch *b, struct nft_acl *acl, const struct selector *entry);
/* Appends the rules to the chain, and empties the list. */
void nft_acl_write(struct nft_batch *b, struct nft_acl *acl);

#endif
