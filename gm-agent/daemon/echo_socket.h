/* echo_socket.h - sends the echo requests of echo_probe.h to the hosts in datapath.probe, and receives the replies. */
#ifndef GM_AGENT_DAEMON_ECHO_SOCKET_H
#define GM_AGENT_DAEMON_ECHO_SOCKET_H

#include "gm-agent/daemon/datapath_driver.h"
#include "gm-agent/daemon/udp_listener.h"
#include "gm-agent/member/echo_probe.h"

struct echo_socket {
    const struct datapath_driver *datapath;
    uint8_t *buffer; /* UDP_BUFFER_LEN bytes, borrowed only during a callback */
    struct echo_probe probe;
    uint16_t id;                     /* of the echo requests */
    bool is_protected[GM_PROBE_MAX]; /* The ACL encrypts the requests to this host. */
    bool is_open;
    int fd;
    uv_poll_t poll;
    uv_timer_t timer;
};

/* Does nothing if no host is configured. */
err_t echo_socket_open(struct echo_socket *s, char *why, size_t why_size);
/* True if a host has answered the latest round of encrypted requests. */
bool echo_socket_is_answered(const struct echo_socket *s);
/* Call it after the loop's handles are closed. */
void echo_socket_close(struct echo_socket *s);

#endif
