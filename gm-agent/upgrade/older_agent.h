/* older_agent.h - finds out whether this instance was last run by release f5960a88 or earlier, and with
 * which policy. Blocking; for "gm-agent -t". */
#ifndef GM_AGENT_UPGRADE_OLDER_AGENT_H
#define GM_AGENT_UPGRADE_OLDER_AGENT_H

#include "gm-agent/member/learned.h"

/* A running agent answers for itself: if it is an older one, its ACL replaces that in *learned, and its
 * backend and mode replace those in *config. Otherwise state_is_older decides. */
bool older_agent_find(struct gm_config *config, struct learned *learned, bool state_is_older);

#endif
