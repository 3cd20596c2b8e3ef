/* older_leader.h - removes a server while the leader runs a release below MEMBERSHIP_LEVEL.
 * Such a leader checks nothing, and would carry out two removals at once. It is therefore asked to hand over
 * to a newer server, and is sent CMD_NODE_REMOVE only if there is none.
 * Such a leader also deletes the row first. If that costs the quorum, only a recovery helps. */
#ifndef CLUSTER_SERVICES_COMPAT_OLDER_LEADER_H
#define CLUSTER_SERVICES_COMPAT_OLDER_LEADER_H

#include "cluster/node/peers.h"
#include "cluster/node/pending.h"

void older_leader_request_removal(struct cluster *c, const struct peer *leader,
                                  struct removal_request *request);

#endif
