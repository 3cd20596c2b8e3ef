#include "gm-agent/host/netlink_socket.h"

#include <errno.h>
#include <libmnl/libmnl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>

#include "base/addr.h"
#include "base/err_errno.h"
#include "base/secret.h"
#include "gm-agent/host/socket_buffer.h"

enum {
    BUFFER = 4 << 20,    /* Bytes. An nftables batch is sent as one datagram. */
    DRAIN_MAX = 256,     /* Datagrams of notifications per call. */
    ANSWERS_MAX = 65536, /* Datagrams per request; a full BGP table needs about 3000. */
};

struct netlink_socket {
    struct mnl_socket *mnl;
    uint32_t seq;
    bool unfinished; /* Answers to an abandoned request may be waiting. */
    _Alignas(struct nlmsghdr) uint8_t answer[NETLINK_SOCKET_ANSWER_MAX];
};

static bool configure(struct netlink_socket *s, int family, uint32_t groups)
{
    const int fd = netlink_socket_fd(s), on = 1;
    const struct timeval timeout = {.tv_sec = NETLINK_SOCKET_TIMEOUT_S};
    socket_buffer_set(fd, SO_SNDBUF, BUFFER);
    socket_buffer_set(fd, SO_RCVBUF, BUFFER);
    return mnl_socket_bind(s->mnl, groups, MNL_SOCKET_AUTOPID) == 0 &&
           setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof(timeout)) == 0 &&
           (family != NETLINK_ROUTE ||
            setsockopt(fd, SOL_NETLINK, NETLINK_GET_STRICT_CHK, &on, sizeof(on)) == 0);
}

err_t netlink_socket_open(struct netlink_socket **out, int family, uint32_t groups)
{
    struct netlink_socket *s = calloc(1, sizeof(*s));
    *out = NULL;
    if (s == NULL)
        return E_NO_MEMORY;
    s->mnl = mnl_socket_open2(family, SOCK_CLOEXEC | (groups != 0 ? SOCK_NONBLOCK : 0));
    if (s->mnl == NULL || !configure(s, family, groups)) {
        err_t err = errno == EPERM ? E_PERMISSION : errno == EPROTONOSUPPORT ? E_UNSUPPORTED : E_IO;
        netlink_socket_close(s);
        return err;
    }
    *out = s;
    return E_OK;
}

void netlink_socket_close(struct netlink_socket *s)
{
    if (s == NULL)
        return;
    if (s->mnl != NULL)
        mnl_socket_close(s->mnl);
    secret_wipe(s, sizeof(*s)); /* Dumps of SAs contain keys. */
    free(s);
}

int netlink_socket_fd(const struct netlink_socket *s)
{
    return mnl_socket_get_fd(s->mnl);
}

uint32_t netlink_socket_port(const struct netlink_socket *s)
{
    return mnl_socket_get_portid(s->mnl);
}

uint32_t netlink_socket_next_seq(struct netlink_socket *s)
{
    if (++s->seq == 0)
        s->seq = 1;
    return s->seq;
}

static err_t verdict_of(const struct nlmsghdr *message)
{
    int number;
    if (message->nlmsg_len < NLMSG_HDRLEN + sizeof(number))
        return E_TRUNCATED;
    memcpy(&number, (const uint8_t *)message + NLMSG_HDRLEN, sizeof(number));
    if (number == 0)
        return E_OK;
    return err_of_errno(number > 0 || number == -2147483647 - 1 ? EIO : -number);
}

const struct nlmsghdr *netlink_reply_next(struct bytes *left)
{
    const struct nlmsghdr *message = (const struct nlmsghdr *)left->data;
    /* mnl_nlmsg_ok would accept lengths from 2^31, which it treats as negative. */
    if (left->len < NLMSG_HDRLEN || message->nlmsg_len < NLMSG_HDRLEN || message->nlmsg_len > left->len)
        return NULL;
    size_t step = NLMSG_ALIGN((size_t)message->nlmsg_len);
    *left = bytes_slice(*left, step < left->len ? step : left->len, left->len);
    return message;
}

