/* view_warnings.h - valid group settings that an operator should know about: legacy algorithms, a rollout mode,
 * and those that do not suit third-party routers. Pure. */
#ifndef API_VIEW_VIEW_WARNINGS_H
#define API_VIEW_VIEW_WARNINGS_H

#include <jansson.h>

#include "storage/record.h"

/* Appends {group, code, text, local_acl?} objects to the array, which it consumes. NULL: out of memory.
 * serves_routers is the result of group_serves_routers. */
json_t *view_warnings(json_t *list, const struct group_config *config, bool serves_routers);

#endif
