/* upgrade_notices.h - what changes on this host when this version replaces release f5960a88 or earlier.
 *
 * A notice begins with "upgrade:", or with "upgrade warning:" if the change can cut a session of the router or
 * its path to the key servers. Its remedy follows on an indented line. The Debian package relies on this form. */
#ifndef GM_AGENT_UPGRADE_UPGRADE_NOTICES_H
#define GM_AGENT_UPGRADE_UPGRADE_NOTICES_H

#include "gm-agent/host/topology.h"
#include "gm-agent/member/learned.h"

/* Compares the releases' behaviour with the rule list for learned->acl. Reads sockets, routes and the firewall. */
void upgrade_notices_print(const struct gm_addresses *addresses, enum gm_backend backend,
                           const struct learned *learned, const struct topology *topology);
/* For enrolment: prints the router's own connections that the ACL will protect. Returns true if there are any. */
bool upgrade_notices_print_first_start(const struct gm_addresses *addresses, enum gm_backend backend,
                                       const struct learned *learned, const struct topology *topology,
                                       const char *prefix);

#endif
