/* guard_drop.c - the chains that count and drop packets. */
#include <netinet/in.h> /* Before the kernel's headers. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_senders.h"

/* Each reason has a counter and a chain of the same name. */
struct nft_action guard_drop(struct nft_batch *b, const struct guard_input *in, enum guard_drop reason)
{
    if (in->backup)
        return (struct nft_action){NF_DROP, NULL};
    if (reason == GUARD_DROP_ROUTE && guard_acl_is_closed(b, in->policy))
        reason = GUARD_DROP_CLOSED;
    const char *name = guard_table_counter(reason);
    if (in->drop_chains[reason])
        return (struct nft_action){NFT_GOTO, name};
    in->drop_chains[reason] = true;
    nft_chain_new(b, name, NULL);
    if (reason != GUARD_DROP_QUOTED) { /* A separate rule, because a full set ends the rule. */
        nft_rule_begin(b, name);
        nft_load_meta(b, reason == GUARD_DROP_INBOUND ? guard_ingress_key(in) : NFT_META_OIFNAME, NFT_REG_1);
        nft_set_update(b, NFT_REG_1, reason == GUARD_DROP_INBOUND ? GUARD_SET_REFUSED : GUARD_SET_BLOCKED);
        nft_rule_end(b);
    }
    if (reason == GUARD_DROP_INBOUND)
        nft_senders_record(b, name, NFT_SENDERS_PROTOCOL);
    nft_rule_begin(b, name);
    nft_count(b, name);
    nft_rule_finish(b, NF_DROP, NULL);
    return (struct nft_action){NFT_GOTO, name};
}
