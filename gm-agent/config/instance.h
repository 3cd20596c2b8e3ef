/* instance.h - several agents on one router. Instance NAME reads gm-agent-NAME.conf and runs as
 * gm-agent@NAME.service. Their kernel objects are kept apart by datapath.tun. */
#ifndef GM_AGENT_CONFIG_INSTANCE_H
#define GM_AGENT_CONFIG_INSTANCE_H

#include "gm-agent/config/config.h"

#define GM_DEFAULT_CONFIG "/etc/quorate/gm-agent.conf"

enum {
    INSTANCE_NAME_MAX = 33, /* bytes with NUL */
    INSTANCE_PATH_MAX = 256,
};

/* Returns false unless the name consists of letters, digits, '-' and '_'. */
bool instance_config_path(const char *name, char out[INSTANCE_PATH_MAX]);
/* True if the paths are equal or lead to one file. */
bool instance_is_same_file(const char *a, const char *b);
typedef bool instance_filter(const struct gm_config *other, const void *context);
/* Finds another gm-agent*.conf next to config_path that has a data path, and that the filter accepts. */
bool instance_find(const char *config_path, instance_filter *accepts, const void *context,
                   char out[INSTANCE_PATH_MAX]);
/* The first "gdoiN" above gdoi0 that no such file uses. False: none is free. */
bool instance_free_tun(const char *config_path, char out[GM_DEVICE_MAX]);
/* Finds another such file with the same instance number, whose agent is running. */
bool instance_find_conflict(const char *config_path, const struct gm_config *config,
                            bool (*is_running)(const char *status_socket), char out[INSTANCE_PATH_MAX]);
/* Finds another such file that lists the interface in this role. */
bool instance_find_interface(const char *config_path, const char *name, enum gm_role role,
                             char out[INSTANCE_PATH_MAX]);

#endif