void netlink_reply_walk(struct netlink_reply *reply, struct bytes datagram)
{
    const struct nlmsghdr *message;
    while (!reply->done && (message = netlink_reply_next(&datagram)) != NULL) {
        const uint16_t type = message->nlmsg_type;
        if (message->nlmsg_seq != reply->seq)
            continue;
        if ((message->nlmsg_flags & NLM_F_DUMP_INTR) != 0 || type == NLMSG_OVERRUN)
            reply->interrupted = true;
        reply->done = type == NLMSG_ERROR || type == NLMSG_DONE;
        if (type == NLMSG_ERROR || (type == NLMSG_DONE && message->nlmsg_len > NLMSG_HDRLEN))
            reply->verdict = verdict_of(message);
        else if (type >= NLMSG_MIN_TYPE && reply->take != NULL && !reply->take(message, reply->context))
            reply->take = NULL;
    }
}

/* E_AGAIN: no datagram is waiting. E_FULL: datagrams were lost. */
static err_t receive(struct netlink_socket *s, int flags, struct bytes *out)
{
    struct sockaddr_nl from = {0};
    *out = (struct bytes){0};
    for (;;) {
        socklen_t from_len = sizeof(from);
        ssize_t got = recvfrom(netlink_socket_fd(s), s->answer, sizeof(s->answer), flags | MSG_TRUNC,
                               (struct sockaddr *)&from, &from_len);
        if (got < 0 && errno == EINTR)
            continue;
        if (got < 0)
            return errno == ENOBUFS                          ? E_FULL
                   : errno == EAGAIN || errno == EWOULDBLOCK ? E_AGAIN
                                                             : err_of_errno(errno);
        if (from.nl_pid != 0)
            continue; /* The sender is not the kernel. */
        if ((size_t)got > sizeof(s->answer))
            return E_FULL;
        *out = (struct bytes){s->answer, (size_t)got};
        return E_OK;
    }
}

static err_t send_all(struct netlink_socket *s, const void *data, size_t len)
{
    struct sockaddr_nl kernel = {.nl_family = AF_NETLINK};
    struct bytes rest;
    /* The kernel refuses a new dump with EBUSY until the previous one has been read. */
    for (unsigned i = 0; s->unfinished && i < ANSWERS_MAX; i++)
        s->unfinished = receive(s, MSG_DONTWAIT, &rest) != E_AGAIN;
    for (;;) {
        ssize_t sent = sendto(netlink_socket_fd(s), data, len, 0, (struct sockaddr *)&kernel, sizeof(kernel));
        if (sent == (ssize_t)len)
            return E_OK;
        if (sent >= 0)
            return E_IO;
        if (errno != EINTR)
            return errno == EMSGSIZE ? E_LIMIT : err_of_errno(errno);
    }
}

err_t netlink_socket_send(struct netlink_socket *s, const struct nlmsghdr *request)
{
    return send_all(s, request, request->nlmsg_len);
}

err_t netlink_socket_receive(struct netlink_socket *s, struct netlink_reply *reply)
{
    struct bytes datagram;
    err_t err = receive(s, 0, &datagram);
    if (err == E_OK)
        netlink_reply_walk(reply, datagram);
    return err;
}

err_t netlink_socket_query(struct netlink_socket *s, struct nlmsghdr *message, netlink_dump_fn take,
                           void *context)
{
    message->nlmsg_seq = netlink_socket_next_seq(s);
    struct netlink_reply reply = {.seq = message->nlmsg_seq, .take = take, .context = context};
    err_t err = send_all(s, message, message->nlmsg_len);
    for (unsigned i = 0; err == E_OK && !reply.done; i++)
        err = i < ANSWERS_MAX ? netlink_socket_receive(s, &reply) : E_LIMIT;
    s->unfinished = !reply.done;
    if (err != E_OK)
        return err == E_AGAIN ? E_TIMEOUT : err == E_FULL ? E_STALE : err;
    return reply.verdict == E_OK && reply.interrupted ? E_STALE : reply.verdict;
}

err_t netlink_socket_request(struct netlink_socket *s, struct nlmsghdr *message)
{
    return netlink_socket_query(s, message, NULL, NULL);
}

err_t netlink_socket_dump(struct netlink_socket *s, struct nlmsghdr *request, netlink_dump_fn take,
                          void (*restart)(void *context), void *context)
{
    err_t err = netlink_socket_query(s, request, take, context);
    for (unsigned i = 1; i < NETLINK_SOCKET_DUMP_TRIES && err == E_STALE; i++) {
        if (restart != NULL)
            restart(context);
        err = netlink_socket_query(s, request, take, context);
    }
    return err;
}

