/* responder.h - answers the commands that arrive on the status socket. */
#ifndef GM_AGENT_DAEMON_RESPONDER_H
#define GM_AGENT_DAEMON_RESPONDER_H

#include "gm-agent/daemon/health_monitor.h"
#include "gm-agent/daemon/query.h"
#include "gm-agent/daemon/status_server.h"

/* Answers the request, at once or after observing the traffic. query is NULL for an unknown command. */
void responder_answer(struct health_monitor *monitor, const struct query *query,
                      struct status_request *request);

#endif
