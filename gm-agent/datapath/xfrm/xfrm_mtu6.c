#include "gm-agent/datapath/xfrm/xfrm_mtu6.h"

#include <libmnl/libmnl.h>
#include <linux/netfilter/nfnetlink_log.h>

#include "base/clock.h"
#include "base/event.h"
#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/datapath/xfrm/nft_ruleset.h"
#include "gm-agent/datapath/xfrm/xfrm_mtu.h"
#include "gm-agent/host/nft_table.h"

err_t xfrm_mtu6_init(struct xfrm_mtu6 *mtu, const struct xfrm_host *host, const struct xfrm_plan *plan,
                     struct xfrm_routes *routes, const char **why)
{
    *mtu = (struct xfrm_mtu6){.host = host, .plan = plan, .routes = routes};
    *why = "cannot open the nftables netlink socket";
    return netlink_socket_open(&mtu->log, NETLINK_NETFILTER, 0);
}

void xfrm_mtu6_close(struct xfrm_mtu6 *mtu)
{
    netlink_socket_close(mtu->log);
}

err_t xfrm_mtu6_listen(struct xfrm_mtu6 *mtu, const char **why)
{
    const struct nfulnl_msg_config_cmd command = {NFULNL_CFG_CMD_BIND};
    const struct nfgenmsg head = {.res_id = htons(NFT_RULESET_LOG_GROUP + mtu->host->site.number)};
    _Alignas(struct nlmsghdr) uint8_t buffer[NETLINK_REQUEST_MAX];
    if (mtu->listens)
        return E_OK;
    struct nlmsghdr *message =
        netlink_begin(buffer, NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_CONFIG, 0, &head, sizeof(head));
    mnl_attr_put(message, NFULA_CFG_CMD, sizeof(command), &command);
    *why = "cannot listen for ICMPv6 Packet Too Big messages (modprobe nfnetlink_log)";
    err_t err = netlink_socket_request(mtu->log, message);
    mtu->listens = err == E_OK;
    return err;
}

static uint32_t esp_mtu(const struct xfrm_mtu6 *mtu)
{
    return mtu->learned != 0 && mtu->learned < mtu->host->site.wan_mtu ? mtu->learned
                                                                       : mtu->host->site.wan_mtu;
}

uint32_t xfrm_mtu6_plaintext(const struct xfrm_mtu6 *mtu)
{
    const struct xfrm_site *site = &mtu->host->site;
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, site);
    const uint32_t fits = sa != NULL ? xfrm_plan_suite_mtu(&sa->suite, AF_INET6, esp_mtu(mtu)) : 0;
    return site->inner_mtu >= IP6_MTU_MIN && site->inner_mtu < fits ? site->inner_mtu : fits;
}

uint32_t xfrm_mtu6_of_anchor(const struct xfrm_mtu6 *mtu)
{
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, &mtu->host->site);
    return sa != NULL ? IP6_HEADER_LEN + (uint32_t)esp_sealed_len(&sa->suite, xfrm_mtu6_plaintext(mtu)) : 0;
}

static void learn(struct xfrm_mtu6 *mtu, struct bytes packet)
{
    const struct xfrm_sa *sa = xfrm_plan_outbound_sa(mtu->plan, &mtu->host->site);
    struct path_mtu_hint hint;
    char dst[ADDR_TEXT_MAX];
    if (sa == NULL || !path_mtu_read(&hint, packet) || !xfrm_mtu_is_plausible(mtu->plan, &hint) ||
        hint.mtu < IP6_MTU_MIN || hint.mtu >= esp_mtu(mtu))
        return;
    mtu->learned = hint.mtu;
    mtu->expire_ms = clock_mono_ms(&clock_system) + PATH_MTU_LIFE_MS;
    uint32_t needed = IP6_HEADER_LEN + (uint32_t)esp_sealed_len(&sa->suite, IP6_MTU_MIN);
    if (hint.mtu < needed)
        event(PATH_MTU_TOO_NARROW, addr_format(&hint.dst, dst), (uint32_t)hint.mtu, needed);
    const err_t err = xfrm_routes_set_mtu6(mtu->routes, xfrm_mtu6_of_anchor(mtu));
    path_mtu_log(&hint, xfrm_plan_suite_mtu(&sa->suite, AF_INET6, hint.mtu), err);
}

static bool on_message(const struct nlmsghdr *message, void *context)
{
    if (message->nlmsg_type == (NFNL_SUBSYS_ULOG << 8 | NFULNL_MSG_PACKET))
        learn(context, netlink_bytes(nft_attribute(message, NFULA_PAYLOAD)));
    return true;
}

bool xfrm_mtu6_ready(struct xfrm_mtu6 *mtu)
{
    const uint16_t before = mtu->learned;
    bool lost; /* The router repeats its message for the next large packet. */
    netlink_socket_drain(mtu->log, netlink_socket_port(mtu->log), on_message, mtu, &lost);
    return mtu->learned != before;
}

void xfrm_mtu6_expire(struct xfrm_mtu6 *mtu)
{
    if (clock_mono_ms(&clock_system) >= mtu->expire_ms)
        mtu->learned = 0;
}
