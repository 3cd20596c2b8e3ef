/* sysctl.h - reads and writes single-digit kernel settings, named by their path in /proc/sys. */
#ifndef GM_AGENT_HOST_SYSCTL_H
#define GM_AGENT_HOST_SYSCTL_H

#include <stdbool.h>

#include "base/err.h"

/* The first character of the value. A setting that cannot be read yields 0, and is neither on nor off. */
char sysctl_get(const char *setting);
bool sysctl_is_on(const char *setting);
bool sysctl_is_off(const char *setting);
err_t sysctl_set(const char *setting, char digit); /* E_NOT_FOUND, E_PERMISSION, E_IO. */

#endif
