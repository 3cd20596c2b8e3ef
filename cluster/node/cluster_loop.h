/* cluster_loop.h - what the cluster needs from an event loop: a callback in each iteration, one timer, and
 * threads for disk work. cluster_loop_uv.c implements it with libuv, and the simulator has its own. */
#ifndef CLUSTER_NODE_CLUSTER_LOOP_H
#define CLUSTER_NODE_CLUSTER_LOOP_H

#include <stdint.h>

#include "base/err.h"

struct uv_loop_s;
struct cluster_loop;

/* work runs on a worker thread, and then done runs on the loop. The struct must stay valid until then. */
struct cluster_job {
    void (*work)(void *context);
    void (*done)(void *context);
    void *context;
};

/* Each worker has its own thread, so that syncs and the cryptography pool never wait for each other. */
enum cluster_worker { DISK_WORKER_LOG, DISK_WORKER_SNAPSHOT, DISK_WORKER_FILES, DISK_WORKER_COUNT };

struct cluster_loop_callbacks {
    void (*iteration)(void *context); /* runs before the loop sleeps, and after it has handled I/O */
    void (*timer)(void *context);
    void *context;
};

err_t cluster_loop_open(struct cluster_loop **out, struct uv_loop_s *loop,
                        const struct cluster_loop_callbacks *callbacks) MUST_USE;
err_t cluster_loop_start(struct cluster_loop *loop) MUST_USE;
void cluster_loop_arm(struct cluster_loop *loop, uint64_t delay_ms); /* replaces the timer's deadline */
/* The worker must be idle. */
void cluster_loop_run(struct cluster_loop *loop, enum cluster_worker worker, struct cluster_job *job);
/* All workers must be idle. Frees the loop, possibly later, and then calls closed unless it is NULL. */
void cluster_loop_close(struct cluster_loop *loop, void (*closed)(void *context), void *context);

#endif
