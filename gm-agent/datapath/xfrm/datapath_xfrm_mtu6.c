/* datapath_xfrm_mtu6.c - IPv6 path MTU discovery for ESP.
 *
 * Routers send Packet Too Big to the host whose address the ESP packet carries. An nftables rule copies these
 * messages to the agent, which lowers the MTU of the anchor for all IPv6 destinations. A packet socket would
 * make the kernel copy every received packet. */
#include <libmnl/libmnl.h>
#include <linux/netfilter/nfnetlink_log.h>

#include "base/clock.h"
#include "base/event.h"
#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

err_t xfrm_mtu6_listen(struct xfrm_datapath *dp)
{
    const struct nfulnl_msg_config_cmd command = {NFULNL_CFG_CMD_BIND};
    const struct nfgenmsg head = {.res_id = htons(NFT_RULESET_LOG_GROUP + dp->site.number)};
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    if (dp->mtu6.listens || (dp->parts & NFT_PART_IPV6) == 0)
        return E_OK;
    struct nlmsghdr *message =
        netlink_begin(buffer, NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_CONFIG, 0, &head, sizeof(head));
    mnl_attr_put(message, NFULA_CFG_CMD, sizeof(command), &command);
    err_t err = netlink_socket_request(dp->mtu6.log, message);
    dp->mtu6.listens = err == E_OK;
    return err;
}

uint32_t xfrm_mtu6_lowest(const struct xfrm_datapath *dp)
{
    return dp->mtu6.learned != 0 && dp->mtu6.learned < dp->site.wan_mtu ? dp->mtu6.learned : dp->site.wan_mtu;
}

static void learn(struct xfrm_datapath *dp, struct bytes packet)
{
    const struct xfrm_sa *sa = xfrm_sending_sa(dp);
    struct path_mtu_hint hint;
    char dst[ADDR_TEXT_MAX];
    if (sa == NULL || !path_mtu_read(&hint, packet) || !xfrm_mtu_concerns_us(dp, &hint) ||
        hint.mtu < IP6_MTU_MIN || hint.mtu >= xfrm_mtu6_lowest(dp))
        return;
    dp->mtu6.learned = hint.mtu;
    dp->mtu6.until_ms = clock_mono_ms(&clock_system) + PATH_MTU_LIFE_MS;
    uint32_t needed = IP6_HEADER_LEN + (uint32_t)esp_sealed_len(&sa->suite, IP6_MTU_MIN);
    if (hint.mtu < needed)
        event(PATH_MTU_TOO_NARROW, addr_format(&hint.dst, dst), (uint32_t)hint.mtu, needed);
    path_mtu_log(&hint, xfrm_plan_fits(&sa->suite, AF_INET6, hint.mtu), xfrm_anchor_add(dp));
    dp->base.stale = true; /* the MSS changes too */
}

static bool on_message(const struct nlmsghdr *message, void *context)
{
    if (message->nlmsg_type == (NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_PACKET))
        learn(context, netlink_bytes(nft_attribute(message, NFULA_PAYLOAD)));
    return true;
}

void xfrm_mtu6_ready(struct xfrm_datapath *dp)
{
    bool lost; /* the router repeats its message for the next large packet */
    netlink_socket_drain(dp->mtu6.log, netlink_socket_port(dp->mtu6.log), on_message, dp, &lost);
}

void xfrm_mtu6_expire(struct xfrm_datapath *dp)
{
    if (dp->mtu6.learned == 0 || clock_mono_ms(&clock_system) < dp->mtu6.until_ms)
        return;
    dp->mtu6.learned = 0;
    dp->base.stale = true;
}
