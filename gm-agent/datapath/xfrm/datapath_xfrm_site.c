/* datapath_xfrm_site.c - the devices as they are. */
#include <errno.h>
#include <linux/rtnetlink.h>
#include <net/if.h>
#include <net/if_arp.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

/* One question about a device by ioctl. */
static bool ask(int fd, unsigned long question, const char *name, struct ifreq *out)
{
    memset(out, 0, sizeof(*out));
    memcpy(out->ifr_name, name, strnlen(name, IFNAMSIZ - 1));
    return ioctl(fd, question, out) == 0;
}

/* Keeps no more than the name of a device that is not there. */
static void read_uplink(int fd, struct xfrm_uplink *wan)
{
    struct ifreq index, answer;
    struct xfrm_uplink found;
    memset(&found, 0, sizeof(found)); /* sites are compared as octets */
    memcpy(found.name, wan->name, sizeof(found.name));
    if (!ask(fd, SIOCGIFINDEX, wan->name, &index) || !ask(fd, SIOCGIFMTU, wan->name, &answer))
        return;
    found.mtu = (uint32_t)answer.ifr_mtu;
    if (!ask(fd, SIOCGIFHWADDR, wan->name, &answer))
        return;
    found.ethernet = answer.ifr_hwaddr.sa_family == ARPHRD_ETHER;
    if (!ask(fd, SIOCGIFFLAGS, wan->name, &answer))
        return;
    found.up = (answer.ifr_flags & IFF_UP) != 0;
    if (ask(fd, SIOCGIFADDR, wan->name, &answer))
        memcpy(found.addr, &((const struct sockaddr_in *)&answer.ifr_addr)->sin_addr, 4);
    found.ipv6 = tun_ipv6_is_on(wan->name);
    found.index = (uint32_t)index.ifr_ifindex;
    memcpy(wan, &found, sizeof(found));
}

/* Our end of the tunnels: as configured, or of the first uplink that is up. The kernel delivers nothing to
 * the address of a device that is down. */
static bool choose_address(struct xfrm_site *site, const struct gm_datapath_config *config)
{
    static const uint8_t none[4];
    if (config->address.family == AF_INET) {
        memcpy(site->wan_addr, config->address.bytes, 4);
        return true;
    }
    for (int down = 0; down < 2; down++)
        for (size_t i = 0; i < site->wan_count; i++)
            if (memcmp(site->wan[i].addr, none, 4) != 0 && (down != 0 || site->wan[i].up)) {
                memcpy(site->wan_addr, site->wan[i].addr, 4);
                return true;
            }
    return false;
}

static err_t read_wan(int fd, struct xfrm_site *site, const struct gm_datapath_config *config,
                      const char **why)
{
    bool there = false;
    for (size_t i = 0; i < 1 + config->more_wan_count; i++) {
        struct xfrm_uplink *wan = &site->wan[site->wan_count++];
        memcpy(wan->name, gm_config_wan(config, i), sizeof(wan->name));
        read_uplink(fd, wan);
        if (wan->index != 0 && (!there || wan->mtu < site->wan_mtu))
            site->wan_mtu = wan->mtu;
        there = there || wan->index != 0;
    }
    *why = "the WAN interface does not exist";
    if (!there)
        return E_NOT_FOUND;
    *why = "the WAN interface has no IPv4 address";
    return choose_address(site, config) ? E_OK : E_NOT_FOUND;
}

/* All uplinks are in one VRF, or none is: our end of the tunnels is an address in it. */
static err_t read_vrf(struct netlink_socket *netlink, struct xfrm_site *site, const char **why)
{
    bool first = true;
    for (size_t i = 0; i < site->wan_count; i++) {
        struct link_info wan, master = {.vrf_table = 0};
        if (site->wan[i].index == 0)
            continue;
        *why = "cannot read the VRF of the WAN interface";
        err_t err = netlink_link_by_index(netlink, site->wan[i].index, &wan);
        if (err == E_OK && wan.master != 0)
            err = netlink_link_by_index(netlink, wan.master, &master);
        if (err != E_OK)
            return err;
        uint32_t index = master.vrf_table != 0 ? master.index : 0;
        *why = "the uplinks are in different VRFs: one agent serves one VRF";
        if (!first && index != site->vrf_index)
            return E_UNSUPPORTED;
        if (first && index != 0) {
            memcpy(site->vrf, master.name, sizeof(site->vrf));
            site->vrf_index = index;
            site->table = master.vrf_table;
        }
        first = false;
    }
    return E_OK;
}

static err_t look_around(struct xfrm_site *site, const char **why)
{
    struct netlink_socket *netlink = NULL;
    *why = "cannot open the routing socket";
    err_t err = netlink_socket_open(&netlink, NETLINK_ROUTE, 0);
    if (err == E_OK)
        err = read_vrf(netlink, site, why);
    netlink_socket_close(netlink);
    return err;
}

/* Switched on or off, now or later: in the kernel at all. */
static bool has_ipv6(void)
{
    int fd = socket(AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool has = fd >= 0 || errno != EAFNOSUPPORT;
    if (fd >= 0)
        close(fd);
    return has;
}

err_t xfrm_site_read(struct xfrm_site *site, const struct gm_datapath_config *config, const char **why)
{
    memset(site, 0, sizeof(*site));
    site->table = RT_TABLE_MAIN;
    memcpy(site->instance, config->tun, sizeof(site->instance));
    memcpy(site->anchor, config->anchor.bytes, sizeof(site->anchor));
    site->copy_df = config->copy_df;
    site->inner_mtu = config->mtu;
    site->number = gm_config_instance(config);
    memcpy(site->own.name, config->tun, sizeof(site->own.name));
    *why = "cannot open a socket to query interfaces";
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return E_IO;
    site->ipv6 = has_ipv6();
    err_t err = read_wan(fd, site, config, why);
    read_uplink(fd, &site->own);
    site->own.ethernet = false; /* it asks for no neighbours */
    close(fd);
    if (err == E_OK)
        err = look_around(site, why);
    if (err == E_OK)
        *why = NULL;
    return err;
}
