#include "gm-agent/daemon/echo_socket.h"

#include <errno.h>
#include <net/if.h>
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/ignore.h"
#include "base/loop_uv_poll.h"
#include "gm-agent/site/router_probe.h"

enum { ECHO_REPLY = 0, ECHO_REQUEST = 8, ICMP_HEADER = 8, REPLIES_MAX = 16, TIMER_MS_MIN = 5 };
enum { RAW_ICMP_FILTER = 1 }; /* ICMP_FILTER of linux/icmp.h, which conflicts with net/if.h */

static const struct addr *find_source(const struct echo_socket *s, const struct addr *target,
                                      bool *is_protected)
{
    const struct router_check check = datapath_driver_router_check(s->datapath);
    return router_probe_echo_source(&check, target, is_protected);
}

static struct sockaddr_in socket_address(const struct addr *addr)
{
    struct sockaddr_in out = {.sin_family = AF_INET};
    memcpy(&out.sin_addr, addr->bytes, sizeof(out.sin_addr));
    return out;
}

/* No rule leads the router's own packets to the TUN device of the user backend. "auto" may change the backend. */
static const char *output_device(const struct echo_socket *s)
{
    return backend_traits(datapath_driver_choice(s->datapath))->uses_tun
               ? s->datapath->agent->config->datapath.tun
               : "";
}

/* Returns the MTU of the kernel's route for a request, or 0 if there is none. */
static uint32_t route_mtu(const struct echo_socket *s, const struct addr *target)
{
    const struct addr *source = find_source(s, target, &(bool){false});
    const int fd = source != NULL ? socket(AF_INET, SOCK_RAW | SOCK_CLOEXEC, IPPROTO_ICMP) : -1;
    if (fd < 0)
        return 0;
    const char *device = output_device(s);
    const struct sockaddr_in from = socket_address(source), to = socket_address(target);
    int mtu = 0;
    socklen_t len = sizeof(mtu);
    const bool found =
        setsockopt(fd, SOL_SOCKET, SO_BINDTODEVICE, device, (socklen_t)strlen(device) + 1) == 0 &&
        bind(fd, (const struct sockaddr *)&from, sizeof(from)) == 0 &&
        connect(fd, (const struct sockaddr *)&to, sizeof(to)) == 0 &&
        getsockopt(fd, IPPROTO_IP, IP_MTU, &mtu, &len) == 0;
    close(fd);
    return found && mtu > 0 ? (uint32_t)mtu : 0;
}

static uint32_t get_known_mtu(void *context, size_t target)
{
    struct echo_socket *s = context;
    const struct addr *addr = &s->probe.targets[target].addr;
    const struct datapath *backend = datapath_driver_backend(s->datapath);
    const uint32_t mtu = route_mtu(s, addr);
    uint32_t known = backend != NULL && backend->ops->fits != NULL ? backend->ops->fits(backend, addr) : 0;
    return known != 0 && known < mtu ? known : mtu;
}

/* The socket is not bound: the LAN's address may change, and a reply arrives on a LAN if another router of the
 * site has decrypted it. A request that cannot be sent counts as lost. */
static void transmit(struct echo_socket *s, size_t target, struct iovec echo)
{
    const struct addr *host = &s->probe.targets[target].addr;
    const struct addr *source = find_source(s, host, &s->is_protected[target]);
    const char *device = output_device(s);
    const unsigned index = device[0] != '\0' ? if_nametoindex(device) : 0;
    if (source == NULL || (device[0] != '\0' && index == 0))
        return;
    const struct in_pktinfo path = {.ipi_ifindex = (int)index,
                                    .ipi_spec_dst = socket_address(source).sin_addr};
    struct sockaddr_in to = socket_address(host);
    union {
        struct cmsghdr header;
        uint8_t space[CMSG_SPACE(sizeof(path))];
    } control = {.space = {0}};
    control.header = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(sizeof(path)), .cmsg_level = IPPROTO_IP, .cmsg_type = IP_PKTINFO};
    memcpy(control.space + CMSG_LEN(0), &path, sizeof(path));
    const struct msghdr message = {.msg_name = &to,
                                   .msg_namelen = sizeof(to),
                                   .msg_iov = &echo,
                                   .msg_iovlen = 1,
                                   .msg_control = &control,
                                   .msg_controllen = sizeof(control)};
    IGNORE(sendmsg(s->fd, &message, MSG_DONTWAIT));
}

