/* replay_plan_file.h - stores the anti-replay plan for the next agent process.
 * The path is config->rules_file plus ".replay". Without a rules file, both functions succeed and
 * do nothing. */
#ifndef GM_AGENT_DATAPATH_XFRM_REPLAY_PLAN_FILE_H
#define GM_AGENT_DATAPATH_XFRM_REPLAY_PLAN_FILE_H

#include "gm-agent/config/config.h"
#include "gm-agent/datapath/xfrm/replay_plan.h"

/* An empty plan removes the file. */
err_t replay_plan_save(const struct replay_plan *plan, const struct gm_datapath_config *config);
/* Succeeds without changing out if there is no file. */
err_t replay_plan_load(struct replay_plan *out, const struct gm_datapath_config *config);

#endif
