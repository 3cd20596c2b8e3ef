/* udp_listener.h - receives datagrams from a UDP socket, and reports them as events for the member. */
#ifndef GM_AGENT_DAEMON_UDP_LISTENER_H
#define GM_AGENT_DAEMON_UDP_LISTENER_H

#include <uv.h>

#include "gm-agent/member/gm_env.h"

enum { UDP_BUFFER_LEN = 65536 };

/* All listeners share one receiver, because a datagram is handled before the next one is read. */
struct udp_receiver {
    uv_loop_t *uv;
    void (*on_datagram)(void *context, const struct agent_event *event);
    void *context;
    uint8_t buffer[UDP_BUFFER_LEN];
};

struct udp_listener {
    uv_udp_t udp;
    struct udp_receiver *receiver;
    struct addr group; /* family 0 for unicast */
};

/* Takes ownership of fd, even after an error. Returns 0 or a libuv error. */
[[nodiscard]] int udp_listener_open(struct udp_listener **out, struct udp_receiver *receiver, int fd,
                                    struct addr group);
/* Accepts NULL. The memory is released when the loop next runs. */
void udp_listener_free(struct udp_listener *listener);

#endif
