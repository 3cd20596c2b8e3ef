/* guard_steering.c - marks packets for the user back end's routing rules in a VRF. */
#include <netinet/in.h> /* Before the kernel's headers. */

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>

#include "gm-agent/datapath/guard/guard_acl.h"
#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/kernel/nft_match.h"

enum { STEER_MARK_BASE = 0x47000000 };

uint32_t guard_mark(const struct gm_datapath_config *config, enum guard_mark kind)
{
    return STEER_MARK_BASE | (uint32_t)gm_config_instance(config) << 16 | kind;
}

static void finish_with_mark(struct nft_batch *b, uint32_t mark)
{
    nft_immediate(b, NFT_REG_1, &mark, sizeof(mark));
    nft_store_meta(b, NFT_META_MARK, NFT_REG_1);
    nft_rule_finish(b, NF_ACCEPT, NULL);
}

void guard_add_vrf_steering(struct nft_batch *b, const struct guard_input *in)
{
    nft_chain_new(b, "steer_in",
                  &(struct nft_hook){"filter", NF_INET_PRE_ROUTING, PRIORITY_AFTER_FILTER, NULL});
    nft_rule_begin(b, "steer_in");
    nft_match_transport(b, IPPROTO_ESP);
    nft_match_device_in(b, NFT_META_IIFNAME, "uplinks");
    finish_with_mark(b, guard_mark(in->config, GUARD_MARK_ESP));

    nft_chain_new(b, "mark_own", NULL);
    nft_rule_always(b, "mark_own", NFT_JUMP, "staying");
    nft_rule_begin(b, "mark_own");
    finish_with_mark(b, guard_mark(in->config, GUARD_MARK_OWN));
    nft_chain_new(b, "acl_own", NULL);
    guard_acl_check(b, "acl_own", in, POLICY_SENT, (struct nft_action){NFT_GOTO, "mark_own"});
    nft_chain_new(b, "steer_own",
                  &(struct nft_hook){"route", NF_INET_LOCAL_OUT, PRIORITY_AFTER_FILTER, NULL});
    guard_begin_unless_esp(b, "steer_own");
    nft_match_address_in(b, false, "own");
    nft_match_device_in(b, NFT_META_OIFNAME, "uplinks");
    nft_rule_finish(b, NFT_GOTO, "acl_own");
}
