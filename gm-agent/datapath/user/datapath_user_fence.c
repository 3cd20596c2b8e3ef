/* datapath_user_fence.c - the kernel's part in keeping protected packets off the WAN (nft_fence.h), where it has nftables. */
#include <stdlib.h>
#include <string.h>

#include "base/event.h"
#include "gm-agent/datapath/kernel/nft_counters.h"
#include "gm-agent/datapath/kernel/nft_fence.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

err_t user_fence_open(struct user_datapath *dp)
{
    dp->fence.rules = malloc(NFT_FENCE_MAX);
    if (dp->fence.rules == NULL)
        return E_NO_MEMORY;
    err_t err = xfrm_socket_open(&dp->fence.nft, NETLINK_NETFILTER, 0);
    if (err == E_OK)
        err = xfrm_socket_open(&dp->fence.watch, NETLINK_NETFILTER, NFT_WATCH_GROUPS);
    return err == E_NO_MEMORY ? err : E_OK; /* without a socket there are no rules, as without nftables */
}

static err_t replace(struct user_datapath *dp, const struct datapath_state *state)
{
    struct bytes batch;
    if (dp->fence.nft == NULL)
        return E_UNSUPPORTED;
    err_t err = nft_fence_build(dp->config, state, &dp->own.near, dp->ipv6, !dp->fence.made,
                                xfrm_socket_next_seq(dp->fence.nft), dp->fence.rules, NFT_FENCE_MAX, &batch,
                                &dp->fence.last_seq);
    dp->fence.rules_len = err == E_OK ? batch.len : 0;
    return err == E_OK ? xfrm_socket_batch(dp->fence.nft, batch, dp->fence.last_seq) : err;
}

err_t user_fence_apply(struct user_datapath *dp, const struct datapath_state *state)
{
    err_t err = replace(dp, state);
    if (err == E_OK)
        dp->fence.made = true;
    else if (!dp->fence.told)
        event(DATAPATH_STATE, "user",
              "nftables is unavailable: protected multicast leaves in cleartext if it is routed directly "
              "from the LAN to the WAN");
    dp->fence.told = dp->fence.told || err != E_OK;
    return dp->fence.made ? err : E_OK;
}

bool user_fence_ready(struct user_datapath *dp, int fd)
{
    char table[NFT_NAME_MAX];
    if (dp->fence.watch == NULL || fd != xfrm_socket_fd(dp->fence.watch))
        return false;
    nft_fence_table(dp->config, table);
    if (!nft_table_changed(dp->fence.watch, dp->fence.nft, table) || !dp->fence.made ||
        dp->fence.rules_len == 0)
        return true;
    struct bytes batch = {dp->fence.rules, dp->fence.rules_len};
    err_t err = xfrm_socket_batch(dp->fence.nft, batch, dp->fence.last_seq);
    event(DATAPATH_STATE, "user",
          err == E_OK ? "the nftables table was changed externally; restored"
                      : "the nftables table was changed externally and cannot be restored");
    return true;
}

void user_fence_count(struct user_datapath *dp, struct datapath_counter *counters)
{
    char table[NFT_NAME_MAX];
    uint8_t scratch[NFT_MESSAGE_MAX];
    uint64_t *seen = dp->fence.counted;
    uint64_t now[NFT_COUNTER_COUNT];
    memcpy(now, seen, sizeof(now));
    if (!dp->fence.made)
        return;
    nft_fence_table(dp->config, table);
    nft_counters_dump(dp->fence.nft, scratch, table, now);
    memcpy(seen, now, sizeof(now));
    counters[DP_NO_KEY].count += now[NFT_COUNTER_LEAK];
    counters[DP_NOT_IPSEC].count += now[NFT_COUNTER_NOT_IPSEC];
}

void user_fence_close(struct user_datapath *dp, bool keep)
{
    struct bytes batch;
    uint32_t last_seq;
    if (dp->fence.made && !(keep && !dp->config->fail_open) &&
        nft_fence_remove(dp->config, dp->ipv6, xfrm_socket_next_seq(dp->fence.nft), dp->fence.rules,
                         NFT_FENCE_MAX, &batch, &last_seq) == E_OK &&
        xfrm_socket_batch(dp->fence.nft, batch, last_seq) == E_OK)
        dp->fence.made = false;
    xfrm_socket_close(dp->fence.nft);
    xfrm_socket_close(dp->fence.watch);
    free(dp->fence.rules);
    memset(&dp->fence, 0, sizeof(dp->fence));
}

/* A kernel without nftables holds no rules, and one without IPv6 none of that. */
static err_t remove_fence(const struct gm_datapath_config *config)
{
    struct xfrm_socket *nft = NULL;
    uint8_t *buffer = malloc(NFT_FENCE_MAX);
    struct bytes batch;
    uint32_t last_seq;
    err_t err = buffer == NULL ? E_NO_MEMORY : E_OK;
    if (err == E_OK && xfrm_socket_open(&nft, NETLINK_NETFILTER, 0) == E_OK) {
        for (int ipv6 = 0; ipv6 < 2; ipv6++)
            if (nft_fence_remove(config, ipv6 != 0, xfrm_socket_next_seq(nft), buffer, NFT_FENCE_MAX, &batch, &last_seq) ==
                    E_OK &&
                xfrm_socket_batch(nft, batch, last_seq) == E_PERMISSION)
                err = E_PERMISSION;
    }
    xfrm_socket_close(nft);
    free(buffer);
    return err;
}

err_t datapath_user_sweep(const struct gm_datapath_config *config)
{
    struct netlink_route *netlink = NULL;
    struct own_way *way = calloc(1, sizeof(*way));
    err_t err = way == NULL ? E_NO_MEMORY : netlink_route_open(&netlink);
    if (err == E_OK)
        err = steer_sweep(netlink, config->tun);
    for (int ipv6 = 0; ipv6 < 2 && err == E_OK; ipv6++) {
        *way = (struct own_way){.netlink = netlink,
                                .config = config,
                                .table = steer_first_table(config->tun) + STEER_TABLE_OWN,
                                .ipv6 = ipv6 != 0};
        err_t taken = own_way_open(way);
        own_way_close(way, false);
        if (taken != E_OK && ipv6 == 0)
            err = taken;
    }
    netlink_route_close(netlink);
    free(way);
    return err == E_OK ? remove_fence(config) : err;
}
