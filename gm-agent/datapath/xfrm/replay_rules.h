/* replay_rules.h - the nftables table that drops ESP with an old sequence number before it is decrypted. Pure.
 *
 * Two sets hold one element for each slot of a key, from now to the key's horizon. The elements expire
 * automatically, so the rules need no update while time passes:
 *
 *   fresh   expires a window after its slot begins. A packet below the horizon and not in it is dropped.
 *   early   expires shortly before its slot begins. A packet in it, or beyond the horizon, is counted.
 *
 * An element is the first number of its slot plus the key's tag. An update only adds elements, because a
 * packet on another CPU can miss one that is being replaced. To correct its time, a key gets a new tag.
 *
 * The table also gives the remaining packets the mark that the inbound SAs require. Nothing is therefore
 * decrypted while the table is missing, nor by the kernel's ESP offload, which precedes all hooks. */
#ifndef GM_AGENT_DATAPATH_XFRM_REPLAY_RULES_H
#define GM_AGENT_DATAPATH_XFRM_REPLAY_RULES_H

#include "gm-agent/datapath/kernel/nft_message.h"
#include "gm-agent/datapath/xfrm/replay_plan.h"

enum replay_counter {
    REPLAY_COUNTER_EARLY,
    REPLAY_COUNTER_LATE,
    REPLAY_COUNTER_LAGGING, /* late, but accepted because of replay_key.lag_us */
    REPLAY_COUNTER_COUNT
};

enum { REPLAY_RULES_MAX = 512 << 10 }; /* bytes of a batch */

void replay_rules_table(const struct xfrm_site *site, char out[NFT_NAME_MAX]);
const char *replay_rules_counter_name(unsigned counter);
/* True if a key has no elements yet, or is close to its horizon. */
bool replay_rules_are_due(const struct replay_plan *plan, uint64_t now_ms);
/* Writes an update, or with recreate the whole table, and records the tags and horizons in the plan. *last_tag
 * is the tag that was assigned last. */
void replay_rules_write(struct nft_batch *b, const struct xfrm_site *site, const char *table,
                        struct replay_plan *plan, bool recreate, uint32_t *last_tag, uint64_t now_ms);
void replay_rules_remove(struct nft_batch *b, const struct xfrm_site *site, const char *table);

#endif
