/* loop_uv_probe.c - sends echo requests to the configured hosts from the site address, so that they take the path of
 * protected packets. */
#include <errno.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/event.h"
#include "base/ignore.h"
#include "base/loop_uv_poll.h"
#include "gm-agent/datapath/packet/ip_packet.h"
#include "gm-agent/host/site_choice.h"
#include "gm-agent/daemon/loop_uv_parts.h"

enum { ECHO_REPLY = 0, ECHO_REQUEST = 8, ICMP_HEADER = 8, ANSWERS_MAX = 16 };
enum { RAW_ICMP_FILTER = 1 }; /* ICMP_FILTER of linux/icmp.h, which conflicts with net/if.h */

struct echo_target {
    struct router_check check;
    const struct addr *addr; /* NULL: The echo request need not be protected. */
};

static bool can_send_echo(const struct topology_address *address, enum site_rank rank, const void *context)
{
    const struct echo_target *target = context;
    if (target->addr == NULL)
        return target->check.topology->links[address->link].role == LINK_LAN;
    const struct selector echo = {{address->local, 32}, {*target->addr, 32}, .protocol = IPPROTO_ICMP};
    return rank != SITE_RANK_UPLINK && rank != SITE_RANK_UNLISTED &&
           router_protects(&target->check, &echo, &(struct selector){0});
}

/* Prefers an address that the ACL protects towards the target, and otherwise uses a LAN's. Returns NULL if there
 * is neither. */
static const struct addr *choose_source(const struct gm_loop *loop, const struct addr *addr,
                                        bool *is_protected)
{
    struct echo_target target = {loop_router_check(loop, NULL), addr};
    const struct topology_address *best =
        site_choice_find(target.check.topology, AF_INET, SITE_USE_OWN_TRAFFIC, can_send_echo, &target);
    *is_protected = best != NULL;
    target.addr = NULL;
    if (best == NULL)
        best = site_choice_find(target.check.topology, AF_INET, SITE_USE_OWN_TRAFFIC, can_send_echo, &target);
    return best != NULL ? &best->local : NULL;
}

static struct sockaddr_in socket_address(const struct addr *addr)
{
    struct sockaddr_in out = {.sin_family = AF_INET};
    memcpy(&out.sin_addr, addr->bytes, sizeof(out.sin_addr));
    return out;
}

/* No rule leads the router's own packets to the TUN device of the user backend. "auto" may change the backend. */
static const char *output_device(const struct gm_loop *loop)
{
    return backend_traits(loop_selected_backend(loop))->uses_tun ? loop->config->datapath.tun : "";
}

/* Returns the MTU of the kernel's route for a request, or 0 if there is none. */
static uint32_t route_mtu(const struct gm_loop *loop, const struct addr *target)
{
    const struct addr *source = choose_source(loop, target, &(bool){false});
    const int fd = source != NULL ? socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMP) : -1;
    if (fd < 0)
        return 0;
    const char *device = output_device(loop);
    const struct sockaddr_in from = socket_address(source), to = socket_address(target);
    int mtu = 0;
    socklen_t len = sizeof(mtu);
    const bool found = setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, device, (socklen_t)strlen(device) + 1) == 0 &&
                       bind(fd, (const struct sockaddr *)&from, sizeof(from)) == 0 &&
                       connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0 &&
                       getsockopt(fd, IPPROTO_IP, IP_MTU, &mtu, &len) == 0;
    close(fd);
    return found && mtu > 0 ? (uint32_t)mtu : 0;
}

static uint32_t fits(void *context, size_t target)
{
    struct gm_loop *loop = context;
    const struct addr *addr = &loop->probe.core.targets[target].addr;
    const struct datapath *backend = loop_backend(loop);
    const uint32_t mtu = route_mtu(loop, addr);
    uint32_t known = backend != NULL && backend->ops->fits != NULL ? backend->ops->fits(backend, addr) : 0;
    return known != 0 && known < mtu ? known : mtu;
}

/* The socket is not bound: the LAN's address may change, and a reply arrives on a LAN if another router of the
 * site has decrypted it. A request that cannot be sent counts as lost. */
static void transmit(struct gm_loop *loop, size_t target, struct iovec echo)
{
    const struct addr *host = &loop->probe.core.targets[target].addr;
    const struct addr *source = choose_source(loop, host, &loop->probe.is_protected[target]);
    const char *device = output_device(loop);
    const unsigned index = device[0] != '\0' ? if_nametoindex(device) : 0;
    if (source == NULL || (device[0] != '\0' && index == 0))
        return;
    const struct in_pktinfo path = {.ipi_ifindex = (int)index, .ipi_spec_dst = socket_address(source).sin_addr};
    struct sockaddr_in to = socket_address(host);
    union {
        struct cmsghdr header;
        uint8_t space[CMSG_SPACE(sizeof(path))];
    } control = {.space = {0}};
    control.header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof(path)), .cmsg_level = IPPROTO_IP, .cmsg_type = IP_PKTINFO};
    memcpy(control.space + CMSG_LEN(0), &path, sizeof(path));
    const struct msghdr message = {.msg_name = &to, .msg_namelen = sizeof(to), .msg_iov = &echo, .msg_iovlen = 1,
                                   .msg_control = &control, .msg_controllen = sizeof(control)};
    IGNORE(sendmsg(loop->probe.fd, &message, MSG_DONTWAIT));
}

