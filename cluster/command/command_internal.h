/* command_internal.h - one function describes the format of each command (storage/codec.h). Whatever it
 * allocates while decoding is freed by command_close. */
#ifndef CLUSTER_COMMAND_COMMAND_INTERNAL_H
#define CLUSTER_COMMAND_COMMAND_INTERNAL_H

#include "cluster/command/command.h"
#include "storage/record_fields.h"

#define COMMAND(name, field, number, level, text)                                                            \
    void cmd_##field##_fields(struct codec *c, struct cmd_##field *cmd);
#include "cluster/command/command.def"
#undef COMMAND

#endif
