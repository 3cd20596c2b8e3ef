/* driver.h - runs the cluster on the event loop. Start reading cluster/driver here.
 *
 * Events, such as a peer's message or a completed write, mostly just record what has happened. The driver
 * then calls the components in a fixed order, and no component calls the driver. Function names show when
 * they run: a step runs in every loop iteration, a tick runs with each heartbeat, and on_* handles an event.
 *
 * Each file calls only those listed before it:
 *
 *   side_effects, applier   apply committed entries
 *   forwarded, heartbeat    handle the two messages that involve several modules
 *   connections             opens the ports, and dispatches whatever arrives on them
 *   maintenance             proposes the commands that the cluster itself needs
 *   driver                  orders the work of an iteration and of a tick, and decides readiness
 *   loader, lifecycle       load the data directory; open, start, stop and free the cluster
 *   status_view             collects cluster_status and cluster_peers from all modules */
#ifndef CLUSTER_DRIVER_DRIVER_H
#define CLUSTER_DRIVER_DRIVER_H

#include "cluster/driver/heartbeat.h"
#include "cluster/replication/replication.h"
#include "cluster/rollback/rollback.h"
#include "cluster/services/services.h"

struct driver {
    uint64_t armed_ms;     /* the timer's deadline, or UINT64_MAX */
    bool own_row_proposed; /* An update of this server's row in the node table is pending. */
    struct heartbeats heartbeats;
    unsigned closing_ports;         /* the number of ports that cluster_stop is still waiting for */
    void (*stopped)(void *context); /* the callback of cluster_stop */
    void *stopped_context;
};

/* Does all the work that earlier events have made possible. */
void driver_step(struct cluster *c);
/* The callbacks of node/cluster_loop.h. */
void driver_on_iteration(struct cluster *c);
void driver_on_timer(struct cluster *c);

#endif
