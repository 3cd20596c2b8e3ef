/* directories.h - the agent's standard directories. The package and the systemd unit create them; on other
 * hosts the agent does. A directory that the configuration names elsewhere is left to the operator. */
#ifndef GM_AGENT_CONFIG_DIRECTORIES_H
#define GM_AGENT_CONFIG_DIRECTORIES_H

#include <stdbool.h>

#include "gm-agent/config/config.h"

/* Creates the standard directory that contains the file, if any. An error is not reported here, because
 * opening the file reports it with more context. */
void directories_create_for(const char *file);

/* The same for each file that a running agent writes. */
void directories_create(const struct gm_config *config);

/* True if the path leads to the file of the same name in /etc/quorate. */
bool directories_is_standard_config(const char *config_path);

/* Sets config->status_socket to the path that enrolment writes, if the file is an instance's in /etc/quorate. */
void directories_default_socket(struct gm_config *config, const char *config_path);

/* Sets config->state_file to the default for its status socket, or leaves it empty if there is none. */
void directories_default_state_file(struct gm_config *config, const char *config_path);

#endif
