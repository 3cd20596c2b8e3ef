/* status.h - this server's verdict and its view of the cluster, for heartbeats and for the REST API.
 * It performs no I/O and reads only the cluster's clock, so the simulator runs it too. Loop thread only. */
#ifndef SERVER_STATUS_STATUS_H
#define SERVER_STATUS_STATUS_H

#include "server/core/core.h"

struct status_source {
    const struct cluster *cluster;
    const struct core *core;
    condition_set conditions;            /* those that only the daemon knows; may be 0 */
    const char *details[CONDITION_NONE]; /* for the "%s" in their texts */
    const char *awaits_restart;          /* the names of such settings; may be NULL */
};

condition_set status_conditions(const struct status_source *source); /* of all components */
/* Implements cluster_options.assess_health. */
void status_judge(const struct status_source *source, struct verdict *verdict,
                  struct observations *observations);

/* These fill what api_options.health, .peers and .observations return, except for the daemon's own figures:
 * sockets, start time, loop and disk statistics, member counts and the state hash. */
void status_health(const struct status_source *source, struct api_health *out);
void status_cluster(const struct status_source *source, struct api_cluster *out);
void status_observations(const struct status_source *source, struct api_observations *out);

#endif
