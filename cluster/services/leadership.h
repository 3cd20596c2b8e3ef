/* leadership.h - who leads and who is primary, on purpose: leadership follows the primary or an operator's
 * word, the primary's role is given up by command, and a leader whose process is gone is followed at once.
 *
 * Where leadership lies is only a matter of speed: a registration at the primary then is one round of
 * messages and not two. Nothing depends on it. */
#ifndef CLUSTER_SERVICES_LEADERSHIP_H
#define CLUSTER_SERVICES_LEADERSHIP_H

#include "cluster/node/peers.h"
#include "cluster/services/coop.h"

struct leadership {
    uint64_t known, before; /* Raft ids; known: 0 while there is none */
    uint64_t hold_ms;       /* until then leadership stays, though another is primary: an operator's word */
    uint64_t follow_ms;     /* no earlier hand-over to the primary */
};

bool leadership_is_healthy(const struct cluster *c); /* may be primary */
size_t leadership_candidates(const struct cluster *c, uint64_t now_ms, struct coop_sign out[KS_NODE_MAX + 1]);
unsigned leadership_rank(const struct cluster *c); /* how many connected voters precede this server */
void leadership_on_peer_closed(struct cluster *c,
                               struct peer *peer); /* its end of the connection was closed */
/* Asks the leader once to hand over to that server. Builds of every level understand this. */
void leadership_request_transfer(struct cluster *c, const struct peer *leader, const uint8_t id[NODE_ID_LEN]);
void leadership_on_message(struct cluster *c, const struct peer *from, struct bytes body);
bool leadership_note_leader(struct cluster *c);
void leadership_step(struct cluster *c);
void leadership_tick(struct cluster *c, uint64_t now_ms);

#endif
