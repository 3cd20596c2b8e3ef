/* path_check_call.h - turns a request for a path check into its record: finds the two branches, their group and the
 * routers that take part, and judges the ACL. A request to accept faults names its ends in the same way. */
#ifndef API_HANDLERS_PATH_CHECK_CALL_H
#define API_HANDLERS_PATH_CHECK_CALL_H

#include "api/route.h"
#include "cluster/command/command_member.h"

/* One command for each group, address family and direction that the request selects. */
struct path_acceptances {
    struct cmd_path_accept commands[GROUP_MAX * SITE_FAMILIES * 2];
    size_t count, faulty_paths;
};

/* These fill *out, which starts zeroed, or put a problem in the reply. */
void path_check_call_parse(struct path_check *out, struct call *call, struct reply *reply);
void path_check_call_parse_accept(struct path_acceptances *out, struct call *call, struct reply *reply);

#endif
