/* term_gate.h - sends Raft's messages, but never before the term and vote on which they depend are on disk.
 * A server could otherwise vote, crash, and vote differently in the same term.
 *
 * A change of term or vote closes the gate until log_writer.c has saved it. Log writes, snapshot installation
 * and the term and vote that heartbeats report also wait for the gate to open. */
#ifndef CLUSTER_REPLICATION_TERM_GATE_H
#define CLUSTER_REPLICATION_TERM_GATE_H

#include "cluster/cluster.h"
#include "cluster/raft/raft_node.h"

enum { WITHHELD_MAX = 64 }; /* Further messages are dropped, which Raft tolerates. */

struct withheld_message {
    uint64_t change; /* the number of the change that must be on disk first */
    struct raft_node_message message;
    uint8_t *body; /* the copy to which the message points */
};

struct term_gate {
    uint64_t changes, saved; /* how many changes of term or vote were made, and how many are on disk */
    struct withheld_message withheld[WITHHELD_MAX];
    size_t count;
};

bool term_gate_is_open(const struct cluster *c);
/* Records the update's term and vote, then sends or withholds its messages. */
void term_gate_on_update(struct cluster *c, const struct raft_node_update *update);
void term_gate_on_saved(struct cluster *c, uint64_t change); /* sends the messages that waited for it */
void term_gate_discard(struct cluster *c);                   /* frees the withheld messages */

#endif
