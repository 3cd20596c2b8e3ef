/* monitor.h - the agent's only subscription to kernel notifications, and the snapshot of the host.
 *
 * A notification is only a hint to read the kernel again, so a lost one costs nothing but that read. */
#ifndef GM_AGENT_HOST_MONITOR_H
#define GM_AGENT_HOST_MONITOR_H

#include "gm-agent/host/topology.h"

enum { HOST_MONITOR_FD_MAX = 3 };

enum host_change {
    HOST_LINKS = 1, /* Includes addresses. */
    HOST_ROUTES = 2,
    HOST_NFTABLES = 4, /* A table of this or another agent. */
    HOST_OTHER = 8,    /* Routing rules, IP settings of interfaces, flowtables, IPsec policies and SAs. */
};

struct host_monitor;

/* config must outlive the monitor. The snapshot is empty until the first refresh. */
err_t host_monitor_open(const struct gm_datapath_config *config, struct host_monitor **out);
/* Accepts NULL. */
void host_monitor_free(struct host_monitor *monitor);
/* Returns the number of descriptors to poll for reading. */
size_t host_monitor_fds(const struct host_monitor *monitor, int out[HOST_MONITOR_FD_MAX]);
/* Consumes a bounded number of notifications and returns a mask of enum host_change. */
unsigned host_monitor_drain(struct host_monitor *monitor);
/* Reads a new snapshot. This dumps all routes, so the caller limits the rate. An error keeps the old one. */
err_t host_monitor_refresh(struct host_monitor *monitor, const struct topology_peers *peers, bool *changed);
/* Unchanged and valid until the next refresh. */
const struct topology *host_snapshot(const struct host_monitor *monitor);
const struct lan_routes *host_lan_routes(const struct host_monitor *monitor);

#endif
