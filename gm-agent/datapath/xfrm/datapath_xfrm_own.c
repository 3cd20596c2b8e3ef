/* datapath_xfrm_own.c - the machine's own packets that have no address yet. */
#include <string.h>

#include "base/event.h"
#include "base/ignore.h"
#include "gm-agent/datapath/kernel/steer.h"
#include "gm-agent/datapath/xfrm/datapath_xfrm.h"

void xfrm_own_open(struct xfrm_datapath *dp)
{
    dp->own = (struct local_source){.netlink = dp->route,
                                    .config = dp->config,
                                    .table = steer_first_table(dp->config->tun) + STEER_TABLE_OWN};
}

/* Changes only what differs, because each change causes a notification and another apply. */
static err_t make_device(struct xfrm_datapath *dp, struct link_info *link)
{
    struct netlink_socket *netlink = dp->route;
    if (dp->own.device != 0 && netlink_link_by_index(netlink, dp->own.device, link) == E_OK && link->dummy &&
        strcmp(link->name, dp->config->tun) != 0)
        IGNORE(netlink_link_delete(netlink, link->index)); /* It was renamed. */
    err_t err = netlink_link_info(netlink, dp->config->tun, link);
    if (err == E_NOT_FOUND && (err = netlink_link_dummy(netlink, dp->config->tun)) == E_OK)
        err = netlink_link_info(netlink, dp->config->tun, link);
    if (err == E_OK && !link->dummy)
        return E_EXISTS;
    if (err == E_OK && link->master != 0)
        err = netlink_link_master(netlink, link->index, 0);
    if (err == E_OK && (!link->up || link->mtu != dp->site.wan_mtu))
        err = netlink_link_set(netlink, link->index, dp->site.wan_mtu, true);
    return err;
}

void xfrm_own_prepare(struct xfrm_datapath *dp)
{
    struct link_info link;
    if (dp->site.vrf_index != 0)
        return;
    err_t err = make_device(dp, &link);
    dp->own.device = err == E_OK ? link.index : 0;
    dp->base.limitation =
        err == E_OK
            ? NULL
            : "cannot create a dummy interface (modprobe dummy): local packets without an explicit source "
              "address are not protected, and ICMP errors about decrypted packets are dropped";
    if (err != E_OK && !dp->told_own)
        event(DATAPATH_STATE, "xfrm", dp->base.limitation);
    dp->told_own = err != E_OK;
}

err_t xfrm_own_apply(struct xfrm_datapath *dp, const struct datapath_state *state, const char **why)
{
    bool repaired;
    if (dp->own.device == 0)
        return E_OK;
    *why = "the kernel rejected the policy rules for locally originated packets";
    err_t err = local_source_apply(&dp->own, state, &repaired);
    if (repaired)
        event(DATAPATH_STATE, "xfrm", "routing policy rules were deleted externally; restored");
    return err;
}

void xfrm_own_sweep(struct xfrm_datapath *dp)
{
    struct link_info link;
    if (netlink_link_info(dp->route, dp->config->tun, &link) == E_OK && link.dummy)
        IGNORE(netlink_link_delete(dp->route, link.index)); /* the next start takes it over */
}

void xfrm_own_close(struct xfrm_datapath *dp)
{
    if (dp->own.netlink == NULL || dp->base.keep)
        return;
    local_source_close(&dp->own);
    xfrm_own_sweep(dp);
}
