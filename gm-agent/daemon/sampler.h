/* sampler.h - collects the state of the member and the other components, for the health checks and the renderers.
 * A sample consumes no evidence, so queries may take one at any time. */
#ifndef GM_AGENT_DAEMON_SAMPLER_H
#define GM_AGENT_DAEMON_SAMPLER_H

#include "gm-agent/daemon/echo_socket.h"
#include "gm-agent/daemon/multicast_listener.h"
#include "gm-agent/daemon/router_watch.h"
#include "gm-agent/daemon/state_store.h"
#include "gm-agent/health/host_health.h"
#include "gm-agent/show/status.h"

struct sampler {
    struct datapath_driver *datapath;
    const struct echo_socket *echo;
    const struct multicast_listener *multicast;
    const struct router_watch *router;
    const struct state_store *store;
    struct event_ring *log; /* may be NULL */
    const char *weakness;   /* static text on a hardening measure that failed at the start, or NULL */
};

void sampler_read_status(const struct sampler *sampler, struct status_view *out);
/* Fills both structs. */
void sampler_read_host(const struct sampler *sampler, struct status_view *status, struct host_sample *out);

#endif
