/* policy_tell.h - says in the log what whoever sets a group's policy should know of it, each with its entries: what adds nothing, and
 * what members that know RFC 6407 alone do not honour. */
#ifndef SERVER_CORE_POLICY_TELL_H
#define SERVER_CORE_POLICY_TELL_H

#include "storage/record.h"

void acl_log_findings(const struct group_config *config);

#endif
