/* path_check_call.h - turns a request for a path check into its record: finds the two branches, their group and the
 * routers that take part, and judges the ACL. */
#ifndef API_HANDLERS_PATH_CHECK_CALL_H
#define API_HANDLERS_PATH_CHECK_CALL_H

#include "api/route.h"
#include "storage/record_path_check.h"

/* Fills *out, which starts zeroed, or puts a problem in the reply. */
void path_check_call_parse(struct path_check *out, struct call *call, struct reply *reply);

#endif
