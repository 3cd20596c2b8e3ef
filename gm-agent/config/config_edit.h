/* config_edit.h - changes the text of an agent's configuration file (base/conf/conf_edit.h). Blocking; for commands. */
#ifndef GM_AGENT_CONFIG_CONFIG_EDIT_H
#define GM_AGENT_CONFIG_CONFIG_EDIT_H

#include "gm-agent/config/config.h"

constexpr size_t CONFIG_TEXT_MAX = 65536; /* bytes with NUL */

/* Changes the text, which the configuration was loaded from. A failure may set error->message. */
typedef err_t config_editor(char text[CONFIG_TEXT_MAX], const struct gm_config *config, void *context,
                            struct conf_error *error);

/* Appends the file to the text as UTF-8. E_IO, E_FULL. */
err_t config_edit_read(char text[CONFIG_TEXT_MAX], const char *path);
/* Replaces the file atomically if the editor changes it and the result loads. Keeps its owner and mode, and follows
 * a symbolic link. Concurrent calls wait for each other. A failure fills *error. */
err_t config_edit(const char *path, config_editor *editor, void *context, struct conf_error *error);

#endif
