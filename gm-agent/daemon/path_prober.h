/* path_prober.h - describes the site to the member, and completes the member's rounds of path probes. */
#ifndef GM_AGENT_DAEMON_PATH_PROBER_H
#define GM_AGENT_DAEMON_PATH_PROBER_H

#include "gm-agent/daemon/datapath_driver.h"
#include "gm-agent/site/router_networks.h"

struct path_prober {
    const struct datapath_driver *datapath;
    struct site site; /* as the member knows it */
};

/* Returns true if the site has changed. */
bool path_prober_update_site(struct path_prober *prober, const struct local_networks *networks);
/* Collects the probes that have arrived, and sends those that the round requests. */
void path_prober_run(const struct path_prober *prober, struct probe_round *round);

#endif
