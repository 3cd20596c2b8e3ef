#include "gm-agent/datapath/backend_choice.h"

#include "gm-agent/datapath/xfrm/xfrm_try.h"
#include "gm-agent/host/topology.h"

static const uint8_t families[] = {AF_INET, AF_INET6};
static const char kept[] = "the site used it before the upgrade; gm-agent -t shows how to switch";

enum gm_backend backend_detect(const struct gm_datapath_config *config)
{
    if (config->backend == GM_BACKEND_AUTO && !datapath_user_has_leftovers(config) &&
        datapath_xfrm_has_policy(config))
        return GM_BACKEND_XFRM;
    return gm_config_backend(config).backend;
}

err_t backend_facts_read(struct backend_facts *out, const struct gm_datapath_config *config,
                         enum gm_history history)
{
    static const struct esp_suite cbc = {ESP_AES_CBC, 256, AUTH_HMAC_SHA256};
    static const struct esp_suite gcm = {ESP_AES_GCM_16, 256, AUTH_NONE};
    struct netlink_socket *xfrm = NULL, *nft = NULL;
    struct xfrm_site site = xfrm_try_site(config);
    *out = (struct backend_facts){.user_was_active = datapath_user_has_leftovers(config), .history = history};
    if (out->user_was_active && (out->history == GM_HISTORY_NONE || out->history == GM_HISTORY_XFRM))
        out->history = GM_HISTORY_OLDER;
    else if (!out->user_was_active && datapath_xfrm_has_policy(config))
        out->history = GM_HISTORY_XFRM;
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

static const char *obstacle(const struct backend_facts *facts, const struct datapath_state *state)
{
    if (!facts->cbc[0] && !facts->gcm[0])
        return "the kernel has no ESP support";
    if (!facts->rules[0])
        return "the kernel lacks nftables support for IPsec";
    if (state == NULL)
        return NULL;
    for (size_t i = 0; i < state->in_count; i++)
        if (state->in[i]->replay.format == REPLAY_IN_IV)
            return "the group's anti-replay uses the IV format";
    const char *why = NULL;
    for (size_t i = 0; i < ARRAY_LEN(families) && why == NULL; i++)
        if (policy_acl_has_family(state->selectors, state->selector_count, families[i]))
            why = facts->rules[i] ? key_obstacle(facts, state, i) : "the kernel cannot encrypt IPv6";
    return why;
}

void backend_facts_update(struct backend_facts *facts, const struct datapath_state *state)
{
    for (size_t i = 0; i < ARRAY_LEN(families); i++)
        facts->offload[i] |= xfrm_try_has_offload(families[i]);
    for (size_t i = 0; facts->history == GM_HISTORY_OLDER && i < state->topology->link_count; i++)
        if (state->topology->links[i].role == LINK_TRANSIT &&
            topology_has_default(&state->topology->links[i]))
            facts->history = GM_HISTORY_KEEP_USER;
    /* Such keys change their format when the group's last agent is upgraded, without any policy change. */
    for (size_t i = 0; facts->history == GM_HISTORY_OLDER && i < state->in_count; i++)
        if (state->in[i]->replay.format == REPLAY_IN_IV && !tek_is_counter_mode(state->in[i]))
            facts->history = GM_HISTORY_KEEP_USER;
    if (state->in_count == 0 || facts->history == GM_HISTORY_KEEP_USER)
        return;
    if (obstacle(facts, state) != NULL)
        facts->history = GM_HISTORY_AUTO;
    else if (facts->history == GM_HISTORY_OLDER && facts->user_was_active)
        facts->history = GM_HISTORY_KEEP_USER; /* The cause was a route that has gone since. */
    else
        facts->history = GM_HISTORY_XFRM;
}

struct backend_choice backend_choose(const struct backend_facts *facts, const struct datapath_state *state)
{
    const char *why = obstacle(facts, state);
    if (why == NULL && facts->history == GM_HISTORY_KEEP_USER)
        why = kept;
    if (why == NULL && state == NULL && facts->user_was_active)
        why = facts->history == GM_HISTORY_OLDER ? kept : "the previous run used this backend";
    if (why != NULL)
        return (struct backend_choice){GM_BACKEND_USER, why};
    return (struct backend_choice){GM_BACKEND_XFRM, state != NULL ? "the kernel supports the policy"
                                                                  : "the kernel supports ESP"};
}

struct backend_choice backend_predict(const struct gm_datapath_config *config, enum gm_history history,
                                      const struct topology *topology)
{
    struct backend_facts facts;
    if (config->backend != GM_BACKEND_AUTO || backend_facts_read(&facts, config, history) != E_OK)
        return gm_config_backend(config);
    backend_facts_update(&facts, &(struct datapath_state){.topology = topology});
    return backend_choose(&facts, NULL);
}

bool backend_is_kept(struct backend_choice choice)
{
    return choice.reason == kept;
}
