/* lead.h - who leads, on purpose: leadership follows the primary or an operator's word. */
#ifndef CLUSTER_NODE_LEAD_H
#define CLUSTER_NODE_LEAD_H

#include "cluster/node/coop.h"
#include "cluster/node/peers.h"

struct cluster;

/* A hand-over of leadership that an operator waits for. */
struct handover {
    uint64_t to; /* Raft id; 0: none */
    uint64_t limit_ms;
    cluster_done_fn done;
    void *context;
    uint8_t id[NODE_ID_LEN];
};

/* The primary's role is to be given away: waits until a successor says that it is well. */
struct succession {
    uint64_t asked_ms; /* what was said before does not count; 0: none is looked for */
    uint32_t epoch;    /* of the primary that steps down */
    cluster_done_fn done;
    void *context;
};

struct lead {
    struct handover handover;
    struct succession succession;
    uint64_t since_ms;
    uint64_t known, before; /* Raft ids; known: 0 while there is none */
    uint64_t hold_ms;       /* until then leadership stays, though another is primary: an operator's word */
    uint64_t follow_ms;     /* no earlier hand-over to the primary */
};

bool cluster_leads(const struct cluster *c);
/* ---- leadership, liveness ---- */
unsigned cluster_rank(const struct cluster *c); /* how many connected voters precede this server */
bool cluster_is_well(const struct cluster *c);  /* may be primary */
size_t cluster_signs(const struct cluster *c, uint64_t now_ms, struct coop_sign out[KS_NODE_MAX + 1]);
void cluster_peer_gone(struct cluster *c, struct peer *peer); /* its end of the connection was closed */
/* Asks the leader once to hand over to that server. Builds of every level understand this. */
void cluster_lead_ask(struct cluster *c, const struct peer *leader, const uint8_t id[NODE_ID_LEN]);
void cluster_lead_take(struct cluster *c, const struct peer *from, struct bytes body);
void cluster_lead_begin(struct cluster *c); /* it leads from now on */
void cluster_lead_watch(struct cluster *c); /* each turn */
void cluster_lead_tick(struct cluster *c, uint64_t now_ms);
void cluster_lead_drop(struct cluster *c, err_t err);

#endif
