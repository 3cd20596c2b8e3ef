/* replay_log.h - logs the packets that time-based anti-replay has dropped, in the same way for both backends. */
#ifndef GM_AGENT_DATAPATH_GUARD_REPLAY_LOG_H
#define GM_AGENT_DATAPATH_GUARD_REPLAY_LOG_H

#include "gm-agent/datapath/packet/time_check.h"

/* The packet must have been sampled by time_check.h, which limits the rate. */
void replay_log_write(const char *group, const struct time_reject *packet);

#endif
