/* host_check.h - checks this host against a configuration, for commands that run outside the agent. */
#ifndef GM_AGENT_HOST_CHECK_H
#define GM_AGENT_HOST_CHECK_H

#include <stdio.h>

#include "gm-agent/router/router.h"

/* Returns static text if an agent with this configuration could not run here, or NULL. */
const char *host_check_obstacle(struct gm_config *config);
/* Collects what would stop traffic. If print is not NULL, the findings and the upgrade notices are written
 * to it. Both functions resolve the backend "auto" in config. */
void host_check_report(struct gm_config *config, struct router_report *out, FILE *print);

#endif
