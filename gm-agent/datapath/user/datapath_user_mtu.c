/* datapath_user_mtu.c - the MTU of cleartext: from the uplinks, their routes and the errors of routers. */
#include <string.h>

#include "base/event.h"
#include "gm-agent/datapath/kernel/packet_tap.h"
#include "gm-agent/datapath/packet/tcp_mss.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

/* Is it about ESP that we may have sent? Then the quoted addresses are of the policy, and the key is known.
 */
static bool is_about_us(const struct user_datapath *dp, const struct path_mtu_hint *hint)
{
    struct ip_packet quoted = {0};
    bool known = false;
    quoted.src = hint->src;
    quoted.dst = hint->dst;
    for (size_t i = 0; i < dp->path.sa_count; i++)
        known = known || dp->path.sas[i].spi == hint->spi;
    return known && policy_names_addresses(&dp->path.program, &quoted);
}

/* IPv6 hosts need not go below 1280 octets, and what ESP adds does not fit there: name the black hole. */
static void tell_too_narrow(const struct user_datapath *dp, const struct path_mtu_hint *hint)
{
    char dst[ADDR_TEXT_MAX];
    uint32_t needed = hint->mtu;
    while (esp_path_inner_mtu(&dp->path, AF_INET6, needed) < IP6_MTU_MIN && needed < PACKET_MAX)
        needed++;
    event(PATH_MTU_TOO_NARROW, addr_format(&hint->dst, dst), (uint32_t)hint->mtu, needed);
}

/* IPv6 hosts cannot go below 1280 bytes. */
static uint32_t inner_mtu(const struct user_datapath *dp, uint8_t family, uint32_t outer)
{
    const size_t inner = esp_path_inner_mtu(&dp->path, family, outer < PACKET_MAX ? outer : PACKET_MAX);
    return family == AF_INET6 && inner < IP6_MTU_MIN ? IP6_MTU_MIN : (uint32_t)inner;
}

static void take(void *context, const struct path_mtu_hint *hint)
{
    struct user_datapath *dp = context;
    if (!is_about_us(dp, hint) || !path_mtu_learn(&dp->mtu, &hint->dst, hint->mtu, dp->path.mono_ms))
        return;
    if (hint->dst.family == AF_INET6 && esp_path_inner_mtu(&dp->path, AF_INET6, hint->mtu) < IP6_MTU_MIN)
        tell_too_narrow(dp, hint);
    path_mtu_log(hint, inner_mtu(dp, hint->dst.family, hint->mtu), E_OK);
    dp->learned_mtu = true;
}

void user_mtu_learn(struct user_datapath *dp, int fd)
{
    packet_tap_complaints(fd, take, dp);
    const err_t err = dp->learned_mtu ? user_steer(dp) : E_OK;
    if (err != E_OK)
        event(DATAPATH_ERROR, "path MTU", err_text(err));
    dp->learned_mtu = false;
}

static void add_limit(const struct user_datapath *dp, struct steering_limits *out, struct prefix dst,
                      uint32_t outer)
{
    const uint32_t mtu = inner_mtu(dp, dst.addr.family, outer);
    if (mtu < dp->tun_mtu)
        out->entries[out->count++] = (struct steering_limit){dst, mtu};
}

void user_mtu_limits(struct user_datapath *dp, struct steering_limits *out)
{
    struct addr expired;
    while (path_mtu_forget(&dp->mtu, dp->path.mono_ms, &expired))
        ;
    out->count = 0;
    for (size_t i = 0; i < dp->topology->mtu_route_count; i++) {
        const struct topology_mtu_route *route = &dp->topology->mtu_routes[i];
        const uint32_t pinned = dp->uplinks.pinned[route->dst.addr.family == AF_INET6];
        if (pinned == 0 || pinned == route->index)
            add_limit(dp, out, route->dst, route->mtu);
    }
    for (size_t i = 0; i < dp->mtu.count; i++) {
        const struct addr *host = &dp->mtu.hosts[i].dst;
        add_limit(dp, out, (struct prefix){*host, (uint8_t)(8 * addr_len(host))}, dp->mtu.hosts[i].mtu);
    }
}

static uint32_t lower(uint32_t mtu, uint32_t other)
{
    return other != 0 && other < mtu ? other : mtu;
}

size_t user_mtu_via(const struct user_datapath *dp, uint32_t uplink, const struct addr *dst)
{
    const struct topology *topology = dp->topology;
    uint32_t outer = dp->uplinks.mtu;
    for (size_t i = 0; i < topology->link_count; i++)
        if (topology->links[i].index == uplink)
            outer = topology->links[i].mtu;
    for (size_t i = 0; i < topology->mtu_route_count; i++)
        if (topology->mtu_routes[i].index == uplink && prefix_has(&topology->mtu_routes[i].dst, dst))
            outer = lower(outer, topology->mtu_routes[i].mtu);
    const uint32_t inner = inner_mtu(dp, dst->family, lower(outer, path_mtu_find(&dp->mtu, dst)));
    return dst->family == AF_INET6 && dp->config->mtu < IP6_MTU_MIN ? inner : lower(inner, dp->config->mtu);
}

uint32_t user_mtu_fits(const struct datapath *datapath, const struct addr *dst)
{
    const struct user_datapath *dp = (const struct user_datapath *)datapath;
    uint16_t mtu = path_mtu_find(&dp->mtu, dst);
    return mtu != 0 ? (uint32_t)esp_path_inner_mtu(&dp->path, dst->family, mtu) : 0;
}

uint32_t user_mtu_plaintext(const struct datapath *datapath, uint8_t family)
{
    const struct user_datapath *dp = (const struct user_datapath *)datapath;
    return dp->path.has_out ? lower(inner_mtu(dp, family, dp->uplinks.mtu), dp->tun_mtu) : 0;
}

void user_mtu_clamp(struct user_datapath *dp, uint8_t *raw, size_t len, bool decrypted)
{
    struct ip_packet packet;
    if (ip_packet_decode(&packet, (struct bytes){raw, len}) == E_OK && tcp_mss_is_syn(&packet) &&
        (decrypted || esp_path_protects(&dp->path, &packet)))
        tcp_mss_clamp(&packet, raw, tcp_mss_limit(packet.src.family, dp->uplinks.mtu, dp->config->mtu));
}

/* The TUN is as long as a clear packet may be, so that the kernel tells hosts in time (fragmentation needed,
 * packet too big). With IPv6 in the policy it goes by the longer header; less than 1280 octets would take
 * IPv6 from the device. */
err_t user_mtu_choose(struct user_datapath *dp, bool six)
{
    uint32_t mtu = dp->config->mtu;
    if (mtu == 0)
        mtu = (uint32_t)esp_path_inner_mtu(&dp->path, six ? AF_INET6 : AF_INET,
                                           dp->uplinks.mtu < PACKET_MAX ? dp->uplinks.mtu : PACKET_MAX);
    if (six && mtu < IP6_MTU_MIN)
        return E_UNSUPPORTED;
    dp->tun_mtu = mtu;
    return E_OK;
}
