/* group_option.h - handles -g for the commands that do not use it. A wrapper may pass -g to every command, so
 * it is an error only if a revocation would reach beyond that group. */
#ifndef TOOLS_KSCTL_GROUP_OPTION_H
#define TOOLS_KSCTL_GROUP_OPTION_H

#include "tools/ksctl/ksctl.h"

/* Call it after names_resolve. Prints its warning or error, and returns EXIT_DONE if the command may run. */
enum exit_code group_option_check(struct ksctl *k, const struct command *command);

#endif
