/* router_watch.h - tracks what the member is waiting for. */
#ifndef GM_AGENT_DAEMON_ROUTER_WATCH_H
#define GM_AGENT_DAEMON_ROUTER_WATCH_H

#include "gm-agent/daemon/datapath_driver.h"
#include "gm-agent/daemon/ike_socket.h"

struct router_watch {
    const struct datapath_driver *datapath;
    const struct ike_socket *ike;
    char awaited[ROUTER_TEXT_MAX]; /* as last logged; empty if nothing is missing */
};

/* Logs a change in what the member is waiting for. */
void router_watch_update_awaited(struct router_watch *watch);

#endif
