/* conf_env.h - settings from environment variables.
 * PREFIX_SECTION_KEY overrides section.key. The value is unquoted text and gets the type that its reader
 * asks for; list items are separated by commas. An empty variable counts as unset. The settings are
 * validated like those of the file, and an error names the variable instead of a file and line. */
#ifndef BASE_CONF_CONF_ENV_H
#define BASE_CONF_CONF_ENV_H

#include "base/conf/conf.h"

enum { CONF_ENV_VALUE_MAX = 4096 }; /* bytes with NUL */

struct conf_env {
    const char *prefix;          /* "KSD_" */
    const char *const *sections; /* NULL-terminated; variables of other sections are ignored */
    char *const *variables;      /* as environ; the strings must outlive the file */
};

bool conf_env_is_set(const struct conf_env *env);
/* E_CONFIG with error filled; E_NO_MEMORY. */
err_t conf_env_apply(struct conf_file *file, const struct conf_env *env, struct conf_error *error);

#endif
