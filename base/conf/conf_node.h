/* conf_node.h - what conf.c and conf_file.c share: a conf_node is libconfig's setting under a name of ours.
 *
 * libconfig was chosen because it keeps the line of each setting, which error messages need. libconfuse
 * and libucl do not, and libyaml has no typed tree. */
#ifndef BASE_CONF_CONF_NODE_H
#define BASE_CONF_CONF_NODE_H

#include <libconfig.h>

#include "base/conf/conf.h"

static inline const config_setting_t *setting_of(const struct conf_node *node)
{
    return (const config_setting_t *)(const void *)node;
}

static inline const struct conf_node *node_of(const config_setting_t *setting)
{
    return (const struct conf_node *)(const void *)setting;
}

/* "NAME=value" if the setting comes from the environment (conf_env.h), else NULL. */
static inline const char *setting_variable(const config_setting_t *setting)
{
    return setting != NULL && !config_setting_is_root(setting) ? config_setting_get_hook(setting) : NULL;
}

/* "groups[2].rekey" from the root down, empty for the root; a path that is too long loses its beginning.
 * Returns a part of out. */
const char *conf_path_of(const config_setting_t *setting, char out[CONF_PLACE_MAX]);

#endif
