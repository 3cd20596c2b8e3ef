/* datapath_driver.h - runs the reconciler on the loop, and polls its descriptors and those of the backend. */
#ifndef GM_AGENT_DAEMON_DATAPATH_DRIVER_H
#define GM_AGENT_DAEMON_DATAPATH_DRIVER_H

#include <uv.h>

#include "gm-agent/datapath/guard/drop_log.h"
#include "gm-agent/member/agent.h"
#include "gm-agent/reconcile/reconciler.h"
#include "gm-agent/site/router.h"

struct datapath_driver {
    uv_loop_t *uv;
    const struct agent *agent;
    const char *config_path;
    /* A pass may be due, or a snapshot is waiting. The owner ends with datapath_driver_schedule. */
    void (*on_due)(void *context);
    void *context;

    struct reconciler *reconciler;
    uv_timer_t timer;
    uv_poll_t notifications[HOST_MONITOR_FD_MAX];
    uv_poll_t *polls[DATAPATH_FD_MAX]; /* of the backend, on the heap */
    size_t poll_count;
    bool is_attached;             /* The log says that this backend enforces the policy. */
    bool was_applied;             /* A pass has succeeded. */
    bool host_read, host_changed; /* since the last datapath_driver_take_snapshot */
    bool is_stopping;             /* The owner sets it, and no pass is scheduled afterwards. */
    struct drop_log drop_log;
    struct guard_drops drops; /* as of the latest datapath_driver_counters */
    struct datapath_counter counters[DP_COUNTER_COUNT];
};

err_t datapath_driver_open(struct datapath_driver *d, char *why, size_t why_size);
/* Runs a pass, and returns its outcome as an event for the member. */
struct agent_event datapath_driver_apply(struct datapath_driver *d);
/* True if the outcome differs from the one that the member knows. */
bool datapath_driver_is_news(const struct datapath_driver *d, const struct agent_event *applied);
/* True if the host was read since the last call. *changed says whether the snapshot differs. */
bool datapath_driver_take_snapshot(struct datapath_driver *d, bool *changed);
void datapath_driver_schedule(struct datapath_driver *d);
/* Stops polling the backend. */
void datapath_driver_unwatch(struct datapath_driver *d);

enum gm_backend datapath_driver_choice(const struct datapath_driver *d);
/* NULL while no backend is open. */
struct datapath *datapath_driver_backend(const struct datapath_driver *d);
/* Returns the backend's counters plus the guard's drops, and logs new drops. */
const struct datapath_counter *datapath_driver_counters(struct datapath_driver *d);
/* Returns the inputs of the router's checks. They are valid until the next pass or step. */
struct router_check datapath_driver_router_check(const struct datapath_driver *d);

#endif
