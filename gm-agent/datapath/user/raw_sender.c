/* raw_sender.c - raw sockets that change their device, mark and priority with the packets. */
#include "gm-agent/datapath/user/raw_sender.h"

#include <errno.h>
#include <netinet/in.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/err_errno.h"
#include "gm-agent/datapath/packet/ip_fields.h"
#include "gm-agent/host/socket_buffer.h"

enum { SEND_BUFFER = 4 << 20 };

struct addressing {
    union {
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } destination;
    _Alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof(struct in6_pktinfo))];
    struct iovec part;
};

static bool set_option(int fd, int level, int option, uint32_t value)
{
    return setsockopt(fd, level, option, &value, sizeof(value)) == 0;
}

/* Replaces the socket if it is open. */
static err_t open_socket(struct raw_socket *raw, bool six)
{
    const int fd = socket(six ? AF_INET6 : AF_INET, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, IPPROTO_RAW);
    if (fd < 0)
        return errno == EAFNOSUPPORT ? E_UNSUPPORTED : err_of_errno(errno);
    /* The hosts' addresses serve as sources. Multicast must not loop back, and fragments must stay apart. */
    const bool ready =
        six ? set_option(fd, IPPROTO_IPV6, IPV6_FREEBIND, 1)
            : set_option(fd, IPPROTO_IP, IP_MULTICAST_LOOP, 0) && set_option(fd, IPPROTO_IP, IP_NODEFRAG, 1);
    if (!ready) {
        close(fd);
        return E_IO;
    }
    socket_buffer_set(fd, SO_SNDBUF, SEND_BUFFER);
    if (raw->fd >= 0)
        close(raw->fd);
    *raw = (struct raw_socket){.fd = fd};
    return E_OK;
}

err_t raw_sender_open(struct raw_sender *sender)
{
    err_t err = open_socket(&sender->sockets[0], false);
    if (err != E_OK)
        return err;
    err = open_socket(&sender->sockets[1], true);
    return err == E_UNSUPPORTED ? E_OK : err;
}

void raw_sender_close(struct raw_sender *sender)
{
    for (size_t i = 0; i < ARRAY_LEN(sender->sockets); i++)
        if (sender->sockets[i].fd >= 0)
            close(sender->sockets[i].fd);
    *sender = RAW_SENDER_CLOSED;
}

bool raw_sender_has_ipv6(const struct raw_sender *sender)
{
    return sender->sockets[1].fd >= 0;
}

static bool change_option(int fd, int option, uint32_t *current, uint32_t wanted)
{
    if (*current != wanted && set_option(fd, SOL_SOCKET, option, wanted))
        *current = wanted;
    return *current == wanted;
}

static bool take_route(struct raw_socket *raw, const struct raw_route *route)
{
    return change_option(raw->fd, SO_BINDTOIFINDEX, &raw->route.device, route->device) &&
           change_option(raw->fd, SO_MARK, &raw->route.flow.mark, route->flow.mark) &&
           change_option(raw->fd, SO_PRIORITY, &raw->route.flow.priority, route->flow.priority);
}

static bool share_route(const struct raw_packet *a, const struct raw_packet *b)
{
    return ip_is_v6(a->data) == ip_is_v6(b->data) && a->route.device == b->route.device &&
           a->route.flow.mark == b->route.flow.mark && a->route.flow.priority == b->route.flow.priority;
}

static void add_source(const struct raw_packet *packet, struct addressing *a, struct msghdr *message)
{
    const bool six = ip_is_v6(packet->data);
    const size_t len = six ? sizeof(struct in6_pktinfo) : sizeof(struct in_pktinfo);
    const struct cmsghdr header = {.cmsg_len = CMSG_LEN(len),
                                   .cmsg_level = six ? IPPROTO_IPV6 : IPPROTO_IP,
                                   .cmsg_type = six ? IPV6_PKTINFO : IP_PKTINFO};
    uint8_t *info = a->control + CMSG_LEN(0);
    memset(a->control, 0, sizeof(a->control));
    memcpy(a->control, &header, sizeof(header));
    if (six) {
        memcpy(info + offsetof(struct in6_pktinfo, ipi6_addr), packet->data + IP6_AT_SRC, 16);
    } else { /* This overrides the socket's device. */
        memcpy(info + offsetof(struct in_pktinfo, ipi_spec_dst), packet->data + IP4_AT_SRC, 4);
        memcpy(info + offsetof(struct in_pktinfo, ipi_ifindex), &packet->route.device, 4);
    }
    message->msg_control = a->control;
    message->msg_controllen = CMSG_LEN(len);
}

static void address(const struct raw_packet *packet, struct addressing *a, struct msghdr *message)
{
    const bool six = ip_is_v6(packet->data);
    if (six) {
        a->destination.v6 = (struct sockaddr_in6){.sin6_family = AF_INET6};
        memcpy(&a->destination.v6.sin6_addr, packet->data + IP6_AT_DST, 16);
    } else {
        a->destination.v4 = (struct sockaddr_in){.sin_family = AF_INET};
        memcpy(&a->destination.v4.sin_addr, packet->data + IP4_AT_DST, 4);
    }
    a->part = (struct iovec){packet->data, packet->len};
    *message = (struct msghdr){.msg_name = &a->destination,
                               .msg_namelen = six ? sizeof(a->destination.v6) : sizeof(a->destination.v4),
                               .msg_iov = &a->part,
                               .msg_iovlen = 1};
    if (packet->route.by_source)
        add_source(packet, a, message);
}

static int send_run(struct raw_socket *raw, const struct raw_route *route, struct mmsghdr *messages,
                    size_t count)
{
    return take_route(raw, route) ? sendmmsg(raw->fd, messages, (unsigned)count, MSG_DONTWAIT) : -1;
}

size_t raw_send(struct raw_sender *sender, const struct raw_packet *packets, size_t count)
{
    struct mmsghdr messages[RAW_SEND_MAX];
    struct addressing addressing[RAW_SEND_MAX];
    const bool six = ip_is_v6(packets->data);
    struct raw_socket *raw = &sender->sockets[six];
    size_t run = 0;
    for (; run < count && run < RAW_SEND_MAX && share_route(packets, &packets[run]); run++)
        address(&packets[run], &addressing[run], &messages[run].msg_hdr);
    int sent = send_run(raw, &packets->route, messages, run);
    /* Packets count against the socket's buffer while they wait in the uplink's queue, so a backlog in one
     * class would block all others. With a new socket, only the queue limits them, as for forwarded packets. */
    if (sent < 0 && errno == EAGAIN && open_socket(raw, six) == E_OK)
        sent = send_run(raw, &packets->route, messages, run);
    return sent > 0 ? (size_t)sent : 0;
}
