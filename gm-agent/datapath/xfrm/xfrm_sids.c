#include "gm-agent/datapath/xfrm/xfrm_sids.h"

#include <errno.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/xfrm/xfrm_routes.h"
#include "gm-agent/datapath/xfrm/xfrm_try.h"

enum {
    PROBE_WAIT_MS = 500, /* for one packet to pass through the kernel */
    PROBE_READ_MAX = 64, /* reads per probe, because the interface also receives unrelated packets */
    PROBE_PACKET_MAX = 512,
};

void xfrm_sids_init(struct xfrm_sids *sids, const struct xfrm_host *host)
{
    *sids = (struct xfrm_sids){.host = host, .tun = -1};
}

void xfrm_sids_set(struct xfrm_sids *sids, const struct datapath_state *state)
{
    sids->bits = state->sid_bits;
    sids->count = state->sid_count < POLICY_SID_MAX ? state->sid_count : POLICY_SID_MAX;
    if (sids->count != 0)
        memcpy(sids->ids, state->sids, sids->count * sizeof(sids->ids[0]));
    xfrm_ledger_prune(&sids->ledger, state);
}

size_t xfrm_sids_unused(const struct xfrm_sids *sids, uint32_t spi)
{
    return xfrm_ledger_count_unused(&sids->ledger, spi, sids->ids, sids->count);
}

void xfrm_sids_close(struct xfrm_sids *sids)
{
    if (sids->tun >= 0)
        close(sids->tun);
    sids->tun = -1;
}

