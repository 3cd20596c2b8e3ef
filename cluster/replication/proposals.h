/* proposals.h - commands on their way into the log, in order: submitted ones, then what waits to be. */
#ifndef CLUSTER_NODE_PROPOSALS_H
#define CLUSTER_NODE_PROPOSALS_H

#include "cluster/cluster.h"

struct cluster;

/* A command on its way. In order: what was submitted first, then what waits to be. */
struct proposal {
    cluster_done_fn done; /* may be NULL: the cluster's own */
    void *context;
    uint32_t len;   /* octets, encoded */
    uint64_t index; /* of its entry; 0: waits */
    uint64_t term;
    bool house; /* of the cluster's own */
};

struct proposals {
    struct proposal ring[PROPOSAL_MAX];
    size_t head, count;
    size_t flying;    /* submitted ones among them */
    uint8_t *waiting; /* encoded commands that wait, back to back */
    size_t waiting_len, waiting_cap;
    uint8_t *entry; /* the batch that is being put together: BATCH_LEN_MAX octets */
};

void cluster_flush(struct cluster *c); /* what waits becomes entries */
err_t cluster_queue(struct cluster *c, const struct command *command, cluster_done_fn done,
                    void *context) MUST_USE;
err_t cluster_queue_bytes(struct cluster *c, const uint8_t *origin, uint64_t request, struct bytes command,
                          cluster_done_fn done, void *context) MUST_USE;
/* Everything that has no outcome yet ends with err. */
void cluster_drop_proposals(struct cluster *c, err_t err);

#endif
