/* status_acl.h - the parts of "show crypto gdoi gm acl" that other renderers use. */
#ifndef GM_AGENT_SHOW_STATUS_ACL_H
#define GM_AGENT_SHOW_STATUS_ACL_H

#include "gm-agent/show/status.h"

/* Prints the ACL downloaded from the key server, in its original order. */
void status_acl_add(FILE *f, const struct agent *agent);
/* Builds the rule list that is in effect, and the state that it is derived from. */
void status_acl_rules(const struct status_view *view, struct datapath_state *state,
                      struct policy_list *rules);
/* Returns the reason for an exemption as a static string. */
const char *status_acl_reason(enum policy_origin origin);

#endif
