/* router_watch.h - tracks what the member is waiting for, and which of the router's settings obstruct its traffic. */
#ifndef GM_AGENT_DAEMON_ROUTER_WATCH_H
#define GM_AGENT_DAEMON_ROUTER_WATCH_H

#include "gm-agent/daemon/datapath_driver.h"
#include "gm-agent/daemon/ike_socket.h"

struct router_watch {
    const struct datapath_driver *datapath;
    const struct ike_socket *ike;
    char awaited[ROUTER_TEXT_MAX]; /* as last logged; empty if nothing is missing */
    struct router_report findings; /* of the latest check */
    uint64_t due_ms;               /* of the next check */
};

/* Logs a change in what the member is waiting for. */
void router_watch_update_awaited(struct router_watch *watch);
/* Checks the settings, and returns the new findings in *added. Returns true if the findings have changed. */
bool router_watch_check(struct router_watch *watch, struct router_report *added);

#endif
