/* status_acl.h - "show crypto gdoi gm acl": which entries hold here, as an access list, in both forms. */
#ifndef GM_AGENT_SHOW_STATUS_ACL_H
#define GM_AGENT_SHOW_STATUS_ACL_H

#include <jansson.h>

#include "gm-agent/show/status.h"
#include "gm-agent/show/status_text.h"

/* What the key server told, in its order; a part of "show crypto gdoi" as well. */
void status_acl_add(struct text *t, const struct agent *agent);
/* Builds the rule list that is in effect, and the state that it is derived from. */
void status_acl_rules(const struct status_view *view, struct datapath_state *state,
                      struct policy_list *rules);
/* Why an exemption exists. Static text. */
const char *status_acl_reason(enum policy_origin origin);
size_t status_acl_text(const struct status_view *view, enum status_command command, char *out, size_t cap);
size_t status_acl_exempt_text(const struct status_view *view, char *out, size_t cap);
json_t *status_acl_json(const struct status_view *view);

#endif
