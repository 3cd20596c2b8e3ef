/* service.h - the agent's interface to its service manager: signals, the watchdog and the status line. */
#ifndef GM_AGENT_DAEMON_SERVICE_H
#define GM_AGENT_DAEMON_SERVICE_H

#include <uv.h>

#include "gm-agent/member/agent.h"

enum { SERVICE_SIGNAL_COUNT = 4 };

struct service {
    uv_loop_t *uv;
    void (*on_stop)(void *context, int signal); /* SIGTERM, SIGINT or SIGUSR2 */
    void *context;
    uv_signal_t signals[SERVICE_SIGNAL_COUNT];
    uv_timer_t watchdog;
    uint32_t registrations; /* as of the latest status line */
    bool has_failed;        /* likewise */
};

err_t service_open(struct service *service, char *why, size_t why_size);
/* Reports that the agent is ready, and starts to feed the watchdog. */
void service_start(struct service *service);
/* Updates the status line after a registration, or if the data path has failed or recovered. */
void service_update_status(struct service *service, const struct agent *agent);

#endif
