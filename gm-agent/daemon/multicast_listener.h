/* multicast_listener.h - receives multicast rekeys. The socket is bound to the group's address, so that it receives
 * nothing else, and joins only on the uplinks, so that no host on a LAN can send to it. */
#ifndef GM_AGENT_DAEMON_MULTICAST_LISTENER_H
#define GM_AGENT_DAEMON_MULTICAST_LISTENER_H

#include "gm-agent/daemon/udp_listener.h"
#include "gm-agent/member/agent.h"

struct multicast_listener {
    struct udp_receiver *receiver;
    const struct agent *agent;
    struct udp_listener *listener; /* NULL unless a group is joined */
    struct endpoint group;
    struct addr sources[1 + GM_SERVER_MAX]; /* of a source-specific group */
    bool failed;                            /* The latest join has failed, which was logged. */
};

/* Joins, changes or leaves the group as the member requires. With rejoin, it does so even if the group is the same,
 * because the interfaces may have changed. The next call retries a failure. */
void multicast_listener_follow(struct multicast_listener *m, bool rejoin);
void multicast_listener_close(struct multicast_listener *m);

#endif
