#include "gm-agent/datapath/backend_choice.h"

#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/xfrm/xfrm_probe.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"
#include "gm-agent/host/topology.h"

static const uint8_t families[] = {AF_INET, AF_INET6};

static bool has_user_routes(const struct gm_datapath_config *config)
{
    struct netlink_socket *netlink = NULL;
    bool has = netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK &&
               netlink_table_leads_by(netlink, steer_first_table(config->tun) + STEER_TABLE_GUARD, 0);
    netlink_socket_close(netlink);
    return has;
}

err_t backend_facts_read(struct backend_facts *out, const struct gm_datapath_config *config)
{
    static const struct esp_suite cbc = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    static const struct esp_suite gcm = {ESP_AES_GCM_16, 256, AUTH_NONE};
    struct netlink_socket *xfrm = NULL, *nft = NULL;
    struct xfrm_site site = xfrm_try_site(config);
    *out = (struct backend_facts){.user_was_active = has_user_routes(config)};
    err_t err = netlink_socket_open(&xfrm, NETLINK_XFRM, 0);
    if (err == E_OK)
        err = netlink_socket_open(&nft, NETLINK_NETFILTER, 0);
    for (size_t i = 0; i < ARRAY_LEN(families) && err == E_OK; i++) {
        out->cbc[i] = xfrm_try(xfrm, &site, families[i], &cbc) == E_OK;
        out->gcm[i] = xfrm_try(xfrm, &site, families[i], &gcm) == E_OK;
        out->rules[i] = (out->cbc[i] || out->gcm[i]) && xfrm_try_rules(nft, &site, families[i]) == E_OK;
    }
    netlink_socket_close(xfrm);
    netlink_socket_close(nft);
    return err == E_PERMISSION ? err : E_OK;
}

void backend_facts_update(struct backend_facts *facts, const struct topology *topology)
{
    for (size_t i = 0; i < ARRAY_LEN(families); i++)
        facts->offload[i] |= xfrm_try_repeats(families[i]);
    for (size_t i = 0; i < topology->link_count; i++)
        facts->unlisted_uplink |= topology->links[i].role == LINK_TRANSIT && topology->links[i].has_default;
}

static const char *key_obstacle(const struct backend_facts *facts, const struct datapath_state *state,
                                size_t family)
{
    for (size_t i = 0; i < state->in_count; i++) {
        bool gcm = tek_is_counter_mode(state->in[i]);
        if (!(gcm ? facts->gcm : facts->cbc)[family])
            return "the kernel lacks the group's cipher";
        if (gcm && state->sid_bits > XFRM_SID_BITS_MAX)
            return "kernel AES-GCM needs 8- or 12-bit sender IDs";
        if (gcm && facts->offload[family])
            return "the kernel's ESP offload module would reuse AES-GCM nonces";
    }
    return NULL;
}

static bool protects(const struct datapath_state *state, uint8_t family)
{
    for (size_t i = 0; i < state->selector_count; i++)
        if (!state->selectors[i].deny && state->selectors[i].src.addr.family == family)
            return true;
    return false;
}

static const char *obstacle(const struct backend_facts *facts, const struct datapath_state *state)
{
    if (!facts->cbc[0] && !facts->gcm[0])
        return "the kernel has no ESP support";
    if (!facts->rules[0])
        return "the kernel lacks nftables support for IPsec";
    if (state == NULL)
        return facts->user_was_active ? "the previous run used this backend" : NULL;
    if (state->time_window_ms != 0)
        return "the group uses time-based anti-replay";
    if (facts->unlisted_uplink)
        return "an interface with a default route is not listed in datapath.wan";
    const char *why = NULL;
    for (size_t i = 0; i < ARRAY_LEN(families) && why == NULL; i++)
        if (protects(state, families[i]))
            why = facts->rules[i] ? key_obstacle(facts, state, i) : "the kernel cannot encrypt IPv6";
    return why;
}

struct backend_choice backend_choose(const struct backend_facts *facts, const struct datapath_state *state)
{
    const char *why = obstacle(facts, state);
    if (why != NULL)
        return (struct backend_choice){GM_BACKEND_USER, why};
    return (struct backend_choice){GM_BACKEND_XFRM, state != NULL ? "the kernel supports the policy"
                                                                  : "the kernel supports ESP"};
}
