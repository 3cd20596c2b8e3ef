/* command_ios.h - the "policy" commands that read and print IOS configurations. */
#ifndef API_CLI_COMMAND_IOS_H
#define API_CLI_COMMAND_IOS_H

#include "tools/ksctl/command.h"

enum exit_code policy_import(struct ksctl *k, json_t **out);
enum exit_code policy_router_config(struct ksctl *k, json_t **out);

#endif
