/* acl_log.h - logs what an operator should know about a valid ACL: entries that are redundant, a length that
 * third-party routers may not accept, and deny entries that members ignore if they support only RFC 6407. */
#ifndef SERVER_CORE_ACL_LOG_H
#define SERVER_CORE_ACL_LOG_H

#include "storage/record.h"

/* has_limited_members: as limited_members in struct ks_group. */
void acl_log_findings(const struct group_config *config, bool has_limited_members);

#endif
