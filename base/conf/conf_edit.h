/* conf_edit.h - changes one setting in the text of a configuration file, and keeps the rest, including comments.
 * The text must be UTF-8 that conf.h can parse. Other text is edited safely, but the result is unspecified. */
#ifndef BASE_CONF_CONF_EDIT_H
#define BASE_CONF_CONF_EDIT_H

#include <stddef.h>

#include "base/err.h"

/* Sets a setting of a top-level group, or of the file if group is NULL. A missing setting or group is appended.
 * value has the file's syntax; NULL deletes the setting. E_FULL: the result would exceed size, with its NUL. */
err_t conf_edit_set(char *text, size_t size, const char *group, const char *name, const char *value);
/* Appends an item to a list in a top-level group. A single value becomes a list. E_NOT_FOUND: no such setting; E_FULL. */
err_t conf_edit_append(char *text, size_t size, const char *group, const char *name, const char *item);
/* Deletes the items of such a list that are written exactly like this one. */
void conf_edit_remove(char *text, const char *group, const char *name, const char *item);

#endif
