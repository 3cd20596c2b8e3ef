/* fencing.h - sends fence notices (cluster/join/fence.h) to the servers of replaced clusters, and
 * reports those that answer. */
#ifndef SERVER_DAEMON_FENCING_H
#define SERVER_DAEMON_FENCING_H

#include "cluster/cluster.h"

struct fence_probe;

/* Zero-initialized by its owner. */
struct fencing {
    bool loaded;
    struct fence_probe *probes;
};

void fencing_tick(struct fencing *fencing, struct uv_loop_s *loop,
                  const struct cluster *cluster); /* each second */
/* The host of an old server that is running and not fenced, or NULL. */
const char *fencing_unfenced(const struct fencing *fencing);
/* Lists the addresses that are still being probed, and returns how many. */
size_t fencing_targets(const struct fencing *fencing, struct endpoint *out, size_t max);
void fencing_close(struct fencing *fencing);

#endif
