/* past.h - what a lone key server may have forgotten (docs/design/decisions/0022). */
#ifndef CLUSTER_NODE_PAST_H
#define CLUSTER_NODE_PAST_H

#include "cluster/cluster.h"
#include "cluster/rollback/log_mark.h"

struct cluster;

/* What a lone key server knows of its past: cluster_past.c. */
struct past {
    struct log_mark *mark;         /* NULL: there is no place for one */
    struct log_place noted, found; /* what it said at the start, and where the log ended */
    struct cmd_past_doubted doubted;
    bool told;    /* that command is on its way */
    bool settled; /* nothing is in doubt any more */
    bool went_back;
};

/* ---- what a lone server may have forgotten: cluster_past.c ---- */
err_t cluster_past_open(struct cluster *c) MUST_USE; /* the log, the state and the clock are there */
bool cluster_past_tell(struct cluster *c);           /* the leader's part. true: a command is on its way */
void cluster_past_applied(struct cluster *c);
void cluster_past_note(struct cluster *c, uint64_t index); /* this entry counts now */
bool cluster_past_is_settled(const struct cluster *c);     /* before that it serves nobody */
void cluster_past_close(struct cluster *c);

#endif
