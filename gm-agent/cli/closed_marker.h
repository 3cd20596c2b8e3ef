/* closed_marker.h - records which instances must stay closed, for "gm-agent close --restore".
 *
 * A firewall that flushes the ruleset leaves no trace of the guard, so the intent is kept in empty files under
 * /run. Their names consist of the configuration's file name and the network namespace, so they can be found
 * even if the configuration is invalid. Only configurations in /etc/quorate have markers. */
#ifndef GM_AGENT_CLI_CLOSED_MARKER_H
#define GM_AGENT_CLI_CLOSED_MARKER_H

#include "gm-agent/config/config.h"

/* The agent and "gm-agent close" run as different users, so each writes to its own directory. */
enum marker_owner { MARKER_OF_AGENT, MARKER_OF_CLOSE, MARKER_OWNER_COUNT };

/* Marks the instance as closed, or clears its markers if it does not fail closed. Prints any error.
 * The agent's marker stays locked until the process exits, which shows that the agent is running. */
void closed_marker_set(const char *config_path, const struct gm_datapath_config *config,
                       enum marker_owner owner);
void closed_marker_clear(const char *config_path);
/* Calls close_instance if the instance is marked and its agent is not running. If config_path is NULL, does so
 * for every instance. Returns 0, or the last other result of close_instance. */
int closed_marker_restore(const char *config_path, int (*close_instance)(const char *config_path));

#endif
