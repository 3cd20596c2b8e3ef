/* peer_verdicts.h - exchanges verdicts (verdict.h) with the other key servers, and names every server. */
#ifndef CLUSTER_STATUS_PEER_VERDICTS_H
#define CLUSTER_STATUS_PEER_VERDICTS_H

#include "base/host.h"
#include "cluster/status/verdict.h"

struct cluster;
struct peer;

enum { SERVER_LABEL_MAX = HOST_PORT_TEXT_MAX + 16 };

enum verdict_source {
    VERDICT_MISSING,     /* The server is not connected, or has sent no valid verdict on this connection. */
    VERDICT_UNSUPPORTED, /* Its heartbeats are those of an older release. */
    VERDICT_RECEIVED,
};

struct peer_verdict {
    uint8_t id[NODE_ID_LEN];
    enum verdict_source source;
    uint64_t made_ms, observed_ms; /* The peer sent the verdict and the observations no earlier than this. */
    struct verdict verdict;        /* Its name outlasts the connection and the process. */
    struct observations observations;
};

struct peer_verdicts {
    struct peer_verdict list[KS_NODE_MAX];
    size_t count;
    uint64_t share_ms; /* when this server's observations are next due */
};

void peer_verdicts_open(struct cluster *c); /* Loads the names. Blocking. */
/* Encodes this server's verdict. is_first: for the first heartbeat of a connection. */
void peer_verdicts_write(struct cluster *c, struct writer *w, bool is_first);
/* body is NULL if the heartbeat has no verdict. Call after the heartbeat has updated peer->confirmation. */
void peer_verdicts_hear(struct cluster *c, const struct peer *peer, const struct bytes *body);

/* Fills in what the cluster knows of this server's own verdict: all but the name, ready and the findings. */
void cluster_verdict_begin(const struct cluster *c, struct verdict *out);
/* Returns NULL if the server is not connected, or has sent no heartbeat on this connection. */
const struct peer_verdict *cluster_peer_verdict(const struct cluster *c, const uint8_t id[NODE_ID_LEN]);
/* Gives each row of the node table a unique name for display. own_name is this server's node.name. */
void cluster_server_names(const struct cluster *c, const char *own_name,
                          char out[KS_NODE_MAX][SERVER_LABEL_MAX]);

#endif
