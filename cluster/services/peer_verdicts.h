/* peer_verdicts.h - exchanges verdicts, the health reports in heartbeats (status/verdict.h), with the peers.
 * A verdict includes its sender's name, so this component also provides the servers' display names. */
#ifndef CLUSTER_SERVICES_PEER_VERDICTS_H
#define CLUSTER_SERVICES_PEER_VERDICTS_H

#include "cluster/node/peers.h"

struct peer_verdicts {
    struct peer_verdict list[KS_NODE_MAX];
    size_t count;
    uint64_t observations_due_ms; /* when a heartbeat next carries this server's observations */
};

void peer_verdicts_open(struct cluster *c); /* Loads the peers' saved names. Blocking. */
/* Encodes this server's verdict. is_first is true for the first heartbeat of a connection. */
void peer_verdicts_write(struct cluster *c, struct writer *w, bool is_first);
/* Call after the heartbeat has updated peer->confirmation. */
void peer_verdicts_on_heartbeat(struct cluster *c, const struct peer *peer, struct bytes body);

#endif
