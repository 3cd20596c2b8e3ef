/* near.c - the networks that this machine is directly in. */
#include "gm-agent/datapath/kernel/near.h"

#include <string.h>

struct sides {
    uint32_t lan[GM_LAN_MAX], wan[GM_WAN_MAX], ours; /* device indices; 0: not there */
};

static err_t index_of(struct netlink_socket *netlink, const char *name, uint32_t *out)
{
    struct link_info link;
    err_t err = netlink_link_info(netlink, name, &link);
    *out = err == E_OK ? link.index : 0;
    return err == E_NOT_FOUND ? E_OK : err;
}

static err_t find_sides(struct netlink_socket *netlink, const struct gm_datapath_config *config,
                        struct sides *out)
{
    memset(out, 0, sizeof(*out));
    err_t err = index_of(netlink, config->tun, &out->ours);
    for (size_t i = 0; i < config->lan_count && err == E_OK; i++)
        err = index_of(netlink, config->lan[i], &out->lan[i]);
    for (size_t i = 0; i <= config->more_wan_count && err == E_OK; i++)
        err = index_of(netlink, gm_config_wan(config, i), &out->wan[i]);
    return err;
}

static enum near_side side_of(const struct sides *sides, uint32_t index)
{
    for (size_t i = 0; i < GM_LAN_MAX; i++)
        if (sides->lan[i] == index)
            return NEAR_LAN;
    for (size_t i = 0; i < GM_WAN_MAX; i++)
        if (sides->wan[i] == index)
            return NEAR_WAN;
    return index == sides->ours ? NEAR_OURS : NEAR_UNNAMED;
}

static bool is_link_local(const struct prefix *prefix)
{
    return prefix->addr.family == AF_INET6 && prefix->addr.bytes[0] == 0xfe &&
           (prefix->addr.bytes[1] & 0xc0) == 0x80;
}

err_t near_read(struct near *out, struct netlink_socket *netlink, const struct gm_datapath_config *config,
                bool ipv6)
{
    static const uint8_t families[] = {AF_INET, AF_INET6};
    struct sides sides;
    memset(out, 0, sizeof(*out));
    err_t err = find_sides(netlink, config, &sides);
    for (size_t f = 0; f < (ipv6 ? 2 : 1) && err == E_OK; f++) {
        struct near_net nets[NEAR_MAX];
        size_t count = 0;
        memset(nets, 0, sizeof(nets));
        err = netlink_near(netlink, families[f], nets, NEAR_MAX, &count);
        for (size_t i = 0; i < count; i++) {
            if (is_link_local(&nets[i].prefix) || nets[i].index == 0)
                continue;
            struct near_place *place = &out->places[out->count++];
            memcpy(&place->net, &nets[i], sizeof(place->net));
            place->side = side_of(&sides, nets[i].index);
        }
    }
    return err;
}

const struct addr *near_lan_address(const struct near *near, const struct prefix *within)
{
    for (size_t i = 0; i < near->count; i++) {
        const struct near_place *place = &near->places[i];
        if (place->side == NEAR_LAN && place->net.source.family != 0 &&
            prefix_has(within, &place->net.source))
            return &place->net.source;
    }
    return NULL;
}
