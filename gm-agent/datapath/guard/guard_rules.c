/* guard_rules.c - assembles the guard's table and its backup. */
#include "gm-agent/datapath/guard/guard_rules.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <string.h>

#include "gm-agent/datapath/guard/flow_offload.h"
#include "gm-agent/datapath/guard/guard_acl.h"
#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_match.h"

enum { BLOCKED_TIMEOUT_MS = 4000 }; /* Slightly longer than "explain" watches the counters. */

void guard_policy_init(struct guard_policy *out, const struct datapath_state *state)
{
    memset(out, 0, sizeof(*out));
    for (size_t i = 0; i < state->rules->count; i++)
        policy_list_add(&out->rules, &state->rules->entries[i]);
    out->acl_count = state->direction != DATAPATH_RECEIVE_ONLY ? state->selector_count : 0;
    out->keeps_encrypted = state->selector_count != 0 && !state->group_is_receive_only;
    out->unattended = (state->closed && !state->steers_own) || state->awaits_backend;
    out->kernel_encrypts = state->backend != GM_BACKEND_USER;
    out->closed = state->closed;
    out->ipv6_closed = state->closed || (state->ipv6_closed && out->kernel_encrypts);
}

/* No packet reaches this rule. Its presence enables reassembly without connection tracking. */
static void add_reassembly(struct nft_batch *b)
{
    const uint16_t port = 0;
    nft_chain_new(b, "reassembly", NULL);
    nft_rule_begin(b, "reassembly");
    nft_comment_begin(b, NFT_META_IIFNAME);
    nft_immediate(b, NFT_REG_1, &port, sizeof(port));
    nft_tproxy(b, NFT_REG_1);
    nft_rule_end(b);
}

/* Returns false if the family needs no rules. */
static bool add_filters(struct nft_batch *b, const struct guard_input *input, enum guard_checks checks)
{
    nft_rules_flush(b);
    guard_add_interface_sets(b, input);
    if (!guard_acl_is_closed(b, input->policy) &&
        !policy_permits(&input->policy->rules, &policy_everything[b->family == NFPROTO_IPV6]))
        return false;
    guard_add_address_sets(b, input);
    guard_acl_create(b, input);
    guard_add_staying(b, input);
    guard_add_inbound(b, input);
    if (input->claims_flows)
        flow_offload_rules(b, input->policy);
    if (checks != GUARD_CHECKS_NONE)
        guard_add_postrouting(b, input, checks == GUARD_CHECKS_AROUND_NAT);
    return true;
}

void guard_rules_build_backup(struct nft_batch *b, const struct guard_input *input, enum guard_checks checks)
{
    struct guard_input backup = *input;
    backup.backup = true;
    nft_table_own(b);
    add_filters(b, &backup, checks);
}

void guard_rules_build(struct nft_batch *b, const struct guard_input *input)
{
    const struct guard_policy *policy = input->policy;
    bool drop_chains[GUARD_DROP_COUNT] = {false};
    struct guard_input counting = *input;
    counting.drop_chains = drop_chains;
    nft_table_new(b);
    nft_name_set_new(b, GUARD_SET_BLOCKED, BLOCKED_TIMEOUT_MS);
    nft_name_set_new(b, GUARD_SET_REFUSED, BLOCKED_TIMEOUT_MS);
    for (enum guard_drop reason = 0; reason < GUARD_DROP_COUNT; reason++)
        nft_counter_new(b, guard_table_counter(reason));
    if (!add_filters(b, &counting, GUARD_CHECKS_AROUND_NAT))
        return;
    if (!policy->kernel_encrypts && guard_in_vrf(input))
        guard_add_vrf_steering(b, input);
    if (guard_reassembles(b, input))
        add_reassembly(b);
}
