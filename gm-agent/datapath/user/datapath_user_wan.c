/* datapath_user_wan.c - a WAN device that was deleted and made anew (a modem that comes back, PPP, a driver that was loaded again) has
 * its name and another index. Sockets are bound to the index: they hear and send nothing until they are bound again. */
#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "gm-agent/datapath/kernel/packet_tap.h"
#include "gm-agent/datapath/user/datapath_user_parts.h"

static err_t bind_raw(const struct user_datapath *lane, const char *device)
{
    const int fds[] = {lane->wan_in, lane->wan_out, lane->wan_in6, lane->wan_out6};
    for (size_t i = 0; i < ARRAY_LEN(fds); i++)
        if (fds[i] >= 0 &&
            setsockopt(fds[i], SOL_SOCKET, SO_BINDTODEVICE, device, (socklen_t)strlen(device) + 1) != 0)
            return errno == ENODEV ? E_NOT_FOUND : errno == EPERM ? E_PERMISSION : E_IO;
    return E_OK;
}

static err_t listen_to(const struct user_datapath *dp, uint32_t index)
{
    err_t err = packet_tap_listen(TAP_TOO_BIG, dp->wan_icmp, index);
    return err == E_OK && dp->ipv6 ? packet_tap_listen(TAP_TOO_BIG_6, dp->wan_icmp6, index) : err;
}

err_t user_wan_follow(struct user_datapath *dp, const char **why)
{
    struct link_info wan;
    err_t err = netlink_link_info(dp->netlink, dp->config->wan, &wan);
    if (err == E_OK && wan.index == dp->wan_index)
        return E_OK;
    *why = "the WAN interface does not exist";
    if (err != E_OK)
        return err;
    *why = "cannot bind the sockets to the new WAN interface";
    err = bind_raw(dp, dp->config->wan);
    for (size_t i = 0; i < dp->lane_count && err == E_OK; i++)
        err = bind_raw(dp->lanes[i].dp, dp->config->wan);
    if (err == E_OK)
        err = listen_to(dp, wan.index);
    if (err != E_OK)
        return err;
    dp->wan_index = wan.index;
    dp->hears_groups = false;
    *why = NULL;
    return E_OK;
}
