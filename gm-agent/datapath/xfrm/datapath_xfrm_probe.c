/* datapath_xfrm_probe.c - puts outbound AES-GCM SAs in until one has our sender id (xfrm_probe.h). The
 * device, a TUN, goes with the agent; its route goes with it. The loop waits meanwhile: a tenth of a second
 * for 8 bits, about a second for 12, while the kernel goes on encrypting under the key before. */
#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "base/event.h"
#include "gm-agent/datapath/kernel/netlink_route.h"
#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"

enum {
    PROBE_WAIT_MS = 500,  /* for one packet through the kernel */
    PROBE_STRANGERS = 64, /* packets of others on the device, for one of ours */
    PROBE_PACKET_MAX = 512,
};

static void probe_name(const struct xfrm_datapath *dp, char out[GM_DEVICE_MAX])
{
    snprintf(out, GM_DEVICE_MAX, "%.*sp", GM_DEVICE_MAX - 2, dp->site.instance);
}

void xfrm_probe_close(struct xfrm_datapath *dp)
{
    if (dp->probe_tun >= 0)
        close(dp->probe_tun);
    dp->probe_tun = -1;
}

static err_t route_to_device(const struct xfrm_datapath *dp, const char *name, uint8_t family)
{
    struct link_info link;
    err_t err = netlink_link_info(dp->route, name, &link);
    if (err == E_OK && !link.up)
        err = netlink_link_set(dp->route, link.index, link.mtu, true);
    return err == E_OK ? xfrm_probe_routes_add(dp, family, link.index) : err;
}

/* The IPv6 source address may be in a VRF, and probes are not. */
static err_t bind_source(const struct xfrm_sa *sa, int udp)
{
    const int on = 1;
    struct sockaddr_storage from;
    socklen_t len = endpoint_to_sockaddr(&(struct endpoint){sa->src, 0}, &from);
    if (sa->src.family == AF_INET6 && (setsockopt(udp, IPPROTO_IP, IP_FREEBIND, &on, sizeof(on)) != 0 ||
                                       bind(udp, (struct sockaddr *)&from, len) != 0))
        return err_of_errno(errno);
    return E_OK;
}

