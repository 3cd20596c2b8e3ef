/* marks.h - the hash of the state at one index, compared with that of the others. */
#ifndef CLUSTER_NODE_MARKS_H
#define CLUSTER_NODE_MARKS_H

#include "cluster/cluster.h"

struct cluster;

struct marks {
    struct state_mark own;
    uint64_t due_ms; /* when the leader makes the next one */
    bool was_odd;    /* the state has diverged, now or in a previous run, as a file says */
    uint64_t divergences;
    bool unpublished;
};

/* ---- marks ---- */
unsigned cluster_mark_every_ms(const struct cluster *c);
void cluster_mark_open(struct cluster *c); /* was it the odd one in its last life? */
void cluster_mark_applied(struct cluster *c);
/* Publishes and compares the last mark of an entry. Marks of one entry have the same index but different hashes. */
void cluster_mark_entry_done(struct cluster *c);
void cluster_mark_compare(struct cluster *c);
void cluster_mark_tick(struct cluster *c, uint64_t now_ms);

#endif
