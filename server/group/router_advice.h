/* router_advice.h - chooses the group setting to try next when a third-party router rejects a message. A router does
 * not say what it rejects, so the order follows the known dialects (docs/reference/gdoi.md). Results are static. */
#ifndef SERVER_GROUP_ROUTER_ADVICE_H
#define SERVER_GROUP_ROUTER_ADVICE_H

#include "storage/record.h"

const char *router_advice_for_policy(const struct group_config *config);
const char *router_advice_for_rekeys(const struct group_config *config);

#endif
