/* dhcp_mirror.c - copies DHCP replies from the TUN device to the WAN interface's packet sockets. */
#include "gm-agent/datapath/user/dhcp_mirror.h"

#include <linux/if_ether.h>
#include <stdio.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/datapath/kernel/packet_tap.h"
#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/packet/ip_packet.h"

enum { BATCH = 32, SOCKET_BUFFER = 256 << 10 };

err_t dhcp_mirror_open(struct dhcp_mirror *mirror, uint32_t tun_index)
{
    err_t err = packet_tap_open(TAP_DHCP_RELAY, SOCKET_BUFFER, &mirror->replies);
    return err == E_OK ? packet_tap_listen(TAP_DHCP_RELAY, mirror->replies, tun_index) : err;
}

static void close_fd(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

static void create_tap(struct dhcp_mirror *mirror, struct netlink_socket *netlink, const char *tun,
                       uint32_t uplink)
{
    char name[GM_DEVICE_MAX + 1];
    struct link_info tap;
    snprintf(name, sizeof(name), "%sr", tun);
    close_fd(&mirror->tap);
    mirror->uplink = uplink;
    err_t err = tun_open_ethernet(name, &mirror->tap);
    if (err == E_OK)
        err = netlink_link_info(netlink, name, &tap);
    if (err == E_OK)
        err = netlink_link_redirect(netlink, tap.index, uplink);
    if (err == E_OK)
        err = netlink_link_set(netlink, tap.index, 0, true);
    if (err == E_OK)
        return;
    close_fd(&mirror->tap);
    event(DATAPATH_ERROR, "DHCP relay support (needs sch_ingress, cls_u32 and act_mirred)", err_text(err));
}

static bool is_for_router(const struct topology *topology, struct bytes raw)
{
    struct ip_packet packet;
    if (ip_packet_decode(&packet, raw) != E_OK)
        return false;
    for (size_t i = 0; i < topology->address_count; i++)
        if (addr_equal(&topology->addresses[i].local, &packet.dst))
            return true;
    return false;
}

void dhcp_mirror_serve(struct dhcp_mirror *mirror, struct netlink_socket *netlink,
                       const struct topology *topology, const char *tun, uint32_t uplink)
{
    /* Two locally administered MAC addresses, and the EtherType of IPv4. */
    uint8_t frame[ETH_FRAME_LEN] = {0x02, 'g', 'd', 'o', 'i', 0, 0x02, 'g', 'd', 'o', 'i', 1, 0x08, 0x00};
    for (unsigned i = 0; i < BATCH; i++) {
        ssize_t got = recv(mirror->replies, frame + ETH_HLEN, ETH_DATA_LEN, 0);
        if (got <= 0)
            return;
        if (!is_for_router(topology, (struct bytes){frame + ETH_HLEN, (size_t)got}))
            continue;
        if (mirror->uplink != uplink)
            create_tap(mirror, netlink, tun, uplink);
        if (mirror->tap >= 0 && write(mirror->tap, frame, ETH_HLEN + (size_t)got) < 0)
            mirror->uplink = 0; /* The device was deleted. The client's retry re-creates it. */
    }
}

void dhcp_mirror_close(struct dhcp_mirror *mirror)
{
    close_fd(&mirror->replies);
    close_fd(&mirror->tap);
}