static void send_echo(struct echo_socket *s, size_t target, uint32_t len, uint16_t seq)
{
    uint8_t *echo = s->buffer;
    size_t body = len - IP_HEADER_LEN;
    memset(echo, 0, body);
    echo[0] = ECHO_REQUEST;
    memcpy(echo + 4, &s->id, sizeof(s->id));
    echo[6] = (uint8_t)(seq >> 8);
    echo[7] = (uint8_t)seq;
    uint16_t sum = ip_checksum((struct bytes){echo, body});
    echo[2] = (uint8_t)(sum >> 8);
    echo[3] = (uint8_t)sum;
    transmit(s, target, (struct iovec){echo, body});
}

static void send_due(struct echo_socket *s);

static void on_timer(uv_timer_t *timer)
{
    send_due(timer->data);
}

static void send_due(struct echo_socket *s)
{
    size_t target;
    uint32_t len;
    uint16_t seq;
    uint64_t now_ms = clock_mono_ms(&clock_system);
    while (echo_probe_next(&s->probe, now_ms, &target, &len, &seq))
        send_echo(s, target, len, seq);
    uint64_t at = echo_probe_wake_ms(&s->probe);
    uint64_t wait_ms = at > now_ms + TIMER_MS_MIN ? at - now_ms : TIMER_MS_MIN;
    uv_timer_start(&s->timer, on_timer, wait_ms, 0);
}

/* The packet starts with its IP header. */
static void on_packet(struct echo_socket *s, struct bytes packet)
{
    struct ip_packet ip;
    if (ip_packet_decode(&ip, packet) != E_OK || ip.whole.len < ip.header_len + (size_t)ICMP_HEADER)
        return;
    const uint8_t *echo = ip.whole.data + ip.header_len;
    uint32_t len = (uint32_t)(ip.whole.len - ip.header_len) + IP_HEADER_LEN;
    if (echo[0] != ECHO_REPLY || memcmp(echo + 4, &s->id, sizeof(s->id)) != 0)
        return;
    for (size_t target = 0; target < s->probe.count; target++)
        if (addr_equal(&ip.src, &s->probe.targets[target].addr))
            echo_probe_answer(&s->probe, target, (uint16_t)(echo[6] << 8 | echo[7]), len,
                              clock_mono_ms(&clock_system));
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
    struct echo_socket *s = poll->data;
    (void)events;
    loop_uv_poll_again(poll, status, on_readable); /* An ICMP error stops the poll. */
    for (unsigned i = 0; i < REPLIES_MAX; i++) {
        ssize_t got = recv(s->fd, s->buffer, UDP_BUFFER_LEN, MSG_DONTWAIT);
        if (got <= 0)
            break;
        on_packet(s, (struct bytes){s->buffer, (size_t)got});
    }
    send_due(s);
}

static err_t open_socket(struct echo_socket *s)
{
    const int df = IP_PMTUDISC_DO;
    const uint32_t ignored_types = ~(UINT32_C(1) << ECHO_REPLY);
    s->fd = socket(AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_ICMP);
    if (s->fd < 0)
        return errno == EPERM ? E_PERMISSION : E_IO;
    s->is_open = true;
    if (setsockopt(s->fd, IPPROTO_IP, IP_MTU_DISCOVER, &df, sizeof(df)) != 0 ||
        setsockopt(s->fd, SOL_RAW, RAW_ICMP_FILTER, &ignored_types, sizeof(ignored_types)) != 0 ||
        uv_poll_init(s->datapath->uv, &s->poll, s->fd) != 0)
        return E_IO;
    s->poll.data = s;
    return uv_poll_start(&s->poll, UV_READABLE, on_readable) == 0 ? E_OK : E_IO;
}

err_t echo_socket_open(struct echo_socket *s, char *why, size_t why_size)
{
    const struct gm_datapath_config *config = &s->datapath->agent->config->datapath;
    if (config->probe_count == 0)
        return E_OK;
    echo_probe_init(&s->probe, config, clock_mono_ms(&clock_system));
    s->probe.get_known_mtu = get_known_mtu;
    s->probe.context = s;
    err_t err = rng_fill(&rng_system, (uint8_t *)&s->id, sizeof(s->id));
    if (err == E_OK)
        err = open_socket(s);
    if (err != E_OK) {
        snprintf(why, why_size, "datapath.probe: %s", err_text(err));
        return err;
    }
    uv_timer_init(s->datapath->uv, &s->timer);
    s->timer.data = s;
    send_due(s);
    return E_OK;
}

bool echo_socket_is_answered(const struct echo_socket *s)
{
    for (size_t i = 0; i < s->probe.count; i++) {
        const enum echo_verdict verdict = s->probe.targets[i].verdict;
        if (s->is_protected[i] && (verdict == ECHO_CLEAR || verdict == ECHO_BLACK_HOLE))
            return true;
    }
    return false;
}

void echo_socket_close(struct echo_socket *s)
{
    if (s->is_open)
        close(s->fd);
}
