/* datapath_user_open.c - what the user back end has open: the send ledger's file, the TUN and the guard, raw
 * sockets, and the netlink and nftables sockets by which they are set up. */
#include <errno.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/datapath/guard/guard_table.h"
#include "gm-agent/datapath/kernel/packet_tap.h"
#include "gm-agent/datapath/kernel/tun.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"
#include "gm-agent/host/socket_buffer.h"

static void close_fd(int fd)
{
    if (fd >= 0)
        close(fd);
}

void user_fds_none(struct user_datapath *dp)
{
    dp->tun = dp->guard = dp->wan_in = dp->wan_out = dp->wan_group = dp->wan_icmp = -1;
    dp->wan_in6 = dp->wan_out6 = dp->wan_icmp6 = -1;
    dp->store.lock = dp->dhcp.replies = dp->dhcp.tap = -1;
    dp->moderation = dp->moderation6 = MODERATION_NONE;
}

void user_fds_close(struct user_datapath *dp)
{
    close_fd(dp->tun);
    close_fd(dp->guard);
    close_fd(dp->wan_in);
    close_fd(dp->wan_group);
    close_fd(dp->wan_icmp);
    close_fd(dp->wan_in6);
    close_fd(dp->wan_icmp6);
    close_fd(dp->wan_out6);
    close_fd(dp->wan_out);
    moderation_close(&dp->moderation);
    moderation_close(&dp->moderation6);
    dhcp_mirror_close(&dp->dhcp);
}

/* Before reserved numbers are used they are on disk. */
static err_t keep(void *context, const struct send_ledger *ledger)
{
    struct user_datapath *dp = context;
    err_t err = send_store_write(&dp->store, ledger);
    if (err != E_OK)
        event(DATAPATH_ERROR, "counter_file", err_text(err));
    return err;
}

err_t user_open_path(struct user_datapath *dp, const char **why)
{
    esp_path_init(&dp->path, &rng_system, &clock_system);
    dp->path.time_held = true;
    err_t err = esp_path_set_replay(&dp->path, dp->config->replay_window);
    if (err != E_OK || dp->config->counter_file[0] == '\0')
        return err;
    dp->path.keep = keep;
    dp->path.keep_context = dp;
    err = send_store_open(&dp->store, dp->config->counter_file, &dp->path.ledger);
    if (err == E_CORRUPT)
        *why = "counter_file is damaged; delete it after the group's next rekey";
    else if (err == E_EXISTS)
        *why = "counter_file is in use by another agent";
    else if (err != E_OK)
        *why = "cannot open counter_file for reading and writing";
    return err;
}

err_t user_raw_socket(int family, int protocol, int option, int *out)
{
    *out = socket(family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, protocol);
    if (*out < 0)
        return errno == EPERM ? E_PERMISSION : errno == EAFNOSUPPORT ? E_UNSUPPORTED : E_IO;
    socket_buffer_set(*out, option, SOCKET_BUFFER);
    return E_OK;
}

err_t user_open_raw(struct user_datapath *dp)
{
    const int no = 0, yes = 1;
    err_t err = user_raw_socket(AF_INET, IPPROTO_RAW, SO_SNDBUF, &dp->wan_out);
    if (err == E_OK)
        err = user_raw_socket(AF_INET, IPPROTO_ESP, SO_RCVBUF, &dp->wan_in);
    if (err == E_OK)
        err = moderation_init(&dp->moderation, dp->wan_in);
    /* What we send to a group is not for this machine, and must not be routed by it once more. */
    if (err == E_OK && setsockopt(dp->wan_out, IPPROTO_IP, IP_MULTICAST_LOOP, &no, sizeof(no)) != 0)
        err = E_IO;
    /* Of a fragmented datagram that the policy denies by port, only the first fragment is sent in cleartext. */
    if (err == E_OK && setsockopt(dp->wan_out, IPPROTO_IP, IP_NODEFRAG, &yes, sizeof(yes)) != 0)
        err = E_IO;
    return err == E_OK ? user_six_open_out(dp) : err;
}

static err_t open_netlink(struct user_datapath *dp)
{
    err_t err = netlink_socket_open(&dp->netlink, NETLINK_ROUTE, 0);
    if (err != E_OK)
        return err;
    err = netlink_socket_open(&dp->nft, NETLINK_NETFILTER, 0);
    return err == E_UNSUPPORTED ? E_OK : err;
}

err_t user_open_devices(struct user_datapath *dp, const char **why)
{
    char guard_name[GM_DEVICE_MAX + 1];
    struct link_info tun, guard;
    snprintf(guard_name, sizeof(guard_name), "%sg", dp->config->tun);
    err_t err;
    *why = "cannot create the TUN interface";
    err = dp->config->threads > 1 ? tun_open_queue(dp->config->tun, &dp->tun)
                                  : tun_open_framed(dp->config->tun, &dp->tun);
    if (err != E_OK || (err = tun_open(guard_name, &dp->guard)) != E_OK)
        return err;
    if (dp->config->offload)
        tun_offload(dp->tun, &dp->to_lan.tcp, &dp->to_lan.udp);
    tun_relax(dp->config->tun);
    tun_relax(guard_name);
    *why = "cannot open a raw socket on the WAN interface";
    if ((err = user_open_raw(dp)) != E_OK ||
        (err = packet_tap_open(TAP_GROUP_ESP, SOCKET_BUFFER, &dp->wan_group)) != E_OK ||
        (err = packet_tap_open(TAP_TOO_BIG, ICMP_BUFFER, &dp->wan_icmp)) != E_OK ||
        (err = user_six_open(dp)) != E_OK)
        return err;
    if ((err = user_six_settle(dp, guard_name, why)) != E_OK)
        return err;
    *why = "cannot configure the interfaces through netlink";
    if ((err = open_netlink(dp)) != E_OK ||
        (err = netlink_link_info(dp->netlink, dp->config->tun, &tun)) != E_OK ||
        (err = netlink_link_info(dp->netlink, guard_name, &guard)) != E_OK ||
        (err = netlink_link_set(dp->netlink, guard.index, PACKET_MAX, true)) != E_OK)
        return err;
    dp->tun_index = tun.index;
    *why = "cannot open the queues and sockets of the worker threads";
    if ((err = user_lanes_open(dp)) != E_OK || (err = user_wan_follow(dp, why)) != E_OK)
        return err;
    *why = "cannot configure the TUN interface";
    if ((err = user_mtu_set(dp, false)) != E_OK || (err = dhcp_mirror_open(&dp->dhcp, tun.index)) != E_OK)
        return err;
    *why = "cannot set up the policy routing tables";
    return steering_open(dp->netlink, dp->config, dp->topology,
                         (struct steering_devices){tun.index, guard.index, dp->ipv6}, &dp->steering);
}

err_t user_delete_old_table(struct netlink_socket *nft, const struct gm_datapath_config *config)
{
    char table[NFT_NAME_MAX];
    snprintf(table, sizeof(table), "quorate_%s", config->tun);
    return nft != NULL ? guard_table_delete(nft, table) : E_OK;
}

err_t datapath_user_sweep(const struct gm_datapath_config *config)
{
    struct netlink_socket *netlink = NULL;
    struct netlink_socket *nft = NULL;
    err_t err = netlink_socket_open(&netlink, NETLINK_ROUTE, 0);
    if (err == E_OK)
        err = steering_sweep(netlink, config);
    if (err == E_OK && netlink_socket_open(&nft, NETLINK_NETFILTER, 0) == E_OK)
        err = user_delete_old_table(nft, config);
    netlink_socket_close(nft);
    netlink_socket_close(netlink);
    return err;
}
