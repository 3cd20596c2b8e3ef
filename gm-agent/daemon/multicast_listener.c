#include "gm-agent/daemon/multicast_listener.h"

#include <errno.h>
#include <net/if.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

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
    return on->imr_ifindex != 0
               ? setsockopt(fd, IPPROTO_IP, MCAST_JOIN_SOURCE_GROUP, &by_index, sizeof(by_index))
               : setsockopt(fd, IPPROTO_IP, IP_ADD_SOURCE_MEMBERSHIP, &by_address, sizeof(by_address));
}

/* The kernel rejects duplicate sources and those beyond net.ipv4.igmp_max_msf, so one success is enough. */
static bool join_device(int fd, const struct ip_mreqn *on, const struct agent *agent,
                        const struct addr *group)
{
    bool joined = false;
    if (!is_source_specific(group))
        return setsockopt(fd, IPPROTO_IP, IP_ADD_MEMBERSHIP, on, sizeof(*on)) == 0;
    errno = EADDRNOTAVAIL;
    for (size_t i = 0; i <= agent->addresses.server_count; i++)
        joined |=
            source_at(agent, i)->family == AF_INET && join_source(fd, on, group, source_at(agent, i)) == 0;
    return joined;
}

/* Returns true if the sources changed since the last call. */
static bool update_sources(struct multicast_listener *m)
{
    bool changed = false;
    for (size_t i = 0; i <= m->agent->addresses.server_count; i++) {
        changed |= !addr_equal(&m->sources[i], source_at(m->agent, i));
        m->sources[i] = *source_at(m->agent, i);
    }
    return changed;
}

/* Joins on every existing uplink or, without a data path, on the interface of the local address. */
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

/* Returns 0 or an errno value. */
static int group_socket(const struct agent *agent, const struct endpoint *group, int *out)
{
    struct sockaddr_storage at;
    socklen_t len = endpoint_to_sockaddr(group, &at);
    const char *vrf = agent->config->vrf;
    int on = 1, off = 0, fd = socket(AF_INET, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return errno;
    int error = 0;
    /* Other agents on this host may be in the same group. */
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

void multicast_listener_close(struct multicast_listener *m)
{
    udp_listener_free(m->listener);
    m->listener = NULL;
    m->group = (struct endpoint){0};
}

/* Returns 0 or a libuv error. */
static int listen_to(const struct multicast_listener *m, const struct endpoint *group,
                     struct udp_listener **out)
{
    int fd = -1;
    const int error = group_socket(m->agent, group, &fd);
    return error != 0 ? uv_translate_sys_error(error) : udp_listener_open(out, m->receiver, fd, group->addr);
}

/* The new socket opens before the old one closes, so the host does not leave a group that it stays in. */
void multicast_listener_follow(struct multicast_listener *m, bool rejoin)
{
    const struct endpoint wanted = agent_rekey_group(m->agent);
    char text[ADDR_TEXT_MAX];
    struct udp_listener *listener = NULL;
    const bool has_new_sources = is_source_specific(&wanted.addr) && update_sources(m);
    if (endpoint_equal(&wanted, &m->group) && !rejoin && !has_new_sources)
        return;
    if (wanted.addr.family == AF_INET) {
        const int error = listen_to(m, &wanted, &listener);
        if (error != 0 && !m->failed)
            event(SOCKET_ERROR, "multicast join", endpoint_format(&wanted, text), uv_strerror(error));
        m->failed = error != 0;
    }
    multicast_listener_close(m);
    m->listener = listener;
    if (listener != NULL || wanted.addr.family != AF_INET)
        m->group = wanted;
}
