/* service_unit.h - the service that runs the agent of a configuration file. Blocking; for commands. */
#ifndef GM_AGENT_CLI_SERVICE_UNIT_H
#define GM_AGENT_CLI_SERVICE_UNIT_H

#include "base/service_manager.h"
#include "gm-agent/config/instance.h"

constexpr size_t UNIT_NAME_MAX = sizeof("gm-agent@") + INSTANCE_NAME_MAX;

/* The name is empty if no service reads this file. */
void service_unit_name(const char *config_path, char out[UNIT_NAME_MAX]);
/* SERVICE_MANAGER_OTHER if this host's service manager does not run the unit. */
enum service_manager service_unit_manager(const char *unit);
/* Runs systemctl, whose errors go to the terminal. Returns true if it succeeds. */
bool service_unit_control(const char *verb, const char *unit);

#endif
