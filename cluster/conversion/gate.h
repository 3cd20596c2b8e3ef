/* gate.h - brings the state of an older release to SERVICE_LEVEL before the server uses it.
 *
 * Below that level a server replays its log and takes part in Raft, and does nothing else. The conversion is a
 * log entry, so all servers convert the same state, wherever each one stopped. It needs only a quorum, because
 * servers ignore builds below that level. A new or restored cluster takes the same path.
 *
 * The other files in this directory belong to the modules that apply commands (tests/tidy/modules.txt): convert
 * changes the state, and level1_* and level3_* replay entries whose rules have no counterpart today. */
#ifndef CLUSTER_CONVERSION_GATE_H
#define CLUSTER_CONVERSION_GATE_H

#include "cluster/node/node.h"

/* Proposes the conversion on a leader. Returns true while the state needs it. */
bool gate_step(struct cluster *c);

#endif
