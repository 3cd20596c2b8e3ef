/* datapath_xfrm_own.c - the machine's own packets that have no address yet. */
#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

err_t xfrm_own_open(struct xfrm_datapath *dp, const char **why)
{
    struct netlink_socket *netlink = NULL;
    *why = "cannot open the routing socket";
    err_t err = netlink_socket_open(&netlink, NETLINK_ROUTE, 0);
    if (err != E_OK)
        return err;
    dp->own = (struct local_source){.netlink = netlink,
                                    .config = dp->config,
                                    .table = steer_first_table(dp->config->tun) + STEER_TABLE_OWN};
    *why = "cannot read the routing policy rules";
    return local_source_open(&dp->own);
}

/* Nothing is changed where it is as it should be: each change comes back as news about devices. */
static err_t make_device(struct xfrm_datapath *dp, struct link_info *link)
{
    struct netlink_socket *netlink = dp->own.netlink;
    err_t err = netlink_link_info(netlink, dp->config->tun, link);
    if (err == E_NOT_FOUND && (err = netlink_link_dummy(netlink, dp->config->tun)) == E_OK)
        err = netlink_link_info(netlink, dp->config->tun, link);
    if (err == E_OK && !link->dummy)
        return E_EXISTS;
    if (err == E_OK && (!link->up || link->mtu != dp->site.wan_mtu))
        err = netlink_link_set(netlink, link->index, dp->site.wan_mtu, true);
    return err;
}

void xfrm_own_prepare(struct xfrm_datapath *dp, const struct datapath_state *state)
{
    struct link_info link;
    if (state->closed || dp->site.vrf_index != 0)
        return;
    err_t err = make_device(dp, &link);
    dp->own.device = err == E_OK ? link.index : 0;
    if (err != E_OK && !dp->told_own)
        event(DATAPATH_STATE, "xfrm",
              "cannot create a dummy interface (modprobe dummy): local packets without an explicit source "
              "address are not protected, and ICMP errors about decrypted packets are dropped");
    dp->told_own = err != E_OK;
}

err_t xfrm_own_apply(struct xfrm_datapath *dp, const struct datapath_state *state, const char **why)
{
    if (dp->own.device == 0)
        return E_OK;
    *why = "the kernel rejected the policy rules for locally originated packets";
    err_t err = local_source_look(&dp->own);
    return err == E_OK ? local_source_apply(&dp->own, state) : err;
}

static void delete_device(struct netlink_socket *netlink, const char *name)
{
    struct link_info link;
    if (netlink_link_info(netlink, name, &link) == E_OK && link.dummy)
        IGNORE(netlink_link_delete(netlink, link.index)); /* the next start takes it over */
}

void xfrm_own_close(struct xfrm_datapath *dp)
{
    struct netlink_socket *netlink = dp->own.netlink;
    if (netlink == NULL)
        return;
    if (dp->base.keep) {
        local_source_forget(&dp->own);
    } else {
        local_source_close(&dp->own);
        delete_device(netlink, dp->config->tun);
    }
    netlink_socket_close(netlink);
}

void xfrm_own_sweep(const struct gm_datapath_config *config)
{
    struct netlink_socket *netlink = NULL;
    if (netlink_socket_open(&netlink, NETLINK_ROUTE, 0) == E_OK)
        delete_device(netlink, config->tun);
    netlink_socket_close(netlink);
}
