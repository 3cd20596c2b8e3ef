/* cluster_loop.h - what the cluster needs from an event loop: a callback in each iteration, one timer, and
 * threads for disk work. cluster_loop_uv.c implements it with libuv, and the simulator has its own. */
#ifndef CLUSTER_NODE_CLUSTER_LOOP_H
#define CLUSTER_NODE_CLUSTER_LOOP_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct uv_loop_s;
struct cluster;
struct cluster_loop;

typedef void (*cluster_loop_fn)(struct cluster *c);

/* Each worker has its own thread, so that syncs and the cryptography pool never wait for each other. */
enum cluster_worker { DISK_WORKER_LOG, DISK_WORKER_SNAPSHOT, DISK_WORKER_FILES, DISK_WORKER_COUNT };

/* All callbacks receive c. on_iteration runs before the loop sleeps, and after it has handled I/O. */
err_t cluster_loop_open(struct cluster_loop **out, struct uv_loop_s *loop, struct cluster *c,
                        cluster_loop_fn on_iteration, cluster_loop_fn on_timer);
err_t cluster_loop_start(struct cluster_loop *loop);
void cluster_loop_arm(struct cluster_loop *loop, uint64_t delay_ms); /* replaces the timer's deadline */
/* Runs work on an idle worker's thread, and then done on the loop. The worker is busy until done starts. */
void cluster_loop_run(struct cluster_loop *loop, enum cluster_worker worker, cluster_loop_fn work,
                      cluster_loop_fn done);
bool cluster_loop_is_busy(const struct cluster_loop *loop, enum cluster_worker worker);
/* All workers must be idle. Calls closed (unless it is NULL) and frees the loop, possibly later. */
void cluster_loop_close(struct cluster_loop *loop, void (*closed)(void *context), void *context);

#endif
