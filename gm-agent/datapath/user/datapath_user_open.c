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
    dp->tun = dp->guard = dp->wan_in = dp->wan_group = dp->wan_icmp = -1;
    dp->wan_in6 = dp->wan_icmp6 = dp->backlog.fd = -1;
    dp->wan_out = RAW_SENDER_CLOSED;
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
    raw_sender_close(&dp->wan_out);
    user_backlog_close(&dp->backlog);
    moderation_close(&dp->moderation);
    moderation_close(&dp->moderation6);
    dhcp_mirror_close(&dp->dhcp);
}

/* Before reserved numbers are used they are on disk. */
static err_t keep(void *context, const struct send_ledger *ledger)
{
    struct user_datapath *dp = context;
    err_t err = send_store_write(&dp->store, ledger);
    dp->base.fault = err != E_OK ? "cannot write its counter file, so it cannot send with AES-GCM" : NULL;
    if (err != E_OK)
        event(DATAPATH_ERROR, "counter_file", err_text(err));
    return err;
}

err_t user_open_path(struct user_datapath *dp, const char **why)
{
    esp_path_init(&dp->path, &rng_system, &clock_system);
    dp->path.time_held = true;
    if (dp->config->openssl_only)
        dp->engine_reason = "selected by datapath.engine";
    else
        dp->path.engine = esp_engine_best(&dp->engine_reason);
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

err_t user_esp_socket(int family, int *out)
{
    *out = socket(family, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_ESP);
    if (*out < 0)
        return errno == EPERM ? E_PERMISSION : errno == EAFNOSUPPORT ? E_UNSUPPORTED : E_IO;
    socket_buffer_set(*out, SO_RCVBUF, SOCKET_BUFFER);
    return E_OK;
}

err_t user_open_raw(struct user_datapath *dp)
{
    err_t err = user_backlog_open(dp);
    if (err == E_OK)
        err = raw_sender_open(&dp->wan_out);
    if (err == E_OK)
        err = user_esp_socket(AF_INET, &dp->wan_in);
    return err == E_OK ? moderation_init(&dp->moderation, dp->wan_in) : err;
}

static err_t open_netlink(struct user_datapath *dp)
{
    err_t err = netlink_socket_open(&dp->netlink, NETLINK_ROUTE, 0);
    if (err != E_OK)
        return err;
    err = netlink_socket_open(&dp->nft, NETLINK_NETFILTER, 0);
    return err == E_UNSUPPORTED ? E_OK : err;
}

static err_t sync_device(const struct user_datapath *dp, uint32_t index, const char *name, uint32_t mtu,
                         uint32_t master)
{
    struct link_info link;
    err_t err = netlink_link_by_index(dp->netlink, index, &link);
    if (err != E_OK || strcmp(link.name, name) != 0)
        return err != E_OK ? err : E_NOT_FOUND;
    if (link.master != master)
        err = netlink_link_master(dp->netlink, index, master);
    if (err == E_OK && (!link.up || link.mtu != mtu))
        err = netlink_link_set(dp->netlink, index, mtu, true);
    tun_relax(name);
    return err;
}

err_t user_devices_sync(const struct user_datapath *dp)
{
    char filter[GM_DEVICE_MAX + 1];
    snprintf(filter, sizeof(filter), "%sg", dp->config->tun);
    err_t err = sync_device(dp, dp->tun_index, dp->config->tun, dp->tun_mtu, dp->topology->vrf_index);
    /* On an interface without an address, even loose reverse path filtering is strict. */
    const struct addr placeholder = addr_v4(127, 84, 84, (uint8_t)(1 + gm_config_instance(dp->config)));
    if (err == E_OK && tun_filters_reverse_path())
        err = netlink_link_host_address(dp->netlink, dp->tun_index, &placeholder);
    return err == E_OK ? sync_device(dp, dp->filter_index, filter, PACKET_MAX, 0) : err;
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
        (err = netlink_link_info(dp->netlink, guard_name, &guard)) != E_OK)
        return err;
    dp->tun_index = tun.index;
    dp->filter_index = guard.index;
    user_queues_open(dp);
    *why = "cannot open the queues and sockets of the worker threads";
    if ((err = user_lanes_open(dp)) != E_OK || (err = user_wan_follow(dp, why)) != E_OK)
        return err;
    *why = "cannot configure the TUN interface";
    if ((err = user_mtu_choose(dp, false)) != E_OK || (err = user_devices_sync(dp)) != E_OK ||
        (err = dhcp_mirror_open(&dp->dhcp, tun.index)) != E_OK)
        return err;
    *why = "cannot set up the policy routing tables";
    return steering_open(dp->netlink, dp->config, &dp->steering);
}

err_t user_delete_old_table(struct netlink_socket *nft, const struct gm_datapath_config *config)
{
    char table[NFT_NAME_MAX];
    snprintf(table, sizeof(table), "quorate_%s", config->tun);
    return nft != NULL ? guard_table_delete(nft, table) : E_OK;
}

bool datapath_user_has_leftovers(const struct gm_datapath_config *config)
{
    struct netlink_socket *netlink = NULL;
    bool has = netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK &&
               netlink_table_leads_by(netlink, steer_first_table(config->tun) + STEER_TABLE_GUARD, 0);
    netlink_socket_close(netlink);
    return has;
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
