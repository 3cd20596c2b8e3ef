/* coop.h - chooses the primary among the cooperative (COOP) key servers. It performs no I/O.
 *
 * The Raft leader proposes the choice as CMD_ELECT. Each election has a number, its epoch, and a command with
 * an outdated epoch is rejected, so a wrong choice costs only another election. A server is dead once it has
 * not reported itself healthy for dead_ms. There is no preemption: a healthy primary keeps its role. */
#ifndef CLUSTER_SERVICES_COOP_H
#define CLUSTER_SERVICES_COOP_H

#include "cluster/state/ks_state.h"

/* A primary that closes its connection, as a killed process does, has this long to reconnect. */
enum { COOP_RECONNECT_MS = 200 };

/* What the leader knows of a server. */
struct coop_server {
    uint8_t id[NODE_ID_LEN];
    bool connected;
    uint64_t healthy_ms; /* when it last reported that it is fit to be the primary, or 0 */
    uint64_t closed_ms;  /* when it closed its connection, or 0 */
    unsigned limit_ms;   /* If not 0, this replaces dead_ms while the server is the primary. */
};

/* Returns true if the primary is absent or dead, and out has been set to a successor. A primary that has
 * never been heard is timed from since_ms, when the leader was elected, so that it has time to report. */
bool coop_elect(const struct ks_state *state, const struct coop_server *servers, size_t count,
                uint64_t since_ms, uint64_t now_ms, uint64_t dead_ms, uint8_t out[NODE_ID_LEN]);
/* Finds the first healthy NODE_VOTER in the order of succession, other than except, which may be NULL. */
bool coop_next(const struct ks_state *state, const struct coop_server *servers, size_t count, uint64_t now_ms,
               uint64_t dead_ms, const uint8_t *except, uint8_t out[NODE_ID_LEN]);
/* Returns a positive value if a precedes b in that order: by priority, then address, then node ID. */
int coop_compare(const struct node_record *a, const struct node_record *b);

#endif