static void send_echo(struct gm_loop *loop, size_t target, uint32_t len, uint16_t seq)
{
    uint8_t *echo = loop->datagram; /* scratch between two datagrams */
    size_t body = len - IP_HEADER_LEN;
    memset(echo, 0, body);
    echo[0] = ECHO_REQUEST;
    memcpy(echo + 4, &loop->probe.id, sizeof(loop->probe.id));
    echo[6] = (uint8_t)(seq >> 8);
    echo[7] = (uint8_t)seq;
    uint16_t sum = ip_checksum((struct bytes){echo, body});
    echo[2] = (uint8_t)(sum >> 8);
    echo[3] = (uint8_t)sum;
    transmit(loop, target, (struct iovec){echo, body});
}

static void go_on(struct gm_loop *loop);

static void on_probe_timer(uv_timer_t *timer)
{
    go_on(timer->data);
}

static void go_on(struct gm_loop *loop)
{
    size_t target;
    uint32_t len;
    uint16_t seq;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    while (echo_probe_next(&loop->probe.core, now_ms, &target, &len, &seq))
        send_echo(loop, target, len, seq);
    uint64_t at = echo_probe_wake_ms(&loop->probe.core);
    uint64_t wait_ms = at > now_ms + LOOP_TIMER_MS_MIN ? at - now_ms : LOOP_TIMER_MS_MIN;
    uv_timer_start(&loop->probe.timer, on_probe_timer, wait_ms, 0);
}

/* One datagram from the IP header on. */
static void take(struct gm_loop *loop, struct bytes packet)
{
    struct ip_packet ip;
    if (ip_packet_decode(&ip, packet) != E_OK || ip.whole.len < ip.header_len + (size_t)ICMP_HEADER)
        return;
    const uint8_t *echo = ip.whole.data + ip.header_len;
    uint32_t len = (uint32_t)(ip.whole.len - ip.header_len) + IP_HEADER_LEN;
    if (echo[0] != ECHO_REPLY || memcmp(echo + 4, &loop->probe.id, sizeof(loop->probe.id)) != 0)
        return;
    for (size_t target = 0; target < loop->probe.core.count; target++)
        if (addr_equal(&ip.src, &loop->probe.core.targets[target].addr))
            echo_probe_answer(&loop->probe.core, target, (uint16_t)(echo[6] << 8 | echo[7]), len,
                              clock_mono_ms(&clock_system));
}

static void on_echo(uv_poll_t *poll, int status, int events)
{
    struct gm_loop *loop = poll->data;
    (void)events;
    loop_uv_poll_again(poll, status, on_echo); /* a router's complaint, which is no answer */
    for (unsigned i = 0; i < ANSWERS_MAX; i++) {
        ssize_t got = recv(loop->probe.fd, loop->datagram, sizeof(loop->datagram), MSG_DONTWAIT);
        if (got <= 0)
            break;
        take(loop, (struct bytes){loop->datagram, (size_t)got});
    }
    go_on(loop);
}

static err_t open_socket(struct gm_loop *loop)
{
    struct loop_probe *probe = &loop->probe;
    const int df = IP_PMTUDISC_DO;
    const uint32_t ignored_types = ~(UINT32_C(1) << ECHO_REPLY);
    probe->fd = socket(AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_ICMP);
    if (probe->fd < 0)
        return errno == EPERM ? E_PERMISSION : E_IO;
    probe->is_open = true;
    if (setsockopt(probe->fd, IPPROTO_IP, IP_MTU_DISCOVER, &df, sizeof(df)) != 0 ||
        setsockopt(probe->fd, SOL_RAW, RAW_ICMP_FILTER, &ignored_types, sizeof(ignored_types)) != 0 ||
        uv_poll_init(&loop->uv, &probe->poll, probe->fd) != 0)
        return E_IO;
    probe->poll.data = loop;
    return uv_poll_start(&probe->poll, UV_READABLE, on_echo) == 0 ? E_OK : E_IO;
}

err_t loop_probe_open(struct gm_loop *loop, char *why, size_t why_size)
{
    struct loop_probe *probe = &loop->probe;
    const struct gm_datapath_config *config = &loop->config->datapath;
    if (config->probe_count == 0)
        return E_OK;
    echo_probe_init(&probe->core, config, clock_mono_ms(&clock_system));
    probe->core.get_known_mtu = fits;
    probe->core.context = loop;
    err_t err = rng_fill(&rng_system, (uint8_t *)&probe->id, sizeof(probe->id));
    if (err == E_OK)
        err = open_socket(loop);
    if (err != E_OK) {
        snprintf(why, why_size, "datapath.probe: %s", err_text(err));
        return err;
    }
    uv_timer_init(&loop->uv, &probe->timer);
    probe->timer.data = loop;
    go_on(loop);
    return E_OK;
}

bool loop_probe_is_answered(const struct gm_loop *loop)
{
    const struct loop_probe *probe = &loop->probe;
    for (size_t i = 0; i < probe->core.count; i++) {
        const enum echo_verdict verdict = probe->core.targets[i].verdict;
        if (probe->is_protected[i] && (verdict == ECHO_CLEAR || verdict == ECHO_BLACK_HOLE))
            return true;
    }
    return false;
}

void loop_probe_close(struct gm_loop *loop)
{
    if (loop->probe.is_open)
        close(loop->probe.fd);
}