/* Prepares the interface, the policy and *udp. Call end_probes afterwards, even on failure. */
static err_t begin_probes(struct xfrm_datapath *dp, const struct xfrm_sa *sa, int *udp, const char **why)
{
    const struct xfrm_policy policy = xfrm_probe_policy(&dp->site, sa);
    char name[GM_DEVICE_MAX];
    probe_name(dp, name);
    *why = "cannot open the probe socket";
    *udp = socket(sa->dst.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (*udp < 0 || bind_source(sa, *udp) != E_OK)
        return E_IO;
    *why = "cannot create the TUN interface for AES-GCM counter probes (modprobe tun)";
    err_t err = dp->probe_tun < 0 ? tun_open(name, &dp->probe_tun) : E_OK;
    if (err != E_OK)
        return err;
    tun_relax(name);
    *why = "cannot add the route to the probe interface";
    if ((err = route_to_device(dp, name, sa->dst.family)) != E_OK) {
        xfrm_probe_close(dp);
        return err;
    }
    *why = "the kernel rejected the XFRM policy for probes";
    return xfrm_policy_put(dp, &policy);
}

static err_t end_probes(struct xfrm_datapath *dp, const struct xfrm_sa *sa, int udp, err_t err)
{
    const struct xfrm_policy policy = xfrm_probe_policy(&dp->site, sa);
    if (udp >= 0)
        close(udp);
    if (err != E_OK) /* a late probe must not be mistaken for that of another SA */
        xfrm_probe_close(dp);
    err_t gone = xfrm_policy_delete(dp, &policy);
    return err != E_OK ? err : gone;
}

/* Sends one packet through the SA and reads the start of its IV. */
static err_t probe_once(struct xfrm_datapath *dp, const struct xfrm_sa *sa, int udp, uint32_t *sid)
{
    const struct endpoint probe = {xfrm_plan_address(&dp->site, sa->dst.family, XFRM_PROBE), XFRM_PROBE_PORT};
    uint8_t packet[PROBE_PACKET_MAX];
    struct sockaddr_storage to;
    socklen_t len = endpoint_to_sockaddr(&probe, &to);
    if (sendto(udp, "", 1, MSG_DONTWAIT, (struct sockaddr *)&to, len) != 1)
        return err_of_errno(errno);
    for (unsigned i = 0; i < PROBE_STRANGERS; i++) {
        ssize_t got = read(dp->probe_tun, packet, sizeof(packet));
        if (got > 0 && xfrm_probe_read((struct bytes){packet, (size_t)got}, sa->spi, dp->sid_bits, sid))
            return E_OK;
        struct pollfd wait = {.fd = dp->probe_tun, .events = POLLIN};
        if (got < 0 && poll(&wait, 1, PROBE_WAIT_MS) == 0)
            return E_TIMEOUT;
    }
    return E_TIMEOUT;
}

static bool is_ours(const struct xfrm_datapath *dp, uint32_t spi, uint32_t sid)
{
    for (size_t i = 0; i < dp->sid_count; i++)
        if (dp->sids[i] == sid)
            return !xfrm_ledger_has(&dp->ledger, spi, sid);
    return false;
}

/* Puts the SA in, again and again. What is there at the end has one of our ids, or nothing is there. */
static err_t draw(struct xfrm_datapath *dp, const struct xfrm_sa *sa, int udp, const char **why)
{
    const uint32_t tries = (uint32_t)XFRM_PROBE_TRIES_FACTOR << dp->sid_bits;
    for (uint32_t i = 0; i < tries; i++) {
        uint32_t sid;
        *why = "the kernel rejected an outbound AES-GCM SA";
        err_t err = xfrm_sa_add(dp, sa);
        if (err != E_OK)
            return err;
        bool repeats = xfrm_try_repeats(sa->dst.family);
        err = repeats ? E_UNSUPPORTED : probe_once(dp, sa, udp, &sid);
        if (err == E_OK && is_ours(dp, sa->spi, sid) &&
            (err = xfrm_ledger_add(&dp->ledger, sa->spi, sid)) == E_OK)
            return E_OK;
        err_t gone = xfrm_sa_delete(dp, sa);
        *why = repeats
                   ? "the kernel module esp6_offload or esp4_offload is loaded and would reuse AES-GCM nonces"
                   : "the AES-GCM counter probe was lost; check the local firewall";
        if (err != E_OK || gone != E_OK)
            return err != E_OK ? err : gone;
    }
    *why = "the kernel chose no AES-GCM IV that matches this member's sender ID";
    return E_TIMEOUT;
}

err_t xfrm_probe_draw(struct xfrm_datapath *dp, const struct xfrm_sa *sa, const char **why)
{
    int udp;
    if (xfrm_ledger_left(&dp->ledger, sa->spi, dp->sids, dp->sid_count) == 0)
        return E_OK; /* xfrm_plan_place has reported it, and the other address family may continue */
    err_t err = begin_probes(dp, sa, &udp, why);
    return end_probes(dp, sa, udp, err == E_OK ? draw(dp, sa, udp, why) : err);
}

/* An SA that an earlier run sends on is kept, whose sender id is not given to anyone else while the key
 * lives; it is only noted as used. */
static err_t adopt(struct xfrm_datapath *dp, const struct xfrm_sa *sa)
{
    const char *why;
    uint32_t sid = 0;
    int udp;
    err_t err = begin_probes(dp, sa, &udp, &why);
    err = end_probes(dp, sa, udp, err == E_OK ? probe_once(dp, sa, udp, &sid) : err);
    return err == E_OK ? xfrm_ledger_add(&dp->ledger, sa->spi, sid) : err;
}

err_t xfrm_probe_review(struct xfrm_datapath *dp, bool *changed)
{
    *changed = false;
    for (size_t i = 0; i < dp->kernel.sa_count && !dp->reviewed; i++) {
        const struct xfrm_sa *sa = &dp->kernel.sas[i];
        if (!xfrm_sa_needs_sid(&dp->site, sa))
            continue;
        if (xfrm_sa_in_use(&dp->site, &dp->kernel, sa) && !xfrm_try_repeats(sa->dst.family) &&
            adopt(dp, sa) == E_OK)
            continue;
        err_t err = xfrm_sa_delete(dp, sa); /* of a run that was killed while it drew */
        *changed = true;
        if (err != E_OK)
            return err;
    }
    dp->reviewed = true;
    return E_OK;
}

bool xfrm_needs_sids(struct datapath *datapath)
{
    struct xfrm_datapath *dp = (struct xfrm_datapath *)datapath;
    if (!dp->applied || dp->sid_bits == 0 || xfrm_kernel_read_sas(dp) != E_OK)
        return false;
    for (size_t i = 0; i < dp->kernel.sa_count; i++) {
        const struct xfrm_sa *sa = &dp->kernel.sas[i];
        if (!xfrm_sa_needs_sid(&dp->site, sa) || dp->kernel.usage[i].sequence < DATAPATH_SEQUENCE_WORN)
            continue;
        datapath->stale = true; /* the next apply replaces the SA, or reports that it is exhausted */
        return xfrm_ledger_left(&dp->ledger, sa->spi, dp->sids, dp->sid_count) == 0;
    }
    return false;
}
