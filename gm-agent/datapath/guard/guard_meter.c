#include <netinet/in.h> /* Before the kernel's headers. */

#include "gm-agent/datapath/guard/guard_meter.h"

#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <stdio.h>
#include <string.h>

#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/guard/guard_parts.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/nft_match.h"

enum {
    PRIORITY_FIRST = INT32_MIN + 1,
    PRIORITY_LAST = INT32_MAX - 1,
    VXLAN_PORT = 4789,
    CHAIN_NAME_MAX = 32
};

/* Each passage has a counter and a chain of the same name. */
static const char *const passage_names[PASSAGE_COUNT] = {
    [PASSAGE_FORWARDED_IN] = "forwarded_in", [PASSAGE_FORWARDED_OUT] = "forwarded_out",
    [PASSAGE_TUNNEL_IN] = "tunnel_in",       [PASSAGE_ESP_OUT] = "esp_out",
    [PASSAGE_ARRIVED] = "arrived",
};

/* Counts packets that the ACL protects if their input or output interface, as key selects, is an uplink. */
static void count_on_uplink(struct nft_batch *b, const struct guard_input *in, const char *hook, uint32_t key,
                            enum passage passage)
{
    const bool inbound = passage != PASSAGE_FORWARDED_OUT;
    char chain[CHAIN_NAME_MAX];
    snprintf(chain, sizeof(chain), "acl_%s", passage_names[passage]);
    nft_chain_new(b, chain, NULL);
    guard_acl_check(b, chain, in, inbound ? POLICY_FORWARD_IN : POLICY_SENT,
                    (struct nft_action){NFT_GOTO, passage_names[passage]});
    nft_rule_begin(b, hook);
    if (inbound)
        guard_match_network(b, guard_multicast(b), true);
    nft_match_device_in(b, key, "uplinks");
    nft_rule_finish(b, NFT_GOTO, chain);
}

static void count_inbound(struct nft_batch *b, const struct guard_input *in, const char *hook,
                          enum passage passage)
{
    guard_add_hook(b, in, hook, NF_INET_FORWARD, passage == PASSAGE_ARRIVED ? PRIORITY_FIRST : PRIORITY_LAST);
    guard_accept_unrelated(b, in, hook);
    guard_begin_decrypted(b, in, hook);
    nft_match_device_not_in(b, NFT_META_OIFNAME, "wan");
    nft_rule_finish(b, NFT_GOTO, passage_names[passage]);
    /* Multicast is decrypted in place, and the guard has dropped any that arrived in cleartext. */
    if (!in->policy->kernel_encrypts)
        count_on_uplink(b, in, hook, guard_ingress_key(in), passage);
}

static void count_forwarded(struct nft_batch *b, const struct guard_input *in)
{
    count_inbound(b, in, "arriving", PASSAGE_ARRIVED);
    count_inbound(b, in, "through", PASSAGE_FORWARDED_IN);
    if (!in->policy->kernel_encrypts) {
        nft_rule_begin(b, "through");
        nft_match_device(b, NFT_META_OIFNAME, in->config->tun, true);
        nft_rule_finish(b, NFT_GOTO, passage_names[PASSAGE_FORWARDED_OUT]);
    }
    count_on_uplink(b, in, "through", NFT_META_OIFNAME, PASSAGE_FORWARDED_OUT);
}

static void count_tunnels(struct nft_batch *b, const struct guard_input *in)
{
    static const uint8_t protocols[] = {IPPROTO_GRE, IPPROTO_IPIP, IPPROTO_IPV6, IPPROTO_UDP};
    guard_add_hook(b, in, "to_router", NF_INET_LOCAL_IN, PRIORITY_LAST);
    guard_accept_unrelated(b, in, "to_router");
    for (size_t i = 0; i < ARRAY_LEN(protocols); i++) {
        guard_begin_decrypted(b, in, "to_router");
        nft_match_transport(b, protocols[i]);
        nft_match_port(b, sizeof(uint16_t), protocols[i] == IPPROTO_UDP ? VXLAN_PORT : 0);
        nft_rule_finish(b, NFT_GOTO, passage_names[PASSAGE_TUNNEL_IN]);
    }
}

