/* forwarding.h - IP forwarding, which the agent enables behind the guard (datapath.enable_forwarding), and
 * "gm-agent close" disables if it cannot install the guard. Nothing is written to sysctl.d, so a host that
 * boots without the agent does not forward.
 *
 * Changed settings are recorded as routes in tables that no rule uses, because "close" and the agent
 * share no writable directory, and the configuration may be unreadable. Like the setting, the record belongs to the network
 * namespace and ends with a reboot. An instance is identified by the name of its configuration file. */
#ifndef GM_AGENT_RECONCILE_FORWARDING_H
#define GM_AGENT_RECONCILE_FORWARDING_H

#include "gm-agent/datapath/datapath.h"

/* Disables forwarding globally and on every interface. E_PERMISSION, E_NOT_FOUND, E_IO. */
err_t forwarding_disable(const char *config_path);
/* Deletes this instance's record, and enables what was enabled before unless another instance has one too.
 * Returns true if it has enabled forwarding. */
bool forwarding_restore(const char *config_path);
/* Undoes what enable_forwarding has changed, for all instances. *changed says whether forwarding was
 * disabled. After an error, the guard must stay. E_EXISTS: another instance is running, which needs
 * forwarding and would enable it again. */
err_t forwarding_revert(const struct gm_datapath_config *config, bool *changed);
/* Prints each disabled setting that the LANs need, with the command that enables it. */
void forwarding_print_disabled(const struct topology *topology);
/* Applies enable_forwarding if the guard is installed, and enables forwarding on the TUN device if a LAN
 * forwards. Returns static text if another kernel setting stops the traffic of an address family that the ACL
 * protects, or NULL. */
const char *forwarding_reconcile(const struct datapath_state *state, const struct gm_datapath_config *config,
                                 bool is_guarded);

#endif
