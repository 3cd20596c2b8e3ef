/* leadership.h - moves the roles of Raft leader (a handover) and primary (a step-down) between servers.
 * Operators request both through cluster_admin.h. Otherwise leadership follows the primary, which only
 * affects speed: a registration at the primary then needs one round of messages instead of two. */
#ifndef CLUSTER_SERVICES_LEADERSHIP_H
#define CLUSTER_SERVICES_LEADERSHIP_H

#include "cluster/node/peers.h"
#include "cluster/services/coop.h"

enum {
    LEAD_REQUEST = 1, /* asks the leader to hand over to the named server */
    LEAD_HOLD = 2,    /* informs the next leader that an operator has chosen it */
};

struct leadership {
    uint64_t leader, previous_leader; /* Raft IDs, or 0 */
    uint64_t hold_until_ms;           /* An operator chose this server, so it keeps leadership until then. */
    uint64_t follow_due_ms;           /* the earliest time for the next handover to the primary */
};

bool leadership_is_healthy(const struct cluster *c); /* This server is fit to be the primary. */
/* Lists this server and its peers with their health, for choosing a primary (coop.h). Returns the count. */
size_t leadership_candidates(const struct cluster *c, uint64_t now_ms,
                             struct coop_server out[KS_NODE_MAX + 1]);
unsigned leadership_rank(const struct cluster *c); /* connected voters that are preferred as the leader */
/* If that peer was the leader, the election starts without waiting for the election timeout. */
void leadership_on_peer_closed(struct cluster *c, const struct peer *peer);
/* Sends LEAD_REQUEST or LEAD_HOLD once; id is the intended leader. Builds of every level understand both. */
void leadership_send(struct cluster *c, const struct peer *to, uint8_t kind, const uint8_t id[NODE_ID_LEN]);
void leadership_on_message(struct cluster *c, const struct peer *from, struct bytes body);
bool leadership_note_leader(struct cluster *c); /* true if there is a new leader since the last call */
void leadership_step(struct cluster *c);        /* reports a requested handover once it is complete */
void leadership_tick(struct cluster *c, uint64_t now_ms); /* advances handovers and step-downs */

#endif
