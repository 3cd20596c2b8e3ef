/* enrol_host.h - the choices that enrolment makes from this router's interfaces, addresses and routes. The functions
 * print their errors. */
#ifndef GM_AGENT_CLI_ENROL_HOST_H
#define GM_AGENT_CLI_ENROL_HOST_H

#include "gm-agent/config/enrol.h"

/* Completes the lists of LANs and uplinks of a new configuration, and asks on a terminal where it cannot tell. */
[[nodiscard]] bool enrol_host_list_interfaces(struct enrol_job *job);
/* Adds datapath.site_address to the written file, unless it has the setting. This needs the group's ACL. */
void enrol_host_write_site_address(struct enrol_job *job);
/* Names the interfaces that the configuration blocks, with the commands that list them. */
void enrol_host_print_unlisted(const char *config_path, const struct gm_config *config);

#endif
