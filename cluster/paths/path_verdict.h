/* path_verdict.h - judges the paths and sites of a map while it is being built.
 *
 * Missing probes are only a suspicion, because the sender may have restarted. The servers first wake the
 * sender, which sends a burst, and then the receiver, which reports whether the fault persists. They
 * remember whether a path has worked, so an agent's restart changes no verdict. */
#ifndef CLUSTER_PATHS_PATH_VERDICT_H
#define CLUSTER_PATHS_PATH_VERDICT_H

#include "cluster/paths/path_map.h"

bool path_expects_traffic(const struct member_status *status);
/* Combines what the routers of both sites have reported. */
void path_gather_evidence(const struct path_site *to, struct path *path);
/* Requires the evidence of every path. */
void path_judge_map(struct path_map *map, uint32_t now_s);

#endif
