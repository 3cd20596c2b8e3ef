/* loop_uv_group.c - the multicast group that rekeys come to. Its socket is bound to the group's address, so
 * that it hears nothing else, and joined on the devices towards the WAN, so that nobody on a LAN is heard. */
#include <errno.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/event.h"
#include "gm-agent/daemon/loop_uv_parts.h"

static bool is_source_specific(const struct addr *group)
{
    return group->family == AF_INET && group->bytes[0] == 232; /* RFC 4607 1 */
}

/* Any key server can become the primary, so all are sources. Index 0 is the announced source. */
static const struct addr *source_at(const struct agent *agent, size_t i)
{
    return i == 0 ? &agent->keys.rekey_source : &agent->addresses.servers[i - 1].addr;
}

static int join_source(int fd, const struct ip_mreqn *on, const struct addr *group, const struct addr *source)
{
    struct ip_mreq_source by_address = {.imr_multiaddr = on->imr_multiaddr, .imr_interface = on->imr_address};
    struct group_source_req by_index = {.gsr_interface = (uint32_t)on->imr_ifindex};
    memcpy(&by_address.imr_sourceaddr, source->bytes, 4);
    endpoint_to_sockaddr(&(struct endpoint){*group, 0}, &by_index.gsr_group);
    endpoint_to_sockaddr(&(struct endpoint){*source, 0}, &by_index.gsr_source);
    return on->imr_ifindex != 0 ? setsockopt(fd, IPPROTO_IP, MCAST_JOIN_SOURCE_GROUP, &by_index, sizeof(by_index))
                                : setsockopt(fd, IPPROTO_IP, IP_ADD_SOURCE_MEMBERSHIP, &by_address, sizeof(by_address));
}

/* The kernel rejects duplicate sources and those beyond net.ipv4.igmp_max_msf, so one success is enough. */
static bool join_device(int fd, const struct ip_mreqn *on, const struct agent *agent, const struct addr *group)
{
    bool joined = false;
    if (!is_source_specific(group))
        return setsockopt(fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, on, sizeof(*on)) == 0;
    errno = EADDRNOTAVAIL;
    for (size_t i = 0; i <= agent->addresses.server_count; i++)
        joined |= source_at(agent, i)->family == AF_INET && join_source(fd, on, group, source_at(agent, i)) == 0;
    return joined;
}

/* Returns true if the sources changed since the last call. */
static bool update_sources(struct gm_loop *loop)
{
    bool changed = false;
    for (size_t i = 0; i <= loop->agent.addresses.server_count; i++) {
        changed |= !addr_equal(&loop->group.sources[i], source_at(&loop->agent, i));
        loop->group.sources[i] = *source_at(&loop->agent, i);
    }
    return changed;
}

/* IGMP on each uplink that is there; without a data path, on the device of our own address. */
static int join(int fd, const struct agent *agent, const struct addr *group)
{
    const struct gm_config *config = agent->config;
    const struct gm_datapath_config *datapath = &config->datapath;
    struct ip_mreqn on = {0};
    int joined = 0, error = ENODEV;
    memcpy(&on.imr_multiaddr, group->bytes, 4);
    if (datapath->backend == GM_BACKEND_NONE) {
        memcpy(&on.imr_address, agent->addresses.local.addr.bytes, 4);
        return join_device(fd, &on, agent, group) ? 0 : errno;
    }
    for (size_t i = 0; i < 1 + datapath->more_wan_count; i++) {
        on.imr_ifindex = (int)if_nametoindex(gm_config_wan(datapath, i));
        if (on.imr_ifindex == 0)
            continue;
        if (join_device(fd, &on, agent, group))
            joined++;
        else
            error = errno;
    }
    return joined != 0 ? 0 : error;
}

/* 0, or an errno. */
static int group_socket(const struct agent *agent, const struct endpoint *group, int *out)
{
    struct sockaddr_storage at;
    socklen_t len = endpoint_to_sockaddr(group, &at);
    const char *vrf = agent->config->vrf;
    int on = 1, off = 0, fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno;
    int error = 0;
    /* Other agents of this machine may be in the same group. */
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) != 0 ||
        setsockopt(fd, IPPROTO_IP, IP_MULTICAST_ALL, &off, sizeof(off)) != 0 ||
        (vrf[0] != '\0' &&
         setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, vrf, (socklen_t)strlen(vrf) + 1) != 0) ||
        bind(fd, (struct sockaddr *)&at, len) != 0)
        error = errno;
    else
        error = join(fd, agent, &group->addr);
    if (error != 0)
        close(fd);
    *out = error == 0 ? fd : -1;
    return error;
}

void loop_group_close(struct gm_loop *loop)
{
    loop_udp_close(loop->group.udp);
    loop->group.udp = NULL;
    loop->group.at = (struct endpoint){0};
}

/* uv's error; 0: listens. */
static int listen_to(struct gm_loop *loop, const struct endpoint *group, uv_udp_t **out)
{
    int fd = -1, error = group_socket(&loop->agent, group, &fd);
    *out = NULL;
    if (error != 0)
        return uv_translate_sys_error(error);
    return loop_udp_listen(loop, fd, out);
}

/* The new socket is there before the old one goes: one that stays in the group does not leave it meanwhile.
 * What fails is tried again at the next step; rekeys that are missed lead to a registration before the keys
 * end. */
void loop_group_follow(struct gm_loop *loop, bool devices)
{
    struct endpoint wanted = agent_rekey_group(&loop->agent);
    char text[ADDR_TEXT_MAX];
    uv_udp_t *udp = NULL;
    bool new_sources = is_source_specific(&wanted.addr) && update_sources(loop);
    if (endpoint_equal(&wanted, &loop->group.at) && !devices && !new_sources)
        return;
    if (wanted.addr.family == AF_INET) {
        int error = listen_to(loop, &wanted, &udp);
        if (error != 0 && !loop->group.failed)
            event(SOCKET_ERROR, "multicast join", endpoint_format(&wanted, text), uv_strerror(error));
        loop->group.failed = error != 0;
    }
    loop_group_close(loop);
    loop->group.udp = udp;
    if (udp != NULL || wanted.addr.family != AF_INET)
        loop->group.at = wanted;
}
