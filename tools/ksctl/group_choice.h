/* group_choice.h - supplies the group that a command line omits: that of -g, or else the only one. */
#ifndef TOOLS_KSCTL_GROUP_CHOICE_H
#define TOOLS_KSCTL_GROUP_CHOICE_H

#include "tools/ksctl/ksctl.h"

/* Fills in the omitted [GROUP] of k->command. This may parse the line again, and so change call->index. */
enum exit_code group_choice_complete(struct ksctl *k, struct command_call *call,
                                     const struct command_help *help);
/* Sets k->group if it is NULL. With several groups, returns EXIT_REFUSED and lists them, followed by the remedy. */
enum exit_code group_choice_default(struct ksctl *k, const char *remedy);

#endif
