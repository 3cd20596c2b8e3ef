/* flow_offload_rules.c - detects flowtables, and claims protected connections before they can. */
#include <arpa/inet.h>
#include <libmnl/libmnl.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_conntrack_common.h>
#include <linux/netfilter/nf_conntrack_tuple_common.h>
#include <linux/netfilter/nf_tables.h>
#include <strings.h>

#include "gm-agent/datapath/guard/flow_offload.h"
#include "gm-agent/datapath/guard/guard_acl.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_match.h"
#include "gm-agent/host/nft_table.h"

/* The source or destination of one direction of a connection. */
struct end {
    uint8_t direction;
    bool destination;
};

/* Both directions as the guard sees them, before and after source NAT. The destination is always translated. */
static const struct view {
    const char *chain;
    struct end from, to;
    uint32_t only_with; /* A status bit of the connection, or 0. */
} views[] = {
    {"claim_request", {IP_CT_DIR_ORIGINAL, false}, {IP_CT_DIR_REPLY, false}, 0},
    {"claim_reply", {IP_CT_DIR_REPLY, false}, {IP_CT_DIR_ORIGINAL, false}, 0},
    {"claim_request_nat", {IP_CT_DIR_REPLY, true}, {IP_CT_DIR_REPLY, false}, IPS_SRC_NAT},
    {"claim_reply_nat", {IP_CT_DIR_ORIGINAL, true}, {IP_CT_DIR_ORIGINAL, false}, IPS_DST_NAT},
};

static bool note_flowtable(const struct nlmsghdr *message, void *context)
{
    *(bool *)context |= !nft_is_agents(message);
    return true;
}

err_t flow_offload_detect(struct netlink_socket *nft, bool *out)
{
    bool found = false;
    err_t err = nft_dump(nft, (struct nft_query){.type = NFT_MSG_GETFLOWTABLE}, note_flowtable, NULL, &found);
    if (err == E_OK)
        *out = found;
    return err;
}

static void match_status(struct nft_batch *b, uint32_t bit)
{
    const uint32_t none = 0;
    nft_load_ct(b, NFT_CT_STATUS, NFT_REG_1);
    nft_mask(b, NFT_REG_1, &bit, sizeof(bit));
    nft_compare(b, NFT_REG_1, false, &none, sizeof(none));
}

static void load_view(struct nft_batch *b, enum nft_field field, uint32_t len, uint32_t reg,
                      const void *context)
{
    static const uint32_t keys[2][2] = {{NFT_CT_SRC_IP, NFT_CT_DST_IP}, {NFT_CT_SRC_IP6, NFT_CT_DST_IP6}};
    const struct view *view = context;
    const struct end end = field == NFT_FIELD_SRC || field == NFT_FIELD_SRC_PORT ? view->from : view->to;
    (void)len;
    if (field == NFT_FIELD_PROTOCOL)
        nft_load_meta(b, NFT_META_L4PROTO, reg);
    else if (field >= NFT_FIELD_SRC_PORT)
        nft_load_ct_of(b, end.destination ? NFT_CT_PROTO_DST : NFT_CT_PROTO_SRC, end.direction, reg);
    else
        nft_load_ct_of(b, keys[b->family == NFPROTO_IPV6][end.destination], end.direction, reg);
}

/* Exemptions are left out, and a closed member claims on every uplink: claiming too much costs only speed. */
static void add_view(struct nft_batch *b, const struct view *view, const struct guard_policy *policy)
{
    struct nft_acl acl = {view->chain,         {NFT_GOTO, "claim"}, {NFT_RETURN, NULL},
                          .denies_rest = true, .load = load_view,   .context = view};
    nft_chain_new(b, view->chain, NULL);
    for (size_t i = 0; i < policy->rules.count; i++) {
        const struct policy_entry *entry = &policy->rules.entries[i];
        if (!policy_is_exemption(entry) && (entry->paths & POLICY_FORWARDED) != 0)
            nft_acl_add(b, &acl, &entry->match);
    }
    if (guard_acl_is_closed(b, policy))
        nft_acl_add(b, &acl, &policy_everything[b->family == NFPROTO_IPV6]);
    nft_acl_write(b, &acl);
    nft_rule_begin(b, "claim_flows");
    if (view->only_with != 0)
        match_status(b, view->only_with);
    nft_rule_finish(b, NFT_JUMP, view->chain);
}

void flow_offload_rules(struct nft_batch *b, const struct guard_policy *policy)
{
    nft_flowtable_new(b, "claimed");
    nft_chain_new(b, "claim", NULL);
    nft_rule_begin(b, "claim");
    nft_flow_add(b, "claimed");
    nft_rule_end(b);
    nft_rule_always(b, "claim", NF_ACCEPT, NULL);
    nft_chain_new(b, "claim_flows",
                  &(struct nft_hook){"filter", NF_INET_FORWARD, FLOW_OFFLOAD_PRIORITY + 1, NULL});
    nft_rule_begin(b, "claim_flows");
    match_status(b, IPS_OFFLOAD);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    nft_rule_begin(b, "claim_flows");
    nft_match_device_in(b, NFT_META_IIFNAME, GUARD_SET_INSIDE);
    nft_match_device_in(b, NFT_META_OIFNAME, GUARD_SET_INSIDE);
    nft_rule_finish(b, NF_ACCEPT, NULL);
    for (size_t i = 0; i < ARRAY_LEN(views); i++)
        add_view(b, &views[i], policy);
}
