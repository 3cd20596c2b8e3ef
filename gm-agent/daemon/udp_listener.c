#include "gm-agent/daemon/udp_listener.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    const struct udp_listener *listener = handle->data;
    (void)suggested;
    *buffer = uv_buf_init((char *)listener->receiver->buffer, UDP_BUFFER_LEN);
}

static void on_datagram(uv_udp_t *udp, ssize_t len, const uv_buf_t *buffer, const struct sockaddr *from,
                        unsigned flags)
{
    const struct udp_listener *listener = udp->data;
    const struct udp_receiver *receiver = listener->receiver;
    (void)buffer;
    if (len <= 0 || from == NULL || (flags & UV_UDP_PARTIAL) != 0)
        return; /* There is no datagram, or it is an ICMP error or too long. */
    const struct agent_event event = {.kind = AGENT_EVENT_DATAGRAM,
                                      .from = endpoint_from_sockaddr(from),
                                      .group = listener->group,
                                      .datagram = {receiver->buffer, (size_t)len},
                                      .now_s = clock_wall_ms(&clock_system) / 1000};
    receiver->on_datagram(receiver->context, &event);
}

int udp_listener_open(struct udp_listener **out, struct udp_receiver *receiver, int fd, struct addr group)
{
    struct udp_listener *listener = calloc(1, sizeof(*listener));
    *out = NULL;
    if (listener == NULL || uv_udp_init(receiver->uv, &listener->udp) != 0) {
        free(listener);
        close(fd);
        return UV_ENOMEM;
    }
    listener->udp.data = listener;
    listener->receiver = receiver;
    listener->group = group;
    int error = uv_udp_open(&listener->udp, fd);
    if (error != 0)
        close(fd);
    else
        error = uv_udp_recv_start(&listener->udp, on_alloc, on_datagram);
    if (error != 0)
        udp_listener_free(listener);
    else
        *out = listener;
    return error;
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

void udp_listener_free(struct udp_listener *listener)
{
    if (listener != NULL && !uv_is_closing((uv_handle_t *)&listener->udp))
        uv_close((uv_handle_t *)&listener->udp, on_closed);
}