static void add_rules(struct nft_batch *b, const struct guard_input *in)
{
    nft_table_own(b);
    nft_rules_flush(b);
    if (guard_acl_is_closed(b, in->policy) || !guard_acl_protects(b, in->policy, POLICY_ANY_PATH))
        return;
    for (enum passage passage = 0; passage < PASSAGE_COUNT; passage++) {
        nft_counter_new(b, passage_names[passage]);
        nft_chain_new(b, passage_names[passage], NULL);
        nft_rule_begin(b, passage_names[passage]);
        nft_count(b, passage_names[passage]);
        nft_rule_finish(b, NF_ACCEPT, NULL);
    }
    guard_add_interface_sets(b, in);
    guard_add_address_sets(b, in);
    guard_acl_create(b, in);
    count_forwarded(b, in);
    count_tunnels(b, in);
    guard_add_hook(b, in, "sent", NF_INET_POST_ROUTING, PRIORITY_LAST);
    nft_rule_begin(b, "sent");
    guard_match_esp(b, true);
    nft_match_device_in(b, NFT_META_OIFNAME, "members");
    nft_rule_finish(b, NFT_GOTO, passage_names[PASSAGE_ESP_OUT]);
}

/* The layout is constant, because a chain that is no longer needed is merely left empty. */
static err_t build(struct nft_batch *b, bool recreate, void *context, struct managed_batch *out)
{
    const struct guard_input *in = context;
    for (int ipv6 = 0; ipv6 <= in->has_ipv6; ipv6++) {
        guard_table_begin(b, ipv6, recreate);
        add_rules(b, in);
    }
    return managed_batch_finish(b, 0, out);
}

static const char *counter_name(unsigned passage)
{
    return passage_names[passage];
}

void guard_meter_init(struct guard_meter *meter, const struct gm_datapath_config *config,
                      struct netlink_socket *nft)
{
    static const struct managed_table_type type = {build, GUARD_BATCH_MAX, .is_exclusive = true,
                                                   .counter_name = counter_name,
                                                   .counter_count = PASSAGE_COUNT};
    char name[NFT_NAME_MAX];
    *meter = (struct guard_meter){0};
    guard_table_owned_name(config, "meter", name);
    managed_table_init(&meter->table, &type, nft, name);
}

void guard_meter_update(struct guard_meter *meter, const struct guard_input *in)
{
    if (meter->revision == in->revision)
        return;
    struct guard_input input = *in;
    const bool is_rejected = managed_table_commit(&meter->table, &input) != E_OK;
    if (is_rejected && !meter->is_rejected)
        event(DATAPATH_STATE, "guard",
              "cannot install the meter table (needs Linux 5.13): the status takes the router's own "
              "traffic for that of its LANs");
    meter->is_rejected = is_rejected;
    meter->revision = in->revision;
}

unsigned guard_meter_read(struct guard_meter *meter)
{
    uint64_t before[PASSAGE_COUNT];
    unsigned grown = 0;
    memcpy(before, meter->table.packets, sizeof(before));
    managed_table_read_counters(&meter->table);
    for (enum passage passage = 0; passage < PASSAGE_COUNT; passage++)
        grown |= meter->table.packets[passage] > before[passage] ? PASSAGE_BIT(passage) : 0;
    return grown;
}

void guard_meter_stop(struct guard_meter *meter)
{
    if (meter->revision == 0)
        return;
    IGNORE(guard_table_delete(meter->table.nft, meter->table.kernel.name));
    managed_table_forget(&meter->table);
    meter->revision = 0;
    meter->is_rejected = false;
}