static err_t route_to_device(const struct xfrm_sids *sids, const char *name, uint8_t family)
{
    struct link_info link;
    err_t err = netlink_link_info(sids->host->route, name, &link);
    if (err == E_OK && !link.up)
        err = netlink_link_set(sids->host->route, link.index, link.mtu, true);
    return err == E_OK ? xfrm_routes_add_probe(sids->host, family, link.index) : err;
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
static err_t begin_probes(struct xfrm_sids *sids, const struct xfrm_sa *sa, int *udp, const char **why)
{
    const struct xfrm_policy policy = xfrm_probe_policy(&sids->host->site, sa);
    char name[GM_DEVICE_MAX];
    snprintf(name, sizeof(name), "%.*sp", GM_DEVICE_MAX - 2, sids->host->site.instance);
    *why = "cannot open the probe socket";
    *udp = socket(sa->dst.family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (*udp < 0 || bind_source(sa, *udp) != E_OK)
        return E_IO;
    *why = "cannot create the TUN interface for AES-GCM counter probes (modprobe tun)";
    err_t err = sids->tun < 0 ? tun_open(name, &sids->tun) : E_OK;
    if (err != E_OK)
        return err;
    tun_relax(name);
    *why = "cannot add the route to the probe interface";
    err = route_to_device(sids, name, sa->dst.family);
    if (err != E_OK) {
        xfrm_sids_close(sids);
        return err;
    }
    *why = "the kernel rejected the XFRM policy for probes";
    return xfrm_kernel_put_policy(sids->host, &policy);
}

static err_t end_probes(struct xfrm_sids *sids, const struct xfrm_sa *sa, int udp, err_t err)
{
    const struct xfrm_policy policy = xfrm_probe_policy(&sids->host->site, sa);
    if (udp >= 0)
        close(udp);
    if (err != E_OK) /* A late probe must not be mistaken for that of another SA. */
        xfrm_sids_close(sids);
    err_t delete_err = xfrm_kernel_delete_policy(sids->host, &policy);
    return err != E_OK ? err : delete_err;
}

/* Sends one packet through the SA and reads the start of its IV. */
static err_t probe_once(struct xfrm_sids *sids, const struct xfrm_sa *sa, int udp, uint32_t *sid)
{
    const struct endpoint probe = {xfrm_plan_address(&sids->host->site, sa->dst.family, XFRM_PROBE),
                                   XFRM_PROBE_PORT};
    uint8_t packet[PROBE_PACKET_MAX];
    struct sockaddr_storage to;
    socklen_t len = endpoint_to_sockaddr(&probe, &to);
    if (sendto(udp, "", 1, MSG_DONTWAIT, (struct sockaddr *)&to, len) != 1)
        return err_of_errno(errno);
    for (unsigned i = 0; i < PROBE_READ_MAX; i++) {
        ssize_t got = read(sids->tun, packet, sizeof(packet));
        if (got > 0 && xfrm_probe_read((struct bytes){packet, (size_t)got}, sa->spi, sids->bits, sid))
            return E_OK;
        struct pollfd wait = {.fd = sids->tun, .events = POLLIN};
        if (got < 0 && poll(&wait, 1, PROBE_WAIT_MS) == 0)
            return E_TIMEOUT;
    }
    return E_TIMEOUT;
}

static bool is_available(const struct xfrm_sids *sids, uint32_t spi, uint32_t sid)
{
    for (size_t i = 0; i < sids->count; i++)
        if (sids->ids[i] == sid)
            return !xfrm_ledger_has(&sids->ledger, spi, sid);
    return false;
}

/* Adds and deletes the SA until the kernel chooses an IV with an available sender ID. */
static err_t search(struct xfrm_sids *sids, const struct xfrm_sa *sa, int udp, const char **why)
{
    const uint32_t tries = (uint32_t)XFRM_PROBE_TRIES_FACTOR << sids->bits;
    for (uint32_t i = 0; i < tries; i++) {
        uint32_t sid = 0;
        *why = "the kernel rejected an outbound AES-GCM SA";
        err_t err = xfrm_kernel_add_sa(sids->host, sa);
        if (err != E_OK)
            return err;
        bool repeats = xfrm_try_has_offload(sa->dst.family);
        err = repeats ? E_UNSUPPORTED : probe_once(sids, sa, udp, &sid);
        if (err == E_OK && is_available(sids, sa->spi, sid)) {
            err = xfrm_ledger_add(&sids->ledger, sa->spi, sid);
            if (err == E_OK)
                return E_OK;
        }
        err_t delete_err = xfrm_kernel_delete_sa(sids->host, sa);
        *why = repeats
                   ? "the kernel module esp6_offload or esp4_offload is loaded and would reuse AES-GCM nonces"
                   : "the AES-GCM counter probe was lost; check the local firewall";
        if (err != E_OK || delete_err != E_OK)
            return err != E_OK ? err : delete_err;
    }
    *why = "the kernel chose no AES-GCM IV that matches this member's sender ID";
    return E_TIMEOUT;
}

err_t xfrm_sids_add_sa(struct xfrm_sids *sids, const struct xfrm_sa *sa, const char **why)
{
    int udp;
    if (xfrm_sids_unused(sids, sa->spi) == 0)
        return E_OK; /* xfrm_plan_choose_anchors has reported it. The other address family may continue. */
    err_t err = begin_probes(sids, sa, &udp, why);
    return end_probes(sids, sa, udp, err == E_OK ? search(sids, sa, udp, why) : err);
}

/* The SA can stay, because no other member receives its sender ID while the key is live. */
static err_t adopt_sa(struct xfrm_sids *sids, const struct xfrm_sa *sa)
{
    const char *why;
    uint32_t sid = 0;
    int udp;
    err_t err = begin_probes(sids, sa, &udp, &why);
    err = end_probes(sids, sa, udp, err == E_OK ? probe_once(sids, sa, udp, &sid) : err);
    return err == E_OK ? xfrm_ledger_add(&sids->ledger, sa->spi, sid) : err;
}

err_t xfrm_sids_adopt(struct xfrm_sids *sids, struct xfrm_kernel *kernel)
{
    bool deleted = false;
    for (size_t i = 0; i < kernel->sa_count && !sids->adopted; i++) {
        const struct xfrm_sa *sa = &kernel->sas[i];
        if (!xfrm_sa_needs_sid(&sids->host->site, sa))
            continue;
        if (xfrm_sa_in_use(&sids->host->site, kernel, sa) && !xfrm_try_has_offload(sa->dst.family) &&
            adopt_sa(sids, sa) == E_OK)
            continue;
        err_t err = xfrm_kernel_delete_sa(sids->host, sa); /* Its IVs may not be unique. */
        deleted = true;
        if (err != E_OK)
            return err;
    }
    sids->adopted = true;
    return deleted ? xfrm_kernel_read(kernel, sids->host) : E_OK;
}

const struct xfrm_sa *xfrm_sids_find_worn(const struct xfrm_sids *sids, const struct xfrm_kernel *kernel)
{
    for (size_t i = 0; i < kernel->sa_count; i++)
        if (xfrm_sa_needs_sid(&sids->host->site, &kernel->sas[i]) &&
            kernel->usage[i].sequence >= DATAPATH_SEQUENCE_WORN)
            return &kernel->sas[i];
    return NULL;
}
