/* loop_meter.h - the time that the event loop is busy in each iteration, which is how long an event can wait. */
#ifndef SERVER_DAEMON_LOOP_METER_H
#define SERVER_DAEMON_LOOP_METER_H

#include "api/server_status.h"

struct loop_meter {
    uint64_t busy_ns, cpu_ns; /* at the end of the previous iteration */
    struct api_loop totals;
};

/* Ends an iteration. Both arguments are running totals for the loop thread; the first call only sets the origin. */
void loop_meter_turn(struct loop_meter *meter, uint64_t busy_ns, uint64_t cpu_ns);

#endif
