/* command_table.h - every command of gm-agent, in one table that the command line and the status socket share. */
#ifndef GM_AGENT_CLI_COMMAND_TABLE_H
#define GM_AGENT_CLI_COMMAND_TABLE_H

#include "gm-agent/cli/command.h"

extern const struct command command_table[]; /* It ends with an empty row. */
extern const struct command_help command_table_help;

query_finder command_table_find_query;

#endif
