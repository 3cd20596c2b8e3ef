/* forwarding.h - IP forwarding, which "gm-agent close" disables if it cannot install the guard.
 *
 * It records the fact as a route in a table that no rule uses, because its unit may write no files and its
 * configuration may be unreadable. Like the setting, the record belongs to the network namespace and ends with
 * a reboot. An instance is identified by the name of its configuration file. */
#ifndef GM_AGENT_FORWARDING_H
#define GM_AGENT_FORWARDING_H

#include "gm-agent/datapath/datapath.h"

/* E_PERMISSION, E_NOT_FOUND, E_IO. */
err_t forwarding_disable(const char *config_path) MUST_USE;
/* Deletes this instance's record, and enables what was enabled before unless another instance has one too.
 * Returns true if it has enabled forwarding. */
bool forwarding_restore(const char *config_path);
/* Static text if the kernel does not forward an address family that the ACL protects and a LAN uses, or NULL. */
const char *forwarding_fault(const struct datapath_state *state);

#endif
