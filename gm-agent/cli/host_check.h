/* host_check.h - checks this host against a configuration, for commands that run outside the agent. */
#ifndef GM_AGENT_CLI_HOST_CHECK_H
#define GM_AGENT_CLI_HOST_CHECK_H

#include "gm-agent/site/router.h"

/* Returns static text if an agent with this configuration could not run here, or NULL. */
const char *host_check_obstacle(const struct gm_config *config);
/* Prints the findings and upgrade notices of "gm-agent -t". Returns true if there are findings. */
bool host_check_report(struct gm_config *config);
/* Lists the local networks that will and will not be encrypted. If count is 0, the stored ACL is used. */
void host_check_print_networks(const struct gm_config *config, const struct selector *acl, size_t count);
/* Prints each finding after the prefix. If count is 0, the stored ACL is used. Returns true if starting the
 * agent may cut one of the router's own connections. */
bool host_check_enrolled(const struct gm_config *config, const struct selector *acl, size_t count,
                         const char *prefix);

#endif
