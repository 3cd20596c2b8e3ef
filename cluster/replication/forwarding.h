/* forwards.h - commands of this server that go over the leader, until they are applied here. */
#ifndef CLUSTER_NODE_FORWARDS_H
#define CLUSTER_NODE_FORWARDS_H

#include "cluster/cluster.h"

struct cluster;

/* A command on its way over the leader. In order of its number. */
struct forward {
    uint64_t request;
    uint8_t *command; /* heap */
    size_t len;
    cluster_done_fn done;
    void *context;
    uint64_t limit_ms, sent_ms;
};

struct forwards {
    struct forward *ring[FORWARD_MAX];
    size_t head, count;
    uint64_t request; /* the last number given */
};

/* ---- forwards ---- */
err_t cluster_forward(struct cluster *c, const struct command *command, cluster_done_fn done,
                      void *context) MUST_USE;
void cluster_forward_take(struct cluster *c, const uint8_t from[NODE_ID_LEN], struct bytes body);
void cluster_forward_applied(struct cluster *c, uint64_t request, const struct apply_result *result);
void cluster_forward_tick(struct cluster *c, uint64_t now_ms);
void cluster_forward_again(struct cluster *c); /* at once: there is a new leader */
void cluster_forward_drop(struct cluster *c, err_t err);

#endif
