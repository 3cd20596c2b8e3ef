/* raft_node_version.h - rejects a libraft other than the one that the driver was written for. */
#ifndef CLUSTER_RAFT_RAFT_NODE_VERSION_H
#define CLUSTER_RAFT_RAFT_NODE_VERSION_H

#include <stdbool.h>

enum { RAFT_VERSION_WHY_MAX = 128 };

/* Returns false, with the reason in why, if a loaded shared libraft reports another version. A library that
 * does not export its version passes, because 0.22.1 does not export it either. */
bool raft_node_version_is_supported(char why[RAFT_VERSION_WHY_MAX]);

#endif
