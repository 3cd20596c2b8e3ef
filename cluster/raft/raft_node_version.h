/* raft_node_version.h - rejects a libraft other than the one that the driver was written for.
 *
 * The driver uses private fields of libraft 0.22.1, and relies on which buffers it frees. The soname does
 * not identify the version, so another one could load and corrupt memory. libraft is therefore linked
 * statically unless a package manager pins it. This check is only a fallback: 0.22.1 does not export
 * raft_version_number, so a library without that symbol must be accepted.
 *
 * The driver also works around three defects:
 *   - A reply to an older term leaves last_log_index unset, so the old leader may ignore the newer term.
 *   - A late vote reply makes a follower read candidate_state, which overlaps the leader's address.
 *   - Configuration changes can get the wrong index (raft_node_conf.c).
 *
 * To adopt another version, review these and the ownership of entries and snapshots. Then change the
 * version in tools/cmake/libraft/source.cmake, raft_node_version.c and deploy/. */
#ifndef CLUSTER_RAFT_RAFT_NODE_VERSION_H
#define CLUSTER_RAFT_RAFT_NODE_VERSION_H

#include <stdbool.h>

enum { RAFT_VERSION_WHY_MAX = 128 };

/* Returns false, with the reason in why, if a loaded shared libraft reports another version. A library that
 * does not export its version passes, because 0.22.1 does not export it either. */
bool raft_node_version_is_supported(char why[RAFT_VERSION_WHY_MAX]);

#endif
