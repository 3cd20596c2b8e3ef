/* server_check.h - tests whether a key server answers over UDP, before an agent is started. Enrolment uses TCP, so it
 * can succeed where the agent would never register and its fail-close rules would cut the site off. */
#ifndef GM_AGENT_CLI_SERVER_CHECK_H
#define GM_AGENT_CLI_SERVER_CHECK_H

#include "gm-agent/config/config.h"

/* Tries the servers in turn, each for up to request_timeout_s, and prints each failure. It binds the agent's own port
 * so that the same filters apply; no agent may be running. Returns the position of the first that answers,
 * or server_count. */
size_t server_check_find(const struct gm_config *config);

#endif
