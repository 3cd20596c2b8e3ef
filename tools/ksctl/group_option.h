/* group_option.h - handles -g for the commands that do not use it. A wrapper may pass -g to every command, so
 * it is not an error. */
#ifndef TOOLS_KSCTL_GROUP_OPTION_H
#define TOOLS_KSCTL_GROUP_OPTION_H

#include "tools/ksctl/ksctl.h"

void group_option_warn(const struct ksctl *k, const struct command *command);

#endif