/* When the send returns, the kernel has queued an error for each refused message and the acknowledgement. */
err_t netlink_socket_batch(struct netlink_socket *s, struct bytes batch, uint32_t last_seq)
{
    err_t err = send_all(s, batch.data, batch.len), first = E_OK;
    bool acknowledged = false;
    for (unsigned i = 0; err == E_OK && i < ANSWERS_MAX; i++) {
        struct bytes datagram;
        err = receive(s, MSG_DONTWAIT, &datagram);
        if (err != E_OK)
            break;
        const struct nlmsghdr *message;
        while ((message = netlink_reply_next(&datagram)) != NULL) {
            if (message->nlmsg_type != NLMSG_ERROR)
                continue;
            err_t verdict = verdict_of(message);
            if (first == E_OK)
                first = verdict;
            acknowledged = acknowledged || (verdict == E_OK && message->nlmsg_seq == last_seq);
        }
    }
    s->unfinished = err != E_AGAIN;
    if (err != E_AGAIN)
        return err == E_FULL || err == E_OK ? E_IO : err; /* Only errors can fill the buffer. */
    if (first != E_OK)
        return first;
    return acknowledged ? E_OK : E_TIMEOUT;
}

bool netlink_socket_drain(struct netlink_socket *s, uint32_t own_port, netlink_dump_fn take, void *context,
                          bool *lost)
{
    *lost = false;
    for (unsigned i = 0; i < DRAIN_MAX; i++) {
        struct bytes datagram;
        err_t err = receive(s, MSG_DONTWAIT, &datagram);
        if (err == E_FULL) {
            *lost = true;
            continue;
        }
        if (err != E_OK)
            return true;
        const struct nlmsghdr *message;
        while ((message = netlink_reply_next(&datagram)) != NULL)
            if (message->nlmsg_type >= NLMSG_MIN_TYPE && (own_port == 0 || message->nlmsg_pid != own_port))
                take(message, context);
    }
    return false;
}

struct nlmsghdr *netlink_begin(uint8_t buffer[NETLINK_REQUEST_MAX], uint16_t type, uint16_t flags,
                               const void *header, size_t header_len)
{
    struct nlmsghdr *message = mnl_nlmsg_put_header(memset(buffer, 0, NETLINK_REQUEST_MAX));
    message->nlmsg_type = type;
    message->nlmsg_flags = (uint16_t)(NLM_F_REQUEST | (flags == NLM_F_DUMP ? flags : flags | NLM_F_ACK));
    void *payload = mnl_nlmsg_put_extra_header(message, header_len);
    if (header != NULL)
        memcpy(payload, header, header_len);
    return message;
}

const struct nlattr *netlink_find(struct bytes attributes, uint16_t type)
{
    while (attributes.len >= sizeof(struct nlattr) &&
           mnl_attr_ok((const struct nlattr *)attributes.data, (int)attributes.len)) {
        const struct nlattr *attribute = (const struct nlattr *)attributes.data;
        if (mnl_attr_get_type(attribute) == type)
            return attribute;
        attributes = bytes_slice(attributes, NLMSG_ALIGN((size_t)attribute->nla_len), attributes.len);
    }
    return NULL;
}

const struct nlattr *netlink_attribute(const struct nlmsghdr *message, size_t header_len, uint16_t type)
{
    const struct bytes whole = {(const uint8_t *)message, message->nlmsg_len};
    return netlink_find(bytes_slice(whole, NLMSG_SPACE(header_len), whole.len), type);
}

struct bytes netlink_bytes(const struct nlattr *attribute)
{
    if (attribute == NULL)
        return (struct bytes){0};
    return (struct bytes){mnl_attr_get_payload(attribute), mnl_attr_get_payload_len(attribute)};
}

const char *netlink_text(const struct nlattr *attribute)
{
    const struct bytes value = netlink_bytes(attribute);
    return value.len != 0 && value.data[value.len - 1] == '\0' ? (const char *)value.data : "";
}

uint32_t netlink_u32(const struct nlattr *attribute)
{
    return netlink_bytes(attribute).len == sizeof(uint32_t) ? mnl_attr_get_u32(attribute) : 0;
}

struct addr netlink_address(const struct nlattr *attribute)
{
    struct addr address;
    return addr_from_bytes(&address, netlink_bytes(attribute)) == E_OK ? address : (struct addr){0};
}

const struct nlattr *netlink_nested(const struct nlattr *nest, uint16_t type)
{
    return netlink_find(netlink_bytes(nest), type);
}
