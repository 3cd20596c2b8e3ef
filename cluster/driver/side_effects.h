/* side_effects.h - this server's local reaction to an applied command: it informs components and logs. */
#ifndef CLUSTER_DRIVER_SIDE_EFFECTS_H
#define CLUSTER_DRIVER_SIDE_EFFECTS_H

#include "cluster/cluster.h"

/* before is the cluster record as it was before the command. */
void side_effects_run(struct cluster *c, const struct command *command, const struct apply_result *result,
                      const struct cluster_record *before);

#endif
