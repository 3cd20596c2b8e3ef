/* site_socket.h - exchanges site notices (member/time_notices.h) with the other routers on this router's LANs.
 *
 * They are Ethernet broadcasts with an EtherType of their own, so neither a firewall nor the ACL applies to them, hosts
 * ignore them, and the socket costs other packets nothing. */
#ifndef GM_AGENT_DAEMON_SITE_SOCKET_H
#define GM_AGENT_DAEMON_SITE_SOCKET_H

#include "gm-agent/daemon/datapath_driver.h"

struct site_socket {
    const struct datapath_driver *datapath;
    void (*on_notice)(void *context, const struct agent_event *event);
    void *context;
    bool is_open;
    int fd;
    uv_poll_t poll;
};

/* Does nothing if it is open. E_PERMISSION, E_IO. */
err_t site_socket_open(struct site_socket *s);
void site_socket_broadcast(const struct site_socket *s, struct bytes notice);
/* Call it after the loop's handles are closed. */
void site_socket_close(struct site_socket *s);

#endif
