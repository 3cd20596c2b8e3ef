/* term.h - saves the Raft term and vote on the log thread, and withholds what depends on them until then:
 * Raft messages, log writes, snapshot installation and the promises in heartbeats. */
#ifndef CLUSTER_NODE_TERM_H
#define CLUSTER_NODE_TERM_H

#include "cluster/log/wal.h"
#include "cluster/raft/raft_node.h"

struct cluster;

enum { WITHHELD_MAX = 64 }; /* Further messages are dropped, which Raft tolerates. */

struct withheld_message {
    uint64_t change; /* the one that must be durable first */
    struct raft_node_message message;
    uint8_t *body;
};

struct term_gate {
    uint64_t changes, saved; /* Changes of term or vote are numbered from 1. */
    struct withheld_message withheld[WITHHELD_MAX];
    size_t count;
};

bool cluster_term_is_saved(const struct cluster *c);
/* Records the update's term and vote, then sends or withholds its messages. */
void cluster_term_take(struct cluster *c, const struct raft_node_update *update);
void cluster_term_saved(struct cluster *c, uint64_t change);
void cluster_term_close(struct cluster *c);

#endif
